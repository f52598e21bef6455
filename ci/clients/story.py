"""Exercises mettled with the etcd3 client of PyPI. See docs/testing.md."""

import os
import time

import etcd3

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
print("python etcd3: ok")
