"""Performs transactions with PyMongo. The argument `setup` forms the replica set."""

import sys
from typing import Any

from protocol import NoEffect, Request, serve
from pymongo import MongoClient, WriteConcern  # type: ignore[import-not-found]
from pymongo.errors import PyMongoError  # type: ignore[import-not-found]
from pymongo.read_concern import ReadConcern  # type: ignore[import-not-found]

NODES = ["m1", "m2", "m3"]

if "setup" in sys.argv:
    members = [{"_id": number, "host": host} for number, host in enumerate(NODES)]
    first: Any = MongoClient("m1", directConnection=True)
    first.admin.command(
        "replSetInitiate",
        {
            "_id": "test",
            "members": members,
            "settings": {"electionTimeoutMillis": 3000},
        },
    )
    MongoClient(NODES, replicaSet="test", w=3).test.create_collection("lists")
    sys.exit()

client: Any = MongoClient(
    NODES, replicaSet="test", retryWrites=False, retryReads=False, timeoutMS=1500
)
lists = client.test.lists
session: Any = None


def transact(steps: list[list[Any]]) -> None:
    session.start_transaction(ReadConcern("snapshot"), WriteConcern("majority"))
    try:
        for step in steps:
            verb, key, value = step
            if verb == "append":
                push = {"$push": {"list": value}}
                lists.update_one({"_id": key}, push, upsert=True, session=session)
            elif document := lists.find_one(key, session=session):
                step[2] = document["list"]
    except PyMongoError as error:
        session.abort_transaction()
        raise NoEffect(repr(error)) from error
    session.commit_transaction()


def perform(request: Request) -> Any:
    global session
    if "connect" in request:
        session = client.start_session(causal_consistency=True)
        return None
    transact(request["txn"])
    return request["txn"]


serve(perform, PyMongoError)
