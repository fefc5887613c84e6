import assert from "node:assert/strict";
import { mkdirSync, readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { connect, ErrorCode, HoldfastError, type Session } from "../../src/client/index.js";
import { type TestCluster, until } from "./cluster.js";

const WITHIN_MS = 120_000;
/** What a call may end with that was in progress, or whose handle, or whose file's name, the recovered member has not heard of. */
const MISSED: ReadonlySet<ErrorCode> = new Set([
  ErrorCode.OUTCOME_UNKNOWN,
  ErrorCode.OBJECT_NAME_COLLISION,
  ErrorCode.FILE_CLOSED,
  ErrorCode.OBJECT_NAME_NOT_FOUND,
]);

/** One kind of change, numbered from 1, in a directory of its own. */
interface Work {
  begin(session: Session, directory: string): Promise<(n: number) => Promise<unknown>>;
  /** Checks that the files are whole, and answers the number of the last change in them. */
  last(directory: string): number;
}

const appends: Work = {
  async begin(session, directory) {
    const handle = await session.open(`${directory}/log`, { disposition: "create" });
    return (n) => handle.append(Buffer.from(`${n}\n`));
  },
  last(directory) {
    const lines = readFileSync(join(directory, "log"), "utf8").split("\n");
    assert.equal(lines.pop(), "");
    const once = lines.map(Number);
    assert.deepEqual(
      once,
      once.map((_, i) => i + 1),
    );
    return once.length;
  },
};

const renames: Work = {
  async begin(session, directory) {
    await session.writeFile(`${directory}/0`, "renamed");
    const handle = await session.open(`${directory}/0`, { access: "all" });
    return (n) => handle.rename(`${directory}/${n}`);
  },
  last(directory) {
    const names = readdirSync(directory).map(Number);
    const last = Math.max(...names);
    assert.ok(
      names.every((n) => n >= last - 1),
      "only the one that was under way may leave both names",
    );
    assert.equal(readFileSync(join(directory, String(last)), "utf8"), "renamed");
    return last;
  },
};

const puts = (bytes: number): Work => ({
  begin: async (session, directory) => (n) =>
    session.writeFile(`${directory}/put`, Buffer.alloc(bytes, `${n} `)),
  last(directory) {
    const content = readFileSync(join(directory, "put"));
    const n = Number.parseInt(content.toString("utf8", 0, 20), 10);
    assert.ok(content.equals(Buffer.alloc(bytes, `${n} `)), "it is one version, whole");
    return n;
  },
});

const WORKS = { appends, renames, "small-puts": puts(100), "large-puts": puts(1_500_000) };

/** Clients at every node that append, rename and put without a pause, each until its first error. */
export async function fileLoad(cluster: TestCluster) {
  let stopped = false;
  const all = cluster.endpoints.split(",");
  const begun = cluster.nodes.flatMap(({ name, grpc }) =>
    Object.entries(WORKS).map(async ([kind, work]) => {
      const directory = `${kind}-${name}`;
      mkdirSync(join(cluster.share, directory));
      const nodes = [...new Set([grpc, ...all])];
      const session = await connect({ nodes, deadlineMs: WITHIN_MS, sessionTimeoutMs: WITHIN_MS });
      const change = await work.begin(session, `demo:/${directory}`);
      let responded = 0;
      const run = async () => {
        for (; !stopped; responded++) await change(responded + 1);
      };
      const failure = run().then(
        () => null,
        (thrown) => HoldfastError.from(thrown),
      );
      return { folder: directory, work, session, failure, answered: () => responded };
    }),
  );
  const clients = await Promise.all(begun);
  return {
    /** Resolves when each client has had so many more answers. */
    async goesOn(count: number): Promise<void> {
      const wanted = clients.map(({ answered }) => answered() + count);
      await until("all clients are answered", WITHIN_MS, () =>
        clients.every(({ answered }, i) => answered() >= (wanted[i] ?? 0)),
      );
    },
    /** Waits for the calls in progress. What was answered has to be in the files, and each file has to take a new content. */
    async check(): Promise<void> {
      stopped = true;
      for (const { folder, work, session, failure, answered } of clients) {
        const error = await failure;
        if (error !== null)
          assert.ok(MISSED.has(error.code), `${folder}: ${error.codeName}: ${error.message}`);
        const more = work.last(join(cluster.share, folder)) - answered();
        assert.ok(more === 0 || (more === 1 && error !== null), `${folder}: ${more} more than were answered`);
        for await (const { name } of session.list(`demo:/${folder}`))
          await session.writeFile(`demo:/${folder}/${name}`, "anew");
      }
    },
    abandon(): void {
      for (const { session } of clients) session.abandon();
    },
  };
}
