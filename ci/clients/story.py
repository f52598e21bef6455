"""Exercises mettled with the etcd3 client of PyPI. See docs/contributing/testing.md."""

import os
import time

import etcd3
import grpc

host, port = os.environ["ENDPOINT"].split(":")
client = etcd3.client(host=host, port=int(port), timeout=5)

client.put("python/a", "1")
value, about = client.get("python/a")
assert (value, about.key) == (b"1", b"python/a"), value
assert client.replace("python/a", "1", "2") and not client.replace("python/a", "1", "3")
done, answers = client.transaction(
    compare=[client.transactions.value("python/a") == "2", client.transactions.version("python/a") > 1],
    success=[client.transactions.put("python/b", "b"), client.transactions.get("python/a")],
    failure=[],
)
assert done and answers[1][0][0] == b"2", answers

events, cancel = client.watch_prefix("python/watched/")
client.put("python/watched/x", "seen")
client.delete("python/watched/x")
first, second = next(events), next(events)
assert isinstance(first, etcd3.events.PutEvent) and first.value == b"seen", first
assert isinstance(second, etcd3.events.DeleteEvent) and second.key == b"python/watched/x", second
cancel()

kept, ends = client.lease(2), client.lease(2)
client.put("python/kept", "k", lease=kept)
client.put("python/ends", "e", lease=ends)
for _ in range(6):
    time.sleep(0.6)
    assert next(iter(kept.refresh())).TTL == 2
assert client.get("python/kept")[0] == b"k" and client.get("python/ends")[0] is None
kept.revoke()
assert client.get("python/kept")[0] is None

members = list(client.members)
assert len(members) == 1 and members[0].name == "default", members
assert client.status().leader.id == members[0].id
assert client.delete_prefix("python/").deleted == 2

auth, rpc = etcd3.etcdrpc.AuthStub(client.channel), etcd3.etcdrpc
auth.UserAdd(rpc.AuthUserAddRequest(name="root", password="python"))
auth.UserGrantRole(rpc.AuthUserGrantRoleRequest(user="root", role="root"))
auth.AuthEnable(rpc.AuthEnableRequest())
try:
    client.put("python/a", "anonymous")
    raise AssertionError("a put without credentials succeeded")
except grpc.RpcError as error:
    assert error.details() == "etcdserver: user name is empty", error
root = etcd3.client(host=host, port=int(port), timeout=5, user="root", password="python")
# grpcio refuses call credentials without TLS. The library also sends the token as metadata.
root.call_credentials = None
root.put("python/a", "root")
# This library has its own lock recipe, and no elections.
with root.lock("python-lock") as lock:
    assert lock.is_acquired()
auth.AuthDisable(rpc.AuthDisableRequest(), metadata=root.metadata)
auth.UserDelete(rpc.AuthUserDeleteRequest(name="root"))
print("python etcd3: ok")
