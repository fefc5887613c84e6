// A file server of release 0.4.0 on resume keys, with all of that release's methods. It prints what it sees.
import { connectKeys, ErrorCode } from "holdfast/client";

const [server] = process.argv.slice(2);
const key = `${server}/client`;
const nodes = process.env.HOLDFAST_ENDPOINTS.split(",");
const start = (name, incarnation) => connectKeys({ nodes, server: name, incarnation, deadlineMs: 60_000 });
const bytes = (text) => Buffer.from(text);
const text = ({ state }) => Buffer.from(state).toString();
const codeOf = (call) => call.then(() => "no error", ({ code }) => ErrorCode[code]);

const first = start(server, 1);
await first.register();
const claimed = await first.claim(key, bytes("one"), { timeoutMs: 300_000 });
const stored = await first.store(key, claimed.epoch, bytes("two"), { expectVersion: claimed.version });
console.log("versions", stored.version - claimed.version);
console.log("old version", await codeOf(first.store(key, claimed.epoch, bytes("x"), { expectVersion: claimed.version })));
while (first.leaseLeftMs() <= 0) await new Promise((resolve) => setTimeout(resolve, 10));

const peer = start(`${server}-peer`, 1);
console.log("peer", await codeOf(peer.claim(key, bytes("x"))), text(await peer.get(key)));
peer.close();
first.close();

const second = start(server, 2);
const again = await second.claim(key, bytes("x"));
console.log("restart", text(again), again.epoch > claimed.epoch);
console.log("old epoch", await codeOf(second.store(key, claimed.epoch, bytes("x"))));
await second.release(key, again.epoch);
console.log("released", await second.get(key));
second.close();
