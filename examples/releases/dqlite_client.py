"""Performs transactions in dqlite's wire protocol. The argument `setup` creates the table."""

import socket
import struct
import sys
import time
from typing import Any

from protocol import NoEffect, Request, serve

LEADER, OPEN, EXECUTE, QUERY, CLUSTER = 0, 3, 8, 9, 16
FAILURE = 0
BUSY = 5
APPEND = """INSERT INTO lists VALUES ({0}, '{1}')
    ON CONFLICT (id) DO UPDATE SET list = list || ' {1}'"""
stream: Any = None


class Failure(Exception):
    """The server's code and message."""


def word(number: int) -> bytes:
    return struct.pack("<Q", number)


def text(value: str) -> bytes:
    return value.encode() + bytes(8 - len(value) % 8)


def text_at(body: bytes, offset: int) -> str:
    return body[offset : body.index(0, offset)].decode()


def receive(size: int) -> bytes:
    data: bytes = stream.read(size)
    if len(data) < size:
        raise ConnectionError("the server has closed the connection")
    return data


def call(kind: int, body: bytes) -> bytes:
    stream.write(struct.pack("<IBxxx", len(body) // 8, kind) + body)
    stream.flush()
    words, kind = struct.unpack("<IBxxx", receive(8))
    body = receive(8 * words)
    if kind == FAILURE:
        raise Failure(struct.unpack_from("<Q", body)[0], text_at(body, 8))
    return body


def dial(host: str) -> None:
    global stream
    stream = socket.create_connection((host, 9000), timeout=2).makefile("rwb")
    stream.write(word(1))  # the version of the protocol


def connect(node: str) -> None:
    dial(node)
    leader = text_at(call(LEADER, word(0)), 8)
    if not leader:
        raise ConnectionError("there is no leader")
    dial(leader.split(":")[0])
    call(OPEN, text("test") + word(0) + text("volatile"))


def execute(statement: str) -> None:
    call(EXECUTE, word(0) + text(statement))


def read(key: int) -> list[int]:
    query = f"SELECT coalesce(max(list), '') AS list FROM lists WHERE id = {key}"
    # The value follows the number of columns, the name of the column, and the types.
    return [
        int(value) for value in text_at(call(QUERY, word(0) + text(query)), 24).split()
    ]


def transact(steps: list[list[Any]]) -> None:
    execute("BEGIN")
    try:
        for step in steps:
            verb, key, value = step
            if verb == "append":
                execute(APPEND.format(key, value))
            else:
                step[2] = read(key)
    except Failure as failure:
        if failure.args[0] & 0xFF != BUSY:
            raise
        execute("ROLLBACK")
        raise NoEffect(failure.args[1]) from failure
    execute("COMMIT")


def perform(request: Request) -> Any:
    if "connect" in request:
        connect(request["connect"][0])
        return None
    transact(request["txn"])
    return request["txn"]


if "setup" in sys.argv:
    connect("m1")
    # Each member takes four words, of which the last is its role. A voter's is 0.
    while [
        member[0] for member in struct.iter_unpack("<24xQ", call(CLUSTER, word(1))[8:])
    ] != [0] * 3:
        time.sleep(0.5)
    execute("CREATE TABLE lists (id INTEGER PRIMARY KEY, list TEXT)")
else:
    serve(perform, Failure)
