"""Performs Mettle's operations with redis-py."""

import json
import sys
from typing import Any

import redis  # type: ignore[import-not-found]

connection: Any = None


def perform(request: dict[str, Any]) -> int | None:
    global connection
    match request:
        case {"connect": [node, *_]}:
            # A retry could apply a write twice.
            connection = redis.Redis(node, socket_timeout=2, retry=None)
            connection.ping()
        case {"put": [key, value]}:
            connection.set(key, value)
        case {"get": key} if (value := connection.get(key)) is not None:
            return int(value)
    return None


for line in sys.stdin:
    request = json.loads(line)
    try:
        answer: dict[str, Any] = {"ok": perform(request)}
    except redis.RedisError as error:
        answer = {"unknown": repr(error)}
    print(json.dumps({"id": request["id"], **answer}), flush=True)
