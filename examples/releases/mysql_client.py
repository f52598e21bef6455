"""Performs transactions with PyMySQL. Its argument is the length of a comment in each write."""

import sys
from typing import Any

import pymysql  # type: ignore[import-untyped]
from protocol import NoEffect, Request, serve

APPEND = """INSERT /* {2} */ INTO lists VALUES ({0}, '{1}')
    ON DUPLICATE KEY UPDATE list = CONCAT(list, ' {1}')"""
COMMENT = "x" * int(sys.argv[1])
CONFLICTS = (1205, 1213)  # a lock's timeout, and a deadlock
connection: Any = None


def run(statement: str) -> Any:
    with connection.cursor() as cursor:
        cursor.execute(statement)
        return cursor.fetchone()


def transact(steps: list[list[Any]]) -> None:
    try:
        run("START TRANSACTION")
        for step in steps:
            verb, key, value = step
            if verb == "append":
                run(APPEND.format(key, value, COMMENT))
            elif row := run(f"SELECT list FROM lists WHERE id = {key}"):
                step[2] = [int(word) for word in row[0].split()]
    except pymysql.OperationalError as error:
        if error.args[0] not in CONFLICTS:
            raise
        run("ROLLBACK")
        raise NoEffect(error.args[1]) from error
    run("COMMIT")


def perform(request: Request) -> Any:
    global connection
    if "connect" in request:
        connection = pymysql.connect(
            host=request["connect"][0],
            user="test",
            database="test",
            read_timeout=2,
            ssl_disabled=True,
        )
        # If a partition hides the end of a connection, its transaction keeps its locks for this long.
        run("SET wait_timeout = 10")
        return None
    transact(request["txn"])
    return request["txn"]


serve(perform, pymysql.Error)
