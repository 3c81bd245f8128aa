"""Uses the documented client while one node freezes and another one dies.

Usage: failover.py ENDPOINTS PIDS, both separated by commas. Prints OK, or fails with the first mismatch.
"""

import os
import signal
import sys

import grpc
from holdfast.v1 import holdfast_pb2 as pb
from store import call, connect

store = connect(sys.argv[1].split(","))
frozen, killed, _ = [int(pid) for pid in sys.argv[2].split(",")]
counts = {"acknowledged": 0, "unknown": 0}


def work():
    """Makes enough calls to reach every node. Reads must not fail, and increments must count at most once."""
    for _ in range(6):
        try:
            call(store.Increment, pb.IncrementRequest(key=b"count", by=1, codec=pb.CODEC_JSON))
            counts["acknowledged"] += 1
        except grpc.RpcError:
            counts["unknown"] += 1
        count = int(call(store.Get, pb.GetRequest(key=b"count"), is_read=True).entry.value)
        assert counts["acknowledged"] <= count <= counts["acknowledged"] + counts["unknown"], (count, counts)


keys = [b"large/%d" % n for n in range(5)]
for key in keys:
    call(store.Put, pb.PutRequest(key=key, value=bytes(1_000_000)))
results = call(store.GetMany, pb.GetManyRequest(keys=keys), is_read=True).results
assert sum(len(result.entry.value) for result in results) == 5_000_000

work()
os.kill(frozen, signal.SIGSTOP)
work()
# Without keepalives, every third call would keep going to the frozen node.
unknown = counts["unknown"]
work()
work()
assert counts["unknown"] - unknown <= 1, counts
os.kill(frozen, signal.SIGCONT)
os.kill(killed, signal.SIGKILL)
work()
work()
assert counts["acknowledged"] >= 30, counts
print("OK")
