"""Holdfast's named locks for Python. Copy this file; it needs grpcio and the stubs of locks.proto."""
import contextlib, logging, os, pathlib, threading, time, uuid

import grpc
from grpc import StatusCode
from holdfast.v1 import locks_pb2 as pb, locks_pb2_grpc

# A silent host gives no error, so every call has this deadline, and then goes to the next node on a new connection.
ATTEMPT_S = 1.0
# While all nodes fail, the deadline grows up to this multiple, since a slow connection may need it.
SLOWNESS_MAX = 5
PAUSE_S = 0.05
ELSEWHERE = {
    StatusCode.UNAVAILABLE, StatusCode.DEADLINE_EXCEEDED, StatusCode.CANCELLED, StatusCode.INTERNAL, StatusCode.UNKNOWN
}


class _Connection:
    def __init__(self, node, credentials, server_name):
        # Channels would otherwise share their connections, also one that has gone silent.
        options = [("grpc.use_local_subchannel_pool", 1), ("grpc.enable_http_proxy", 0)]
        if server_name:
            options.append(("grpc.ssl_target_name_override", server_name))
        self.channel = grpc.secure_channel(node, credentials, options) if credentials else grpc.insecure_channel(node, options)
        self.stub, self.users = locks_pb2_grpc.LocksStub(self.channel), 0


