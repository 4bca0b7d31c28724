"""An AMQP 0-9-1 client for messages with nested headers: nested.py PORT QUEUE publish|get.

publish sends a message whose only header is a table. get takes a message, and prints its headers as JSON.
"""

import json
import sys

import pika

port, queue, action = int(sys.argv[1]), sys.argv[2], sys.argv[3]
connection = pika.BlockingConnection(pika.ConnectionParameters("127.0.0.1", port))
channel = connection.channel()
if action == "publish":
    channel.confirm_delivery()
    channel.basic_publish("", queue, b"nested", pika.BasicProperties(headers={"order": {"id": 7}}))
else:
    _, properties, _ = channel.basic_get(queue, auto_ack=True)
    print(json.dumps(properties.headers))
connection.close()
