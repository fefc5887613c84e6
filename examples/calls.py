"""A client in Python: appends each line to demo:/calls.log once, whichever node dies.

Beside `make up`, with Debian's python3-grpcio, python3-protobuf and protobuf-compiler-grpc:

    mkdir stubs
    protoc -I proto --python_out=stubs --grpc_out=stubs --plugin=protoc-gen-grpc=/usr/bin/grpc_python_plugin proto/holdfast/v1/*.proto
    PYTHONPATH=stubs python3 examples/calls.py NAME LINES
"""
import os
import sys
import time

import grpc
from holdfast.v1 import files_pb2 as files
from holdfast.v1 import files_pb2_grpc

nodes = os.environ.get("HOLDFAST_ENDPOINTS", "127.0.0.1:7401,127.0.0.1:7402,127.0.0.1:7403").split(",")
name = sys.argv[1] if len(sys.argv) > 1 else "lines"
count = int(sys.argv[2]) if len(sys.argv) > 2 else 10
services = [files_pb2_grpc.FileServiceStub(grpc.insecure_channel(node)) for node in nodes]
RETRIED = (grpc.StatusCode.UNAVAILABLE, grpc.StatusCode.DEADLINE_EXCEEDED, grpc.StatusCode.CANCELLED)


def ask(method, request):
    """Asks one node after the other until one says what became of the request."""
    while True:
        try:
            return getattr(services[0], method)(request, timeout=5)
        except grpc.RpcError as error:
            if error.code() not in RETRIED:
                raise
        services.append(services.pop(0))
        if hasattr(request, "context"):
            request.context.replay = True
        time.sleep(0.05)


me = {"client_guid": os.urandom(16), "protocol_version": 1}
session = ask("OpenSession", files.OpenSessionRequest(client_name=name, **me))
context = {**me, "session_id": session.session_id, "resume_token": session.resume_token}


def once(sequence):
    """A context with a request id: however often the call is sent, it takes effect once."""
    return {**context, "request": {"slot": 0, "sequence": sequence}}


create_guid = os.urandom(16)
opening = files.OpenRequest(
    context=once(1),
    share="demo",
    path="calls.log",
    disposition="OPEN_IF",
    desired_access=0x7,  # read, write, append: the bits are SMB's
    share_mode={"read": True, "write": True},
    kind="PERSISTENT",
    create_guid=create_guid,
)
handle = ask("Open", opening).handle

for n in range(1, count + 1):
    write = files.WriteRequest(context=once(n + 1), data=f"{name} {n}\n".encode(), append=True)
    while True:
        write.handle.CopyFrom(handle)
        try:
            ask("Write", write)
            break
        except grpc.RpcError as error:
            if error.code() != grpc.StatusCode.ABORTED:
                raise
        # Another node has the session now: the handle gets a new volatile half there.
        again = files.ReconnectRequest(
            context=context, handle_id=handle.persistent, create_guid=create_guid, persistent=True
        )
        handle = ask("Reconnect", again).handle
        write.context.replay = True

ask("CloseSession", files.CloseSessionRequest(context=context))
