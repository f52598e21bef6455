"""Performs Mettle's transactions with pg8000. The argument is the isolation level."""

import json
import sys
from typing import Any

from pg8000.native import Connection, DatabaseError, Error  # type: ignore[import-not-found]

BEGIN = "BEGIN ISOLATION LEVEL " + sys.argv[1].replace("-", " ")
APPEND = """INSERT INTO lists VALUES ({0}, ARRAY[{1}])
    ON CONFLICT (key) DO UPDATE SET list = lists.list || excluded.list"""
CONFLICTS = ("40001", "40P01")  # a serialization failure, and a deadlock
connection: Any = None


def transact(steps: list[list[Any]]) -> dict[str, Any]:
    try:
        connection.run(BEGIN)
        for step in steps:
            verb, key, value = step
            if verb == "append":
                connection.run(APPEND.format(key, value))
            elif rows := connection.run(f"SELECT list FROM lists WHERE key = {key}"):
                step[2] = rows[0][0]
        connection.run("COMMIT")
        return {"ok": steps}
    except DatabaseError as error:
        if error.args[0]["C"] not in CONFLICTS:
            raise
        connection.run("ROLLBACK")
        return {"fail": error.args[0]["M"]}


for line in sys.stdin:
    request = json.loads(line)
    answer: dict[str, Any] = {"ok": None}
    try:
        if "connect" in request:
            node = request["connect"][0]
            connection = Connection("postgres", host=node, timeout=2, ssl_context=False)
        else:
            answer = transact(request["txn"])
    except (Error, OSError) as error:
        answer = {"unknown": repr(error)}
    print(json.dumps({"id": request["id"], **answer}), flush=True)
