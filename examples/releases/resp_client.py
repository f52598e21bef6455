"""Keeps a register in Kvrocks or Valkey.

`send NODE WORD…` sends one command, and `compare` waits until the replica agrees.
"""

import sys
import time
from typing import Any

import redis  # type: ignore[import-not-found]
from protocol import Request, serve

CAS = """
if redis.call('get', KEYS[1]) ~= ARGV[1] then return 0 end
redis.call('set', KEYS[1], ARGV[2])
return 1"""
connection: Any = None


def connect(node: str) -> Any:
    # A retry could apply a write twice.
    return redis.Redis(node, socket_timeout=2, retry=None, protocol=2)


def perform(request: Request) -> Any:
    global connection
    match request:
        case {"connect": [node, *_]}:
            connection = connect(node)
            connection.ping()
        case {"write": value}:
            connection.set("register", value)
        case {"read": _} if (value := connection.get("register")) is not None:
            return int(value)
        case {"cas": [old, new]}:
            return connection.eval(CAS, 1, "register", old, new) == 1
    return None


def replica_agrees() -> bool:
    try:
        return bool(connect("m1").get("register") == connect("m2").get("register"))
    except redis.RedisError:
        return False


match sys.argv[1:]:
    case ["send", node, *words]:
        connect(node).execute_command(*words)
    case ["compare"]:
        while not replica_agrees():
            time.sleep(1)
    case _:
        serve(perform, redis.RedisError)
