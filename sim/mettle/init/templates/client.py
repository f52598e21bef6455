# A client for Mettle. It reads one request per line, and prints one answer with the same id.
#
# Replace `connect` and `perform` with calls of your own library, with its retries turned off.
# Log only to standard error. The requests, each with its argument and its result:
#
#   REQUESTS

import io
import json
import socket
import sys
from typing import Any

PORT = 7000
# Mettle gives up on a request after 2 s.
TIMEOUT_SECONDS = 1.5


def connect(node: str) -> io.BufferedRWPair:
    return socket.create_connection((node, PORT), TIMEOUT_SECONDS).makefile("rwb")


def perform(server: io.BufferedRWPair, verb: str, argument: Any) -> Any:
    server.write(f"{verb} {json.dumps(argument)}\n".encode())
    server.flush()
    reply = server.readline()
    if not reply.endswith(b"\n"):
        raise ConnectionError("the server has closed the connection")
    return json.loads(reply)


server = None
for line in sys.stdin:
    request = json.loads(line)
    answer = {"id": request.pop("id")}
    [(verb, argument)] = request.items()
    try:
        if verb == "connect":
            server = connect(argument[0])
            answer["ok"] = None
        elif server is None:
            # "fail" means that the operation certainly had no effect.
            answer["fail"] = "not connected"
        else:
            answer["ok"] = perform(server, verb, argument)
    except OSError as error:
        server = None
        answer["unknown"] = repr(error)
    print(json.dumps(answer), flush=True)
