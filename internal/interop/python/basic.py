"""An AMQP 0-9-1 client for one message: basic.py PORT QUEUE [PROPERTIES BODY].

With PROPERTIES, a JSON object with the arguments of pika.BasicProperties, it publishes BODY to
QUEUE. A number with a fraction becomes a decimal. Otherwise it takes a message from QUEUE, and
prints a JSON object with its body, app_id and type.
"""

import decimal
import json
import sys

import pika

port, queue = int(sys.argv[1]), sys.argv[2]
connection = pika.BlockingConnection(pika.ConnectionParameters("127.0.0.1", port))
channel = connection.channel()
if len(sys.argv) > 3:
    properties = json.loads(sys.argv[3], parse_float=decimal.Decimal)
    channel.confirm_delivery()
    channel.basic_publish("", queue, sys.argv[4].encode(), pika.BasicProperties(**properties), mandatory=True)
else:
    _, properties, body = next(channel.consume(queue, auto_ack=True, inactivity_timeout=10))
    print(json.dumps({"body": body.decode("latin-1"), "app_id": properties.app_id, "type": properties.type}))
connection.close()
