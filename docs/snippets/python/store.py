import time

import grpc
from holdfast.v1 import holdfast_pb2_grpc as rpc

OPTIONS = [
    # Use every node that is connected, so that no single one is needed.
    ("grpc.lb_policy_name", "round_robin"),
    # A frozen node keeps its connections open. Only pings reveal it.
    ("grpc.keepalive_time_ms", 2_000),
    ("grpc.keepalive_timeout_ms", 2_000),
    ("grpc.http2.ping_timeout_ms", 2_000),
    ("grpc.http2.max_pings_without_data", 0),
    # A reply can have 5 MiB, and gRPC accepts only 4 MiB by default.
    ("grpc.max_receive_message_length", 5 * 1024 * 1024),
]
TRANSIENT = {"UNAVAILABLE", "DEADLINE_EXCEEDED", "OVERLOADED"}


def connect(endpoints):
    """Takes addresses such as "10.0.0.1:7400"."""
    return rpc.KeyValueStub(grpc.insecure_channel("ipv4:" + ",".join(endpoints), OPTIONS))


def call(method, request, *, is_read=False, attempts=10):
    """Repeats a call after a transient error, unless it is a write that may have been applied."""
    for attempt in range(1, attempts + 1):
        try:
            return method(request, timeout=10, wait_for_ready=True)
        except grpc.RpcError as error:
            # These trailers are missing if the node has not answered.
            trailers = dict(error.trailing_metadata() or ())
            is_transient = trailers.get("holdfast-code", error.code().name) in TRANSIENT
            is_safe = is_read or trailers.get("holdfast-may-have-been-applied") == "false"
            if not (is_transient and is_safe) or attempt == attempts:
                raise
            time.sleep(0.1 * attempt)
