/** Servers with their own clients. Each says how to run it, how to make one change, and how to find that none was lost. */
import assert from "node:assert/strict";
import { type ChildProcessWithoutNullStreams, execFile, spawn } from "node:child_process";
import { randomUUID } from "node:crypto";
import { copyFileSync, readFileSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { promisify } from "node:util";
import { pathInCheckout } from "../../integration/key-examples.js";
import { isAtWork, type RunGroup, type RunServer, WITNESS } from "./group.js";

const REQUEST_MS = 5_000;
const run = promisify(execFile);

export interface Workload {
  readonly flags: readonly string[];
  readonly command: string;
  /** Programs that it needs. */
  readonly needs: readonly string[];
  /** Of the key that its clients use. */
  id(): string;
  /** Before the servers start. */
  prepare?(group: RunGroup): Promise<unknown>;
  /** Resolves if the change was acknowledged. */
  change(server: RunServer): Promise<void>;
  /** While the servers still run, and the clients have ended. */
  judge(group: RunGroup): Promise<void> | void;
  close?(): unknown;
}

async function ask(url: string, init: RequestInit = {}): Promise<{ text: string; headers: Headers }> {
  const response = await fetch(url, { ...init, signal: AbortSignal.timeout(REQUEST_MS) });
  const text = await response.text();
  assert.ok(response.ok, `${response.status} ${text}`);
  return { text, headers: response.headers };
}

function judgeCounts(counts: readonly number[], file: string): void {
  const twice = counts.filter((count, i) => counts.indexOf(count) !== i);
  assert.deepEqual(twice, [], "counts were acknowledged twice");
  assert.ok(Math.max(...counts) <= Number(readFileSync(file, "utf8")), "an acknowledged count is lost");
}

/** A line of the log is an epoch and a pid. An epoch has one process, and none writes after its successor has. */
export function judgeLog(file: string): void {
  let [latest, writer] = [0, 0];
  for (const line of readFileSync(file, "utf8").trim().split("\n")) {
    const [epoch = 0, pid = 0] = line.split(" ").map(Number);
    assert.ok(
      epoch > latest || (epoch === latest && pid === writer),
      `"${line}" follows "${latest} ${writer}"`,
    );
    [latest, writer] = [epoch, pid];
  }
}

export function witness(flags: readonly string[]): Workload {
  const id = flags.includes("--key") ? "a" : "app";
  const counts: number[] = [];
  return {
    flags,
    command: WITNESS,
    needs: [],
    id: () => id,
    change: async ({ url }) => {
      const { text } = await ask(`${url}/rooms/a/add`, { method: "POST" });
      counts.push((JSON.parse(text) as { count: number }).count);
    },
    judge: ({ directory }) => {
      judgeCounts(counts, join(directory, id));
      judgeLog(join(directory, `${id}.log`));
    },
  };
}

/** Each client repeats its request until it has an outcome. The state counts exactly those that were acknowledged. */
export function stateful(): Workload {
  const counts: number[] = [];
  const open = new Map<RunServer, string>();
  const next = async ({ url }: RunServer, id: string) => {
    const init = {
      method: "POST",
      headers: { "idempotency-key": id },
      signal: AbortSignal.timeout(REQUEST_MS),
    };
    const response = await fetch(`${url}/rooms/a/next`, init);
    const text = await response.text();
    if (response.headers.get("holdfast-outcome") === "unknown") return;
    assert.equal(response.status, 200, text);
    counts.push((JSON.parse(text) as { count: number }).count);
  };
  return {
    flags: ["--key", "path:/rooms/{id}", "--release", "POST /release/{id}", "--state", "--idempotent"],
    command: WITNESS,
    needs: [],
    id: () => "a",
    change: async (server) => {
      open.set(server, open.get(server) ?? randomUUID());
      await next(server, open.get(server) as string);
      open.delete(server);
    },
    judge: async ({ pair: [server] }) => {
      for (const id of [...open.values(), "last"]) await next(server, id);
      assert.deepEqual(
        counts.toSorted((a, b) => a - b),
        counts.map((_, i) => i + 1),
      );
    },
  };
}

/** Fossil keeps a repository in SQLite, and forks for each request. Each client has a clone, and pushes a new page of the wiki. */
export function fossil(): Workload {
  const pages: string[] = [];
  let directory = "";
  const call = (...words: string[]) =>
    run("fossil", words, {
      cwd: directory,
      timeout: 2 * REQUEST_MS,
      env: { PATH: process.env["PATH"], HOME: directory, USER: "test" },
    });
  return {
    flags: [],
    command: "env HOME=. fossil server --localhost --nojail --port $PORT wiki.fossil",
    needs: ["fossil"],
    id: () => "app",
    prepare: async (group) => {
      ({ directory } = group);
      writeFileSync(join(directory, "page"), "text");
      await call("init", "wiki.fossil");
      await call("user", "capabilities", "nobody", "gijkorzf", "-R", "wiki.fossil");
      for (const { name } of group.servers)
        copyFileSync(join(directory, "wiki.fossil"), join(directory, `${name}.fossil`));
    },
    change: async ({ name, url }) => {
      const page = randomUUID();
      await call("wiki", "create", page, "page", "-R", `${name}.fossil`);
      await call("push", url, "--once", "-R", `${name}.fossil`);
      pages.push(page);
    },
    judge: async ({ pair: [{ url }] }) => {
      await call("clone", url, "last.fossil");
      const { stdout } = await call("wiki", "list", "-R", "last.fossil");
      assert.deepEqual(
        pages.filter((page) => !stdout.includes(page)),
        [],
      );
      await call("test-integrity", "-R", "wiki.fossil");
    },
  };
}

/** Its storage locks only within a process. Clients add words to one event, with If-Match. */
export function radicale(): Workload {
  const words: string[] = [];
  const event = (text: string) =>
    `BEGIN:VCALENDAR\r\nVERSION:2.0\r\nPRODID:test\r\nBEGIN:VEVENT\r\nUID:e\r\nDTSTAMP:20270101T000000Z\r\nDTSTART:20270101T000000Z\r\nSUMMARY:${text}\r\nEND:VEVENT\r\nEND:VCALENDAR\r\n`;
  const headers = { authorization: `Basic ${btoa("ann:x")}` };
  const read = async (url: string) => {
    const got = await ask(`${url}/ann/calendar/e.ics`, { headers });
    return {
      summary: /SUMMARY:(\S*)/.exec(got.text.replaceAll("\r\n ", ""))?.[1] ?? "",
      etag: got.headers.get("etag") ?? "",
    };
  };
  let made: Promise<unknown> | undefined;
  let count = 0;
  return {
    flags: ["--key", "path:/{id}"],
    command:
      "radicale --config '' --hosts 127.0.0.1:$PORT --storage-type multifilesystem_nolock --storage-filesystem-folder data",
    needs: ["radicale"],
    id: () => "ann",
    change: async ({ url }) => {
      await (made ??= ask(`${url}/ann/calendar/`, { method: "PUT", headers, body: event("w") }));
      const { summary, etag } = await read(url);
      const word = `w${count++}`;
      await ask(`${url}/ann/calendar/e.ics`, {
        method: "PUT",
        headers: { ...headers, "if-match": etag },
        body: event(`${summary}-${word}`),
      });
      words.push(word);
    },
    judge: async ({ pair: [{ url }] }) => {
      const stored = (await read(url)).summary.split("-");
      assert.deepEqual(
        words.filter((word) => !stored.includes(word)),
        [],
      );
    },
  };
}

/**
 * The SDK's own example, which keeps its sessions in memory. One client sends its requests through the servers in turn. A session
 * may be unknown only if the app that made it has ended.
 */
export function mcp(): Workload {
  const example = pathInCheckout(
    "node_modules/@modelcontextprotocol/sdk/dist/esm/examples/server/simpleStreamableHttp.js",
  );
  const lost: { readonly id: string; readonly maker: RunServer; readonly pid: number | undefined }[] = [];
  let through: RunServer;
  let session: Awaited<ReturnType<typeof open>> | null = null;
  let turn: Promise<unknown> = Promise.resolve();
  const open = async (maker: RunServer) => {
    const { Client } = await import("@modelcontextprotocol/sdk/client/index.js");
    const { StreamableHTTPClientTransport } = await import(
      "@modelcontextprotocol/sdk/client/streamableHttp.js"
    );
    const transport = new StreamableHTTPClientTransport(new URL("http://group/mcp"), {
      fetch: (_, init) => fetch(`${through.url}/mcp`, init),
    });
    const client = new Client({ name: "test", version: "1" });
    const pid = maker.app?.pid;
    await client.connect(transport as never, { timeout: REQUEST_MS });
    return { client, id: transport.sessionId ?? "", maker, pid };
  };
  const greet = async (server: RunServer) => {
    through = server;
    session ??= await open(server);
    try {
      const result = await session.client.callTool({ name: "greet", arguments: { name: "you" } }, undefined, {
        timeout: 2_000,
      });
      assert.match(JSON.stringify(result), /Hello, you/);
    } catch (error) {
      if (![400, 404].includes((error as { code: number }).code)) throw error;
      const app = session.maker.app;
      if (app !== null && app.pid === session.pid && isAtWork(app)) lost.push(session);
      await session.client.close();
      session = null;
      throw error;
    }
  };
  return {
    flags: ["--key", "header:Mcp-Session-Id"],
    command: `env MCP_PORT=$PORT '${process.execPath}' '${example}' >/dev/null`,
    needs: [],
    id: () => session?.id ?? "none",
    change: (server) => (turn = turn.catch(() => {}).then(() => greet(server))) as Promise<void>,
    judge: () =>
      assert.deepEqual(
        lost.map(({ id }) => id),
        [],
        "sessions were not found while their app lived",
      ),
    close: () => session?.client.close(),
  };
}

export function grpcInGo(): Workload {
  const counts: number[] = [];
  const clients = new Map<
    RunServer,
    { child: ChildProcessWithoutNullStreams; lines: AsyncIterator<string> }
  >();
  return {
    flags: ["--key", "header:room"],
    command: "./counter",
    needs: ["go"],
    id: () => "a",
    prepare: async ({ directory, servers }) => {
      const cache = join(tmpdir(), `holdfast-go-cache-${process.getuid?.()}`);
      const env = {
        ...process.env,
        GO111MODULE: "off",
        GOPATH: "/usr/share/gocode",
        GOCACHE: cache,
        CGO_ENABLED: "0",
      };
      await run("go", ["build", "-o", "counter", pathInCheckout("test/cli/run/counter.go")], {
        cwd: directory,
        env,
      });
      for (const server of servers) {
        const child = spawn(join(directory, "counter"), [`127.0.0.1:${server.port}`]);
        clients.set(server, { child, lines: createInterface(child.stdout)[Symbol.asyncIterator]() });
      }
    },
    change: async (server) => {
      const { child, lines } = clients.get(server) ?? assert.fail();
      child.stdin.write("\n");
      const line = String((await lines.next()).value);
      assert.match(line, /^\d+$/);
      counts.push(Number(line));
    },
    judge: ({ directory }) => judgeCounts(counts, join(directory, "a")),
    close: () => clients.forEach(({ child }) => child.kill()),
  };
}
