"""Performs Mettle's transactions with PyMySQL. The argument `setup` creates the table."""

import json
import sys
from typing import Any

import pymysql  # type: ignore[import-untyped]

APPEND = """INSERT INTO test.lists VALUES ({0}, '{1}')
    ON DUPLICATE KEY UPDATE list = CONCAT(list, ' {1}')"""
CONFLICTS = (1020, 1213)  # the row has changed, and a deadlock
connection: Any = None


def connect(node: str) -> None:
    global connection
    connection = pymysql.connect(
        host=node, user="root", read_timeout=2, ssl_disabled=True
    )


def run(statement: str) -> Any:
    with connection.cursor() as cursor:
        cursor.execute(statement)
        return cursor.fetchone()


def transact(steps: list[list[Any]]) -> dict[str, Any]:
    try:
        run("START TRANSACTION WITH CONSISTENT SNAPSHOT")
        for step in steps:
            verb, key, value = step
            if verb == "append":
                run(APPEND.format(key, value))
            elif row := run(f"SELECT list FROM test.lists WHERE id = {key}"):
                step[2] = [int(word) for word in row[0].split()]
        run("COMMIT")
        return {"ok": steps}
    except pymysql.OperationalError as error:
        if error.args[0] not in CONFLICTS:
            raise
        run("ROLLBACK")
        return {"fail": error.args[1]}


if "setup" in sys.argv:
    connect("m1")
    run("CREATE DATABASE test")
    run("CREATE TABLE test.lists (id int PRIMARY KEY, list text)")
    sys.exit()

for line in sys.stdin:
    request = json.loads(line)
    answer: dict[str, Any] = {"ok": None}
    try:
        if "connect" in request:
            connect(request["connect"][0])
        else:
            answer = transact(request["txn"])
    except pymysql.Error as error:
        answer = {"unknown": repr(error)}
    print(json.dumps({"id": request["id"], **answer}), flush=True)
