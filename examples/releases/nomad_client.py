"""Keeps a register in one of Nomad's variables. The argument `setup` waits until Nomad can write."""

import json
import sys
import time
from http.client import HTTPConnection, HTTPException
from typing import Any

from protocol import NoEffect, Request, serve

NO_SUCH_INDEX = 1 << 60
node = "m1"


def put(path: str, value: int, index: int | None = None) -> tuple[bool, Any]:
    """Returns whether the variable was written, and what it now holds."""
    connection = HTTPConnection(node, 4646, timeout=2)
    query = "" if index is None else f"?cas={index}"
    body = json.dumps({"Items": {"value": str(value)}})
    connection.request("PUT", f"/v1/var/{path}{query}", body)
    response = connection.getresponse()
    if response.status not in (200, 409):
        raise HTTPException(response.read())
    return response.status == 200, json.load(response)


def read() -> tuple[int | None, int]:
    # A plain read may be stale. A conflict is decided by Raft, and returns the variable.
    _, variable = put("register", 0, NO_SUCH_INDEX)
    items = variable.get("Items")
    return int(items["value"]) if items else None, variable["ModifyIndex"]


def perform(request: Request) -> Any:
    global node
    match request:
        case {"connect": [node, *_]}:
            pass
        case {"write": value}:
            put("register", value)
        case {"read": _}:
            return read()[0]
        case {"cas": [old, new]}:
            value, index = read()
            if value == old and not put("register", new, index)[0]:
                raise NoEffect("the variable has changed")
            return value == old
    return None


while "setup" in sys.argv:
    try:
        put("setup", 0)
        sys.exit()
    except (OSError, HTTPException):
        time.sleep(0.5)

serve(perform, HTTPException)
