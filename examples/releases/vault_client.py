"""Keeps a register in a secret. `setup` initialises Vault, and `unseal` unseals its node after each start."""

import json
import os
import socket
import sys
import time
from collections.abc import Callable
from http.client import HTTPConnection, HTTPException
from pathlib import Path
from typing import Any

from protocol import NoEffect, Request, serve

NODES = ["m1", "m2", "m3"]
KEY_FILE = Path("/data/unseal-key")
KEY_PORT = 8300
REGISTER = "kv/data/register"
node, token = "m1", "test"


def call(path: str, body: Any = None) -> Any:
    connection = HTTPConnection(node, 8200, timeout=2)
    method = "GET" if body is None else "POST"
    connection.request(
        method, f"/v1/{path}", json.dumps(body), {"X-Vault-Token": token}
    )
    response = connection.getresponse()
    text = response.read()
    if b"check-and-set parameter did not match" in text:
        raise NoEffect("the secret has changed")
    if response.status not in (200, 204):
        raise HTTPException(text)
    return json.loads(text or "null")


def retry(succeeds: Callable[[], bool]) -> None:
    while True:
        try:
            if succeeds():
                return
        except (OSError, HTTPException):
            pass
        time.sleep(0.5)


def unseal() -> None:
    global node
    node = "localhost"
    if not KEY_FILE.exists():
        sender, _ = socket.create_server(("", KEY_PORT)).accept()
        KEY_FILE.write_bytes(sender.makefile("rb").read())
        os.sync()
    key = KEY_FILE.read_text()
    retry(lambda: not call("sys/unseal", {"key": key})["sealed"])


def has_all_voters() -> bool:
    servers = call("sys/storage/raft/configuration")["data"]["config"]["servers"]
    return sum(bool(server["voter"]) for server in servers) == len(NODES)


def setup() -> None:
    global token
    connection = HTTPConnection(node, 8200)
    connection.request(
        "POST", "/v1/sys/init", '{"secret_shares": 1, "secret_threshold": 1}'
    )
    secrets = json.load(connection.getresponse())
    token = secrets["root_token"]
    for host in NODES:
        with socket.create_connection((host, KEY_PORT)) as receiver:
            receiver.sendall(secrets["keys"][0].encode())
    retry(has_all_voters)
    call("auth/token/create", {"id": "test"})
    call("sys/mounts/kv", {"type": "kv", "options": {"version": "2"}})
    retry(lambda: bool(call(REGISTER, {"data": {"value": None}})))


def read() -> tuple[int | None, int]:
    secret = call(REGISTER)["data"]
    return secret["data"]["value"], secret["metadata"]["version"]


def perform(request: Request) -> Any:
    global node
    match request:
        case {"connect": [node, *_]}:
            pass
        case {"write": value}:
            call(REGISTER, {"data": {"value": value}})
        case {"read": _}:
            return read()[0]
        case {"cas": [old, new]}:
            value, version = read()
            if value == old:
                call(REGISTER, {"data": {"value": new}, "options": {"cas": version}})
            return value == old
    return None


match sys.argv[1:]:
    case ["setup"]:
        setup()
    case ["unseal"]:
        unseal()
    case _:
        serve(perform, HTTPException)
