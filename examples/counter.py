"""A counter for each client, on the service Keys. docs/coding/keys-service.md says how to run it."""
import grpc, http.server, itertools, json, os, queue, sys, threading, time, urllib.parse
from holdfast.v1 import keys_pb2 as pb, keys_pb2_grpc

me = pb.JoinRequest(group="counters", server=sys.argv[1], address=f"127.0.0.1:{sys.argv[2]}", lease_ms=5000)
numbers, outbox, replies, recalls, until_ms = itertools.count(1), queue.Queue(), queue.Queue(), [], 0
dial = [(f"grpc.{name}_ms", 1000) for name in ("keepalive_time", "keepalive_timeout", "min_reconnect_backoff")]
dial += [("grpc.use_local_subchannel_pool", 1), ("grpc.enable_http_proxy", 0)]  # Pings find a silent node.

def ask(**request):
    outbox.put(pb.KeysRequest(number=(number := next(numbers)), **request))
    return next(reply for reply in iter(lambda: replies.get(timeout=3), None) if reply.number == number)

class Counter(http.server.BaseHTTPRequestHandler):
    def do_POST(self):
        query = dict(urllib.parse.parse_qsl(urllib.parse.urlsplit(self.path).query))
        reply = ask(claim={"key": (key := f"counters/{query['client']}")})
        last = next((json.loads(e.json) for e in reply.claim.entries if e.name == "last"), {"request": 0, "value": 0})
        if reply.HasField("claim") and int(query["request"]) > last["request"]:
            last = {"request": int(query["request"]), "value": last["value"] + 1}
            reply = ask(update=dict(key=key, epoch=reply.claim.epoch, puts=[dict(name="last", json=json.dumps(last))]))
        is_done = not reply.HasField("failure") and time.monotonic() * 1000 < until_ms
        self.send_response(200 if is_done else 307 if reply.failure.owner_address else 503)
        self.send_header("Location", f"//{reply.failure.owner_address or me.address}{self.path}")
        self.end_headers()
        self.wfile.write(json.dumps(last).encode() if is_done else b"")

class Server(http.server.HTTPServer):
    def service_actions(self):  # It runs between two requests, so no work is left under a recalled key.
        while recalls: outbox.put(pb.KeysRequest(number=next(numbers), let_go=recalls.pop()))

def renew():
    while not time.sleep(me.lease_ms / 5000): outbox.put(pb.KeysRequest(renew={"now_ms": time.monotonic() * 1000}))

for work in renew, Server(("127.0.0.1", int(sys.argv[2])), Counter).serve_forever:
    threading.Thread(target=work, daemon=True).start()
for node in itertools.cycle(os.environ.get("HOLDFAST_ENDPOINTS", "127.0.0.1:7401,127.0.0.1:7402,127.0.0.1:7403").split(",")):
    first = [pb.KeysRequest(join=me), pb.KeysRequest(renew={"now_ms": time.monotonic() * 1000})]
    try:
        with grpc.insecure_channel(node, dial) as channel:
            for reply in keys_pb2_grpc.KeysStub(channel).Serve(itertools.chain(first, iter(outbox.get, None))):
                me.incarnation = reply.join.incarnation or me.incarnation
                until_ms = max(until_ms, reply.renew.until_ms)
                if reply.HasField("recalled"): recalls.append(reply.recalled)
                if reply.number: replies.put(reply)
    except grpc.RpcError as error:
        if error.code() != grpc.StatusCode.UNAVAILABLE: sys.exit(error.details())
    outbox.put(None)
    outbox = queue.Queue()
    time.sleep(0.1)
