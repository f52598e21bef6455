"""Performs Mettle's operations on the primary that a sentinel names."""

import json
import sys
from typing import Any

import redis  # type: ignore[import-not-found]

# Only a primary runs a script that may write.
READ = "#!lua\nreturn redis.call('smembers', 'set')"
primary: Any = None


def perform(request: dict[str, Any]) -> list[int] | None:
    global primary
    match request:
        case {"connect": [node, *_]}:
            sentinel = redis.Redis(node, 26379, socket_timeout=1, retry=None)
            address = sentinel.sentinel_master("db", return_responses=True)
            primary = redis.Redis(address["ip"], socket_timeout=1, retry=None)
        case {"add": value}:
            primary.sadd("set", value)
        case {"read": _}:
            return [int(value) for value in primary.eval(READ, 0)]
    return None


for line in sys.stdin:
    request = json.loads(line)
    try:
        answer: dict[str, Any] = {"ok": perform(request)}
    except redis.RedisError as error:
        answer = {"unknown": repr(error)}
    print(json.dumps({"id": request["id"], **answer}), flush=True)
