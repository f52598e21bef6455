"""A toy server for each of Mettle's models. Replace it with your own.

A request is a line with a verb and its argument in JSON, and a reply is a line of JSON. The
server appends each change to a log, which it replays when it starts.
"""

import json
import os
import socketserver
import sys
import threading
from collections import defaultdict
from typing import Any

MODEL = sys.argv[1]
SYNCS = sys.argv[2] == "yes"
READS = {"get", "read", "poll"}

values: dict[int, Any] = {}
lists: defaultdict[int, list[int]] = defaultdict(list)
balances = [100] * 5
mutex = threading.Lock()
lock_owners: set[object] = set()


def apply_step(kind: str, key: int, value: Any) -> list[Any]:
    if kind == "append":
        lists[key].append(value)
    elif kind == "w":
        values[key] = value
    else:
        value = list(lists[key]) if MODEL == "list-append" else values.get(key)
    return [kind, key, value]


def apply(verb: str, argument: Any) -> Any:
    match MODEL, verb:
        case "map", "put":
            values[argument[0]] = argument[1]
        case "map", "get":
            return values.get(argument)
        case "register", "write":
            values[0] = argument
        case "register", "read":
            return values.get(0)
        case "register", "cas":
            if values.get(0) != argument[0]:
                return False
            values[0] = argument[1]
            return True
        case _, "txn":
            return [apply_step(*step) for step in argument]
        case _, "append" | "add" | "enqueue":
            lists[0].append(argument)
        case "log" | "set", "read":
            return lists[0]
        case "counter", "read":
            return sum(lists[0])
        case "bank", "transfer" if balances[argument["from"]] >= argument["amount"]:
            balances[argument["from"]] -= argument["amount"]
            balances[argument["to"]] += argument["amount"]
        case "bank", "read":
            return balances
        case "queue", "dequeue":
            return lists[0].pop(0) if lists[0] else None
        case "queue", "drain":
            return lists.pop(0, [])
        case "lock", "acquire":
            values[0] = values.get(0, 0) + 1
            return values[0]
        case "kafka", "send":
            lists[argument[0]].append(argument[1])
            return len(lists[argument[0]]) - 1
        case "kafka", "poll" | "read":
            return [
                [key, *record] for key in argument for record in enumerate(lists[key])
            ]
    return None


def parse(line: bytes) -> tuple[str, Any]:
    verb, argument = line.decode().split(" ", 1)
    return verb, json.loads(argument)


class Connection(socketserver.StreamRequestHandler):
    def handle(self) -> None:
        self.polled: dict[int, int] = {}
        try:
            while (line := self.rfile.readline()).endswith(b"\n"):
                with mutex:
                    reply = json.dumps(self.serve(line))
                self.wfile.write(reply.encode() + b"\n")
        except OSError:
            pass
        lock_owners.discard(self)

    def serve(self, line: bytes) -> Any:
        verb, argument = parse(line)
        if verb == "release":
            lock_owners.discard(self)
        elif verb == "acquire":
            if lock_owners:
                return None
            lock_owners.add(self)
        if verb not in READS:
            log.write(line)
            if SYNCS:
                os.fsync(log.fileno())
        result = apply(verb, argument)
        if verb == "poll":
            result = [
                record
                for record in result
                if record[1] > self.polled.get(record[0], -1)
            ]
            self.polled.update({key: offset for key, offset, _ in result})
        return result


class Server(socketserver.ThreadingTCPServer):
    allow_reuse_address = True
    request_queue_size = 128


with open("log", "ab+", buffering=0) as log:
    log.seek(0)
    # A power loss can leave the last record incomplete, or with a hole.
    intact = log.read().split(b"\0")[0].rpartition(b"\n")
    log.truncate(len(intact[0] + intact[1]))
    for record in intact[0].splitlines():
        apply(*parse(record))
    os.fsync(log.fileno())
    os.fsync(os.open(".", os.O_RDONLY))
    Server(("0.0.0.0", 7000), Connection).serve_forever()
