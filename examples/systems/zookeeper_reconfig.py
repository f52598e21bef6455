"""Removes a server from the ensemble, or adds it. The arguments are `remove` or `add`, and its id."""

import sys

from kazoo.client import KazooClient  # type: ignore[import-not-found]

verb, server = sys.argv[1:]
session = KazooClient("m1,m2,m3", timeout=2)
session.start(timeout=3)
if verb == "remove":
    session.reconfig(joining=None, leaving=server, new_members=None)
else:
    address = f"server.{server}=m{server}:2888:3888;2181"
    session.reconfig(joining=address, leaving=None, new_members=None)
