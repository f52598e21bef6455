"""Keeps a set as the objects of a bucket. The argument `setup` forms the cluster."""

import hashlib
import hmac
import json
import re
import sys
import time
from http.client import HTTPConnection, HTTPException
from typing import Any

from protocol import Request, serve

NODES = ["m1", "m2", "m3"]
KEY = "GK" + "0" * 24
SECRET = "1" * 64
node = "m1"


def call(host: str, port: int, *request: Any) -> str:
    connection = HTTPConnection(host, port, timeout=2)
    connection.request(*request)
    response = connection.getresponse()
    text = response.read().decode()
    if response.status != 200:
        raise HTTPException(text)
    return text


def admin(name: str, body: Any = None, host: str = "m1") -> Any:
    method = "GET" if body is None else "POST"
    headers = {"Authorization": "Bearer test"}
    return json.loads(
        call(host, 3903, method, f"/v2/{name}", json.dumps(body), headers)
    )


def s3(method: str, path: str, query: str = "", body: bytes = b"") -> str:
    """Sends a request with version 4 of AWS's signature."""
    now = time.strftime("%Y%m%dT%H%M%SZ", time.gmtime())
    digest = hashlib.sha256(body).hexdigest()
    headers = {"host": node, "x-amz-content-sha256": digest, "x-amz-date": now}
    names = ";".join(headers)
    lines = "".join(f"{name}:{value}\n" for name, value in headers.items())
    canonical = f"{method}\n{path}\n{query}\n{lines}\n{names}\n{digest}".encode()
    scope = f"{now[:8]}/garage/s3/aws4_request"
    text = f"AWS4-HMAC-SHA256\n{now}\n{scope}\n{hashlib.sha256(canonical).hexdigest()}"
    signature = f"AWS4{SECRET}".encode()
    for part in [*scope.split("/"), text]:
        signature = hmac.digest(signature, part.encode(), "sha256")
    headers["Authorization"] = (
        f"AWS4-HMAC-SHA256 Credential={KEY}/{scope},SignedHeaders={names},Signature={signature.hex()}"
    )
    return call(node, 3900, method, f"{path}?{query}", body, headers)


def setup() -> None:
    peers = [admin("GetClusterStatus", host=host)["nodes"][0] for host in NODES]
    addresses = [
        f"{peer['id']}@10.0.0.{number}:3901" for number, peer in enumerate(peers, 1)
    ]
    admin("ConnectClusterNodes", addresses[1:])
    roles = [
        {"id": peer["id"], "zone": peer["id"], "capacity": 1 << 30, "tags": []}
        for peer in peers
    ]
    admin("UpdateClusterLayout", {"roles": roles})
    admin("ApplyClusterLayout", {"version": 1})
    # A node stores the list of its peers once a minute.
    time.sleep(65)
    bucket = admin("CreateBucket", {"globalAlias": "set"})["id"]
    admin("ImportKey", {"accessKeyId": KEY, "secretAccessKey": SECRET})
    permissions = {"read": True, "write": True}
    admin(
        "AllowBucketKey",
        {"bucketId": bucket, "accessKeyId": KEY, "permissions": permissions},
    )


def read() -> list[int]:
    keys: list[str] = []
    while True:
        page = s3("GET", "/set", f"marker={keys[-1]}" if keys else "")
        keys += re.findall(r"<Key>(\d+)</Key>", page)
        if "<IsTruncated>true" not in page:
            return [int(key) for key in keys]


def perform(request: Request) -> Any:
    global node
    match request:
        case {"connect": [node, *_]}:
            pass
        case {"add": value}:
            s3("PUT", f"/set/{value}", body=b"element")
        case {"read": _}:
            return read()
    return None


if "setup" in sys.argv:
    setup()
else:
    serve(perform, HTTPException)
