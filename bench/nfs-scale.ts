/** `make bench-nfs-scale`: what large jobs of one NFS client cost a node, beside a tenth of each. Each job gets a fresh node. */
import assert from "node:assert/strict";
import { closeSync, mkdirSync, openSync } from "node:fs";
import { join } from "node:path";
import { limits } from "../src/wire/limits.js";
import type { NfsTalker } from "../test/protocols/nfs/client.js";
import * as ops from "../test/protocols/nfs/operations.js";
import { RealNode } from "../test/protocols/nfs/real-node.js";
import { figure, table } from "./markdown.js";

/** As many requests at a time as a busy client has. */
const IN_FLIGHT = limits.slotsPerSession / 4;
/** What Linux asks for. */
const READDIR_BYTES = 32 * 1024;

interface Job {
  readonly name: string;
  readonly size: number;
  readonly files: (size: number) => number;
  run(client: NfsTalker, directory: Buffer, size: number): Promise<void>;
}

async function repeat(count: number, request: (i: number) => Promise<unknown>): Promise<void> {
  let next = 0;
  const work = async () => {
    while (next < count) await request(next++);
  };
  await Promise.all(Array.from({ length: IN_FLIGHT }, work));
}

const nameOf = (i: number) => `file-${String(i).padStart(7, "0")}.dat`;

const JOBS: readonly Job[] = [
  {
    name: "entries listed",
    size: 200_000,
    files: (size) => size,
    async run(client, directory, size) {
      let [cookie, listed] = [0n, 0];
      for (let isEnd = false; !isEnd; ) {
        const page = await client.on(directory, ops.readdir(cookie, READDIR_BYTES));
        [cookie, listed, isEnd] = [
          page.entries.at(-1)?.cookie ?? 0n,
          listed + page.entries.length,
          page.isEnd,
        ];
      }
      assert.equal(listed, size);
    },
  },
  {
    name: "files opened",
    size: 20_000,
    files: (size) => size,
    run: (client, directory, size) => repeat(size, (i) => client.open(nameOf(i), {}, directory)),
  },
  {
    name: "locks on one file",
    size: 10_000,
    files: () => 1,
    async run(client, directory, size) {
      const { fh, stateid } = await client.open(nameOf(0), {}, directory);
      await repeat(size, (i) => client.on(fh, ops.lock(stateid, { offset: BigInt(2 * i), length: 1n })));
    },
  },
];

async function measure(job: Job, size: number): Promise<string[]> {
  const node = await RealNode.start((share) => {
    mkdirSync(join(share, "d"));
    for (let i = 0; i < job.files(size); i++) closeSync(openSync(join(share, "d", nameOf(i)), "w"));
  });
  try {
    const client = await node.mount("bench");
    const directory = await client.lookUp("d");
    const [sinceMs, cpuMs, bytes] = [Date.now(), node.cpuMs, node.residentBytes];
    await job.run(client, directory, size);
    const row = [
      `${size.toLocaleString("en-US")} ${job.name}`,
      figure((Date.now() - sinceMs) / 1000, "s"),
      figure((node.cpuMs - cpuMs) / 1000, "s"),
      figure((node.residentBytes - bytes) / 1e6, "MB"),
      figure(node.longestTurnMs(sinceMs), "ms"),
    ];
    await client.disconnect();
    return row;
  } finally {
    await node.cluster.destroy();
  }
}

const rows = [];
for (const job of JOBS) for (const size of [job.size / 10, job.size]) rows.push(await measure(job, size));
console.log(table(["job", "time", "CPU time", "memory added", "longest turn"], rows).join("\n"));
