# A leader, and only one, beside those in other languages. docs/coding/protocol.md says how to run it.
import os, pathlib, sys, time, uuid

import grpc
from holdfast.v1 import locks_pb2 as pb, locks_pb2_grpc

nodes = os.environ.get("NODES", "127.0.0.1:7401,127.0.0.1:7402,127.0.0.1:7403")
retries = pathlib.Path(__file__).with_name("locks.json").read_text()
locks = locks_pb2_grpc.LocksStub(grpc.insecure_channel(f"ipv4:{nodes}", [("grpc.service_config", retries)]))

mine = {"name": "leader", "holder": str(uuid.uuid4())}
token = locks.Acquire(pb.AcquireRequest(**mine, timeout_ms=3000)).token
while True:
    # It works for a third of the time that it may count on, and ends with an error once a renewal fails.
    sent = time.monotonic()
    valid_s = locks.Renew(pb.RenewRequest(**mine), timeout=5).valid_ms / 1000
    while time.monotonic() < sent + valid_s / 3:
        print(sys.argv[1], token, flush=True)
        time.sleep(0.05)
