"""Performs Mettle's operations with kazoo. The argument is `ordered` or `plain`."""

import json
import sys
from typing import Any

from kazoo import client, exceptions  # type: ignore[import-not-found]
from kazoo.handlers import threading  # type: ignore[import-not-found]

session: Any = None


def perform(request: dict[str, Any]) -> int | None:
    global session
    match request:
        case {"connect": [node, *_]}:
            if session:
                session.stop()
                session.close()
            session = client.KazooClient(f"{node}:2181", timeout=2)
            session.start(timeout=1)
        case {"put": [key, value]}:
            session.ensure_path(f"/{key}")
            session.set(f"/{key}", str(value).encode())
        case {"get": key}:
            if sys.argv[1] == "ordered":
                session.set("/", b"")
            if session.exists(f"/{key}") and (data := session.get(f"/{key}")[0]):
                return int(data)
    return None


for line in sys.stdin:
    request = json.loads(line)
    try:
        answer: dict[str, Any] = {"ok": perform(request)}
    except (exceptions.KazooException, threading.KazooTimeoutError) as error:
        answer = {"unknown": repr(error)}
    print(json.dumps({"id": request["id"], **answer}), flush=True)
