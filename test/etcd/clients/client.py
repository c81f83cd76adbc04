"""Uses python3-etcd3, which has no elections. The arguments are the etcd ports of three nodes."""
import sys

import etcd3

a, b, c = (etcd3.client("127.0.0.1", port, timeout=30) for port in sys.argv[1:])
ops = a.transactions

assert a.put_if_not_exists("py/key", "1")
assert not b.put_if_not_exists("py/key", "2")
assert c.replace("py/key", "1", "2")
assert not a.replace("py/key", "1", "3")
nested = ops.txn([ops.value("py/key") == "2"], [ops.put("py/nested", "yes")], [])
succeeded, responses = b.transaction([ops.version("py/key") > 1], [nested, ops.get("py/nested")], [])
assert succeeded and responses[1][0][0] == b"yes", responses

events, cancel = c.watch_prefix("/locks/")
second = b.lock("py")
with a.lock("py", ttl=60) as first:
    assert first.is_acquired()
    # With Debian 12's version of tenacity, the library cannot wait for a lock on any server.
    assert not second.acquire(timeout=0)
    assert not second.release()
    assert first.refresh()[0].TTL == 60
assert second.acquire()
assert second.lease.keys == [b"/locks/py"]
second.lease.revoke()
assert not second.is_acquired()
assert [next(events).value for _ in range(4)] == [first.uuid, b"", second.uuid, b""]
cancel()

assert sorted(member.name for member in a.members) == ["a", "b", "c"]
assert b.status().version == "3.5.13"
print("passed")
