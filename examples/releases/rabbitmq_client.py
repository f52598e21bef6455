"""Uses a quorum queue with Pika. The argument `setup` declares the queue."""

import sys
from typing import Any

import pika  # type: ignore[import-not-found]
from protocol import Request, serve

QUEUE = "test"
PERSISTENT = pika.BasicProperties(delivery_mode=2)
channel: Any = None


def connect(node: str) -> None:
    global channel
    parameters = pika.ConnectionParameters(node, socket_timeout=2, heartbeat=5)
    channel = pika.BlockingConnection(parameters).channel()
    channel.confirm_delivery()


def dequeue() -> int | None:
    delivery, _, body = channel.basic_get(QUEUE)
    if delivery is None:
        return None
    channel.basic_ack(delivery.delivery_tag)
    return int(body)


def perform(request: Request) -> Any:
    match request:
        case {"connect": [node, *_]}:
            connect(node)
        case {"enqueue": value}:
            channel.basic_publish("", QUEUE, str(value), PERSISTENT, mandatory=True)
        case {"dequeue": _}:
            return dequeue()
        case {"drain": _}:
            return list(iter(dequeue, None))
    return None


if "setup" in sys.argv:
    connect("m1")
    # By default a message is dropped after 20 deliveries.
    arguments = {"x-queue-type": "quorum", "x-delivery-limit": -1}
    channel.queue_declare(QUEUE, durable=True, arguments=arguments)
else:
    serve(perform, pika.exceptions.AMQPError)
