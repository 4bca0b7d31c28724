"""Declares a durable queue over AMQP 0-9-1: declare.py PORT QUEUE ARGUMENTS, the last a JSON object."""

import json
import sys

import pika

connection = pika.BlockingConnection(pika.ConnectionParameters("127.0.0.1", int(sys.argv[1])))
connection.channel().queue_declare(sys.argv[2], durable=True, arguments=json.loads(sys.argv[3]))
connection.close()
