import assert from "node:assert/strict";
import { createInterface } from "node:readline";
import type { Guest } from "../../lab/guest/guest.js";
import { COUNTER_BYTES, countText, type Files, type JobClient, PACE_MS } from "./job.js";
import { LOCKED_BYTE } from "./library.js";

/** Calls a function for each line of JSON, and prints its result. It polls for the lock, since the kernel's own polls back off. */
const PROGRAM = `
import fcntl, json, os, sys, time
own_path, temporary, document, counter_path = sys.argv[1:]
own, counter = os.open(own_path, os.O_RDWR | os.O_CREAT, 0o644), os.open(counter_path, os.O_RDWR)
def put(fd, offset, data):
  os.pwrite(fd, bytes.fromhex(data), offset); os.fsync(fd)
def write(offset, data): put(own, offset, data)
def save(data):
  fd = os.open(temporary, os.O_WRONLY | os.O_CREAT, 0o644)
  put(fd, 0, data); os.close(fd); os.rename(temporary, document)
def lock():
  while True:
    try: return fcntl.lockf(counter, fcntl.LOCK_EX | fcntl.LOCK_NB, 1, ${LOCKED_BYTE})
    except BlockingIOError: time.sleep(${PACE_MS / 1000})
def count(): return int(os.pread(counter, ${COUNTER_BYTES}, 0))
def advance(text, line):
  put(counter, os.fstat(counter).st_size, line); put(counter, 0, text)
def unlock(): fcntl.lockf(counter, fcntl.LOCK_UN, 1, ${LOCKED_BYTE})
for request in sys.stdin:
  name, *arguments = json.loads(request)
  print(globals()[name](*arguments), flush=True)
`;

/** A program in a guest whose kernel has mounted the share at `point`. */
export function nfsClient(guest: Guest, point: string, files: Files): JobClient {
  const command = [
    "python3",
    "-c",
    PROGRAM,
    files.own,
    files.temporary,
    files.document,
    files.counters.range,
  ];
  const { stdio, result } = guest.spawn(command, { cwd: point, timeoutMs: Infinity });
  const errors = result.then(({ stderr }) => stderr, String);
  const lines = createInterface(stdio)
    .on("error", () => undefined)
    [Symbol.asyncIterator]();
  const call = async (name: string, ...args: (number | Buffer)[]) => {
    stdio.write(
      `${JSON.stringify([name, ...args.map((arg) => (typeof arg === "number" ? arg : arg.toString("hex")))])}\n`,
    );
    const line = await lines.next();
    return line.done ? assert.fail(await errors) : line.value;
  };
  return {
    counters: ["range"],
    write: async (offset, data) => void (await call("write", offset, data)),
    save: async (content) => void (await call("save", content)),
    async lock() {
      await call("lock");
      return {
        count: async () => Number(await call("count")),
        advance: async (count, line) => void (await call("advance", countText(count), Buffer.from(line))),
        unlock: async () => void (await call("unlock")),
      };
    },
    async close() {
      stdio.end();
      assert.equal(await errors, "");
    },
  };
}