class Locks:
    """A client of the nodes in a list of "host:port". Threads may share it.

    `credentials` are those of grpc, or a function that returns them, which is called at each dial.
    """

    def __init__(self, nodes, credentials=None, server_name=None):
        self._nodes, self._server_name = list(nodes), server_name
        self._read_credentials = credentials if callable(credentials) else lambda: credentials
        self._credentials = self._read_credentials()
        self._connection = _Connection(self._nodes[0], self._credentials, server_name)
        self._turn, self._failures, self._mutex = 0, 0, threading.RLock()

    @classmethod
    def from_environment(cls):
        """Reads HOLDFAST_ENDPOINTS, and for TLS the files in HOLDFAST_TLS_CA, HOLDFAST_TLS_CERT and HOLDFAST_TLS_KEY."""
        nodes = os.environ.get("HOLDFAST_ENDPOINTS", "127.0.0.1:7401,127.0.0.1:7402,127.0.0.1:7403").split(",")
        if not os.environ.get("HOLDFAST_TLS_CA"):
            return cls(nodes)
        files = [pathlib.Path(os.environ[f"HOLDFAST_TLS_{part}"]) for part in ("CA", "KEY", "CERT")]
        read = lambda: grpc.ssl_channel_credentials(*(file.read_bytes() for file in files))
        return cls(nodes, read, os.environ.get("HOLDFAST_TLS_NAME"))

    def lock(self, name, value="", timeout=60, shared=False):
        """Waits for the lock, which outlives this program by `timeout` seconds."""
        if not 1 <= timeout <= 300:
            raise ValueError(f"timeout is {timeout}, and must be from 1 to 300 seconds")
        while True:
            lock = Lock(self, name, timeout)
            try:
                if lock._acquire(value, shared):
                    return lock
            except BaseException:
                lock.release()
                raise
            lock.release()

    def observe(self, name, patience=30):
        """Yields the holder, with its `value` and `token`, or None, and then each change.

        Raises the last error after `patience` seconds without a node that has a quorum.
        """
        last, heard_at = None, time.monotonic()
        while True:
            with self._node() as stub:
                has_replied = False
                try:
                    for holder in stub.Observe(pb.ObserveRequest(name=name), timeout=2 * self._slowness() * ATTEMPT_S):
                        has_replied, self._failures = True, 0
                        if holder != last:
                            yield holder if holder.token else None
                        last, heard_at = holder, time.monotonic()
                except grpc.RpcError as error:
                    if time.monotonic() - heard_at > patience:
                        raise
                    if not has_replied:
                        self._failed(stub, error)

    @contextlib.contextmanager
    def _node(self):
        """Lends the present connection. The last user of one that has failed closes it."""
        with self._mutex:
            connection = self._connection
            connection.users += 1
        try:
            yield connection.stub
        finally:
            with self._mutex:
                connection.users -= 1
                is_over = connection.users == 0 and connection is not self._connection
            if is_over:
                connection.channel.close()

    def _failed(self, stub, error):
        """Turns to the next node, or raises an error that every node would give."""
        if error.code() not in ELSEWHERE:
            raise error
        with self._mutex:
            # Behind one address, only a new connection leads to another node.
            if stub is self._connection.stub:
                try:
                    self._credentials = self._read_credentials()
                except OSError as unreadable:
                    logging.warning("holdfast: keeping the former certificate: %s", unreadable)
                self._turn, self._failures = (self._turn + 1) % len(self._nodes), self._failures + 1
                self._connection = _Connection(self._nodes[self._turn], self._credentials, self._server_name)
                if self._failures == 10 * len(self._nodes):
                    logging.warning("holdfast: no node responds, still trying: %s", error.details())
        time.sleep(PAUSE_S)

    def _slowness(self):
        return min(1 + self._failures // len(self._nodes), SLOWNESS_MAX)


class Lock:
    """`token` is a fencing token. `lost` is set before another client can get the lock, `recalled` when an operator asks for it."""

    def __init__(self, locks, name, timeout):
        self.token, self.lost, self.recalled = 0, threading.Event(), threading.Event()
        self._locks, self._timeout, self._valid_until = locks, timeout, 0.0
        self._mine = {"name": name, "holder": str(uuid.uuid4())}

    def held(self):
        """Asks the clock, so it is also right when the program wakes up from a pause."""
        return time.monotonic() < self._valid_until and not self.lost.is_set()

    def release(self):
        """Tries each node, and at least three times. Without a cluster the lock is left to its timeout."""
        self.lost.set()
        for _ in range(max(3, len(self._locks._nodes))):
            with self._locks._node() as stub:
                try:
                    stub.Release(pb.ReleaseRequest(**self._mine), timeout=ATTEMPT_S)
                    return
                except grpc.RpcError as error:
                    if error.code() not in ELSEWHERE:
                        return
                    self._locks._failed(stub, error)

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.release()

    def _acquire(self, value, shared):
        """False: this holder has ended before the program could use the lock."""
        request = pb.AcquireRequest(**self._mine, timeout_ms=round(self._timeout * 1000), value=value, shared=shared)
        while not (self.token and self.held()):
            with self._locks._node() as stub:
                try:
                    self.token = self.token or self._wait(stub, request)
                    if not self._renew(stub, self._locks._slowness() * ATTEMPT_S):
                        return False
                except grpc.RpcError as error:
                    if error.code() == StatusCode.FAILED_PRECONDITION:
                        return False
                    self._locks._failed(stub, error)
        threading.Thread(target=self._keep, daemon=True).start()
        return True

    def _wait(self, stub, request):
        """The Acquire has no deadline, or the waiter would leave the queue. Renewals beside it show whether the node is alive."""
        call = stub.Acquire.future(request)
        try:
            while True:
                try:
                    return call.result(ATTEMPT_S).token
                except grpc.FutureTimeoutError:
                    self._renew(stub, self._locks._slowness() * ATTEMPT_S)
        finally:
            call.cancel()

    def _renew(self, stub, deadline):
        """False: this holder does not have the lock."""
        sent = time.monotonic()
        try:
            reply = stub.Renew(pb.RenewRequest(**self._mine, token=self.token), timeout=deadline)
        except grpc.RpcError as error:
            if error.code() != StatusCode.NOT_FOUND:
                raise
            reply = None
        self._locks._failures = 0
        if reply is not None:
            self._valid_until = sent + reply.valid_ms / 1000
            if reply.recalled:
                self.recalled.set()
        return reply is not None

    def _keep(self):
        pause = every = min(self._timeout / 10, ATTEMPT_S)
        try:
            while not self.lost.wait(min(pause, self._valid_until - time.monotonic())) and self.held():
                attempt = self._locks._slowness() * min(ATTEMPT_S, self._timeout / 4)
                with self._locks._node() as stub:
                    try:
                        if not self._renew(stub, min(attempt, self._valid_until - time.monotonic())):
                            return
                        pause = every
                    except grpc.RpcError as error:
                        if self.held():
                            self._locks._failed(stub, error)
                        pause = 0
        finally:
            self.lost.set()
