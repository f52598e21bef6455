"""Performs Mettle's operations through etcd's JSON gateway. The argument is the kind of read."""

import json
import sys
from base64 import b64decode, b64encode
from http.client import HTTPConnection, HTTPException
from typing import Any

connection: Any = None


def encode(number: int) -> str:
    return b64encode(str(number).encode()).decode()


def post(path: str, **fields: Any) -> Any:
    connection.request("POST", f"/v3/kv/{path}", json.dumps(fields))
    response = connection.getresponse()
    body = response.read()
    if response.status != 200:
        raise HTTPException(body)
    return json.loads(body)


def perform(request: dict[str, Any]) -> int | None:
    global connection
    match request:
        case {"connect": [node, *_]}:
            connection = HTTPConnection(node, 2379, timeout=2)
            connection.connect()
        case {"put": [key, value]}:
            post("put", key=encode(key), value=encode(value))
        case {"get": key}:
            found = post(
                "range", key=encode(key), serializable="serializable" in sys.argv
            )
            return int(b64decode(found["kvs"][0]["value"])) if "kvs" in found else None
    return None


for line in sys.stdin:
    request = json.loads(line)
    try:
        answer: dict[str, Any] = {"ok": perform(request)}
    except (HTTPException, OSError) as error:
        answer = {"unknown": repr(error)}
    print(json.dumps({"id": request["id"], **answer}), flush=True)
