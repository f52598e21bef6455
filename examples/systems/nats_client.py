"""Performs Mettle's operations with nats-py. With `setup`, it creates the stream."""

import asyncio
import json
import sys
from typing import Any

import nats  # type: ignore[import-not-found]

connection: Any = None


async def perform(request: dict[str, Any]) -> int | None:
    global connection
    match request:
        case {"connect": [node, *_]}:
            if connection:
                await connection.close()
            connection = await nats.connect(
                node,
                allow_reconnect=False,
                max_reconnect_attempts=1,
                reconnect_time_wait=0,
            )
        case {"put": [key, value]}:
            await connection.jetstream(timeout=1).publish(f"kv.{key}", b"%d" % value)
        case {"get": key}:
            try:
                stream = connection.jetstream(timeout=1)
                return int((await stream.get_last_msg("kv", f"kv.{key}")).data)
            except nats.js.errors.NotFoundError as error:
                if error.err_code != 10037:  # no message found
                    raise
    return None


async def set_up() -> None:
    await perform({"connect": ["m1"]})
    while True:
        try:
            stream = connection.jetstream(timeout=1)
            await stream.add_stream(name="kv", subjects=["kv.*"], num_replicas=3)
            return
        except nats.errors.Error:
            await asyncio.sleep(0.5)


async def serve() -> None:
    while line := await asyncio.to_thread(sys.stdin.readline):
        request = json.loads(line)
        try:
            answer: dict[str, Any] = {"ok": await perform(request)}
        except (nats.errors.Error, OSError) as error:
            answer = {"unknown": repr(error)}
        print(json.dumps({"id": request["id"], **answer}), flush=True)


asyncio.run(set_up() if sys.argv[1:] == ["setup"] else serve())
