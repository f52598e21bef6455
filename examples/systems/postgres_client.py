"""Performs Mettle's operations with pg8000."""

import json
import sys
from typing import Any

import pg8000.native  # type: ignore[import-not-found]

PUT = "INSERT INTO kv VALUES (:k, :v) ON CONFLICT (key) DO UPDATE SET value = :v"
connection: Any = None


def perform(request: dict[str, Any]) -> int | None:
    global connection
    match request:
        case {"connect": [node, *_]}:
            connection = pg8000.native.Connection(
                "postgres", host=node, timeout=2, ssl_context=False
            )
        case {"put": [key, value]}:
            connection.run(PUT, k=key, v=value)
        case {"get": key}:
            rows = connection.run("SELECT value FROM kv WHERE key = :k", k=key)
            return int(rows[0][0]) if rows else None
    return None


for line in sys.stdin:
    request = json.loads(line)
    try:
        answer: dict[str, Any] = {"ok": perform(request)}
    except (pg8000.native.Error, OSError) as error:
        answer = {"unknown": repr(error)}
    print(json.dumps({"id": request["id"], **answer}), flush=True)
