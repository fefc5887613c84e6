import assert from "node:assert/strict";
import { once } from "node:events";
import { existsSync, readFileSync } from "node:fs";
import { connect as connectHttp2, type IncomingHttpHeaders } from "node:http2";
import { connect, createServer } from "node:net";
import { join } from "node:path";
import { text } from "node:stream/consumers";
import { WebSocket } from "ws";
import { BODY_BYTES_MAX } from "../../../src/cli/run/app-call.js";
import { STATE_BYTES_MAX } from "../../../src/cli/run/key-state.js";
import { STORED_BODY_BYTES_MAX } from "../../../src/cli/run/stored-responses.js";
import { freePorts, TestCluster } from "../../integration/cluster.js";
import { itInSoak } from "../../soak.js";
import { until } from "../../until.js";
import { isStopped, RunGroup, type RunServer, WITHIN_MS, WITNESS } from "./group.js";

const KEY = ["--key", "path:/rooms/{id}"];
const ALL = [...KEY, "--release", "POST /release/{id}", "--state", "--idempotent"];

interface Echo {
  readonly server: string;
  readonly pid: number;
  readonly headers: string[];
  readonly trailers: string[];
  readonly body: string;
  readonly count: number;
}

async function ask({ url }: RunServer, path: string, init: RequestInit = {}) {
  const response = await fetch(url + path, init);
  const body = await response.text();
  const echo = (body.startsWith("{") ? JSON.parse(body) : {}) as Echo;
  return { status: response.status, header: (name: string) => response.headers.get(name), body, echo };
}

const post = (server: RunServer, path: string, id?: string, body: string | Buffer = "") =>
  ask(server, path, { method: "POST", body, headers: id === undefined ? {} : { "idempotency-key": id } });

/** The headers that the app has got from the command. */
const oursIn = ({ headers }: Echo) =>
  headers.flatMap((name, i) =>
    i % 2 === 0 && /^(holdfast|x-forwarded)/i.test(name) ? `${name}: ${headers[i + 1]}` : [],
  );

async function raw({ port }: RunServer, request: string): Promise<Echo> {
  const socket = connect(port, "127.0.0.1");
  socket.write(request);
  let got = "";
  for await (const chunk of socket) if (/\{.*\}/.test((got += String(chunk)))) break;
  return JSON.parse(/\{.*\}/.exec(got)?.[0] ?? assert.fail(got)) as Echo;
}

describe("holdfast run", function () {
  this.timeout(3 * WITHIN_MS);
  let cluster: TestCluster;
  const groups: RunGroup[] = [];

  async function groupOf(
    name: string,
    flags: readonly string[],
    command = WITNESS,
    size = 2,
  ): Promise<RunGroup> {
    groups.push(await RunGroup.create({ endpoints: cluster.endpoints, name, flags, command }, size));
    return groups.at(-1) as RunGroup;
  }
  const closeGroups = () => Promise.all(groups.splice(0).map((group) => group.close()));
  async function transfer(key: string, to: RunServer): Promise<void> {
    const { code, stderr } = await cluster.cli("transfer", "--key", key, "--to", to.name);
    assert.equal(code, 0, stderr);
  }

  before(async () => (cluster = await TestCluster.start(1)));
  after(() => cluster?.destroy());

  describe("with all flags", () => {
    let group: RunGroup;
    let [a, b] = [] as unknown as [RunServer, RunServer];
    let metrics = "";
    const runs = (log: string) =>
      existsSync(join(group.directory, log))
        ? readFileSync(join(group.directory, log), "utf8").split("\n").length - 1
        : 0;
    /** Idle keys are balanced, so a test that names the owner keeps a stream open. */
    async function pin(server: RunServer, id: string) {
      const { body } = await fetch(`${server.url}/rooms/${id}/events`);
      const reader = (body as ReadableStream<Uint8Array>).getReader();
      const first = Buffer.from((await reader.read()).value ?? []).toString();
      return { first, closed: reader.closed.catch(() => {}), reader };
    }

    before(async () => {
      group = await groupOf("all", ALL);
      [a, b] = group.pair;
      metrics = `127.0.0.1:${(await freePorts(1))[0]}`;
      await Promise.all([a.start(["--metrics", metrics]), b.start()]);
    });
    after(closeGroups);

    it("gives the app the key, the epoch and the client's address, which no client can forge", async () => {
      const forged =
        "Holdfast-Key: x\r\nholdfast_epoch: 9\r\nHOLDFAST-STATE: 5\r\nHoldfast-Client: x\r\nX-Forwarded-For: 10.0.0.9\r\n";
      const head = `POST /rooms/f%C3%BC HTTP/1.1\r\nHost: a\r\n${forged}Transfer-Encoding: chunked\r\n`;
      const upgrade = "Connection: Upgrade, HTTP2-Settings\r\nUpgrade: h2c\r\nHTTP2-Settings: \r\n";
      for (const server of [a, b])
        for (const more of ["", upgrade]) {
          const echo = await raw(server, `${head}${more}\r\n2\r\nhi\r\n0\r\nHoldfast-Epoch: 9\r\n\r\n`);
          assert.match(
            oursIn(echo).join("|"),
            /^Holdfast-Key: f%C3%BC\|Holdfast-Epoch: \d+\|Holdfast-Client: 127.0.0.1\|X-Forwarded-For: 10.0.0.9, 127.0.0.1$/,
          );
          assert.deepEqual([echo.body, echo.trailers, echo.headers.includes("Upgrade")], ["hi", [], false]);
        }
      const { echo } = await ask(b, "/", { headers: { "holdfast-key": "x" } });
      assert.deepEqual(
        [echo.server, oursIn(echo)],
        [b.name, ["Holdfast-Client: 127.0.0.1", "X-Forwarded-For: 127.0.0.1"]],
      );
    });

    it("rejects the release call, and a path with two keys", async () => {
      for (const path of ["/release/a", "/Release//a/", "/release%2Fa"])
        assert.equal((await post(a, path)).status, 403);
      assert.equal((await ask(a, "/rooms/a%2Fb")).status, 400);
    });

    it("brings streams and WebSockets to the owner, and ends them at a transfer, which restarts nothing", async () => {
      const own = await pin(a, "live");
      const { pid } = (await post(a, "/rooms/live/add")).echo;
      const socket = new WebSocket(`ws://127.0.0.1:${b.port}/rooms/live`).on("error", () => {});
      await once(socket, "open");
      socket.send("who");
      assert.equal(String((await once(socket, "message"))[0]), `${a.name} live`);
      const forwarded = await pin(b, "live");
      assert.equal(forwarded.first, `data: ${a.name}\n\n`);
      await Promise.all([transfer("all/live", b), once(socket, "close"), own.closed, forwarded.closed]);
      assert.equal(a.app?.pid, pid);
    });

    it("restarts the app if the release call fails", async () => {
      await pin(a, "stubborn");
      const { pid } = (await post(a, "/rooms/stubborn/add")).echo;
      await transfer("all/stubborn", b);
      await a.says(/restarting sh, which has key all\/stubborn: POST \/release\/stubborn has got 500/);
      assert.notEqual((await ask(a, "/")).echo.pid, pid);
    });

    it("leaves a key that the app makes up with it, and stores its first state", async () => {
      for (const id of [undefined, "make"]) {
        const made = await post(a, "/rooms?create&state=3", id);
        assert.deepEqual([made.status, made.header("holdfast-state")], [201, null]);
        const path = made.header("location") ?? "";
        assert.ok(await group.ownerOf(path.slice("/rooms/".length)));
        assert.ok(oursIn((await ask(b, path)).echo).includes("Holdfast-State: xxx"));
        if (id) assert.equal((await post(b, "/rooms?create&state=3", id)).header("location"), path);
      }
    });

    it("lets a key's changing requests take turns, and keeps the state within its limit", async () => {
      const all = await Promise.all(
        Array.from({ length: 30 }, (_, i) =>
          post(i % 2 ? a : b, "/rooms/s/next", i % 3 ? undefined : `s${i}`),
        ),
      );
      assert.deepEqual(
        all.map(({ echo }) => echo.count).sort((x, y) => x - y),
        all.map((_, i) => i + 1),
      );
      assert.ok(all.every(({ header }) => header("holdfast-state") === null));
      const stateAfter = async (length: number) => [
        (await post(a, `/rooms/limit?state=${length}`)).status,
        oursIn((await ask(b, "/rooms/limit")).echo)
          .find((line) => line.includes("State"))
          ?.split(" ")[1]?.length,
      ];
      assert.deepEqual(await stateAfter(STATE_BYTES_MAX), [200, STATE_BYTES_MAX]);
      assert.deepEqual(await stateAfter(STATE_BYTES_MAX + 1), [503, STATE_BYTES_MAX]);
      assert.deepEqual(await stateAfter(0), [200, undefined]);
    });

    it("runs a request with an Idempotency-Key once, and stores responses up to a limit", async () => {
      const all = await Promise.all(
        [a, b, a, b].map((server) => post(server, "/rooms/i/next?log=once", "k", "x")),
      );
      assert.deepEqual([new Set(all.map(({ body }) => body)).size, runs("once")], [1, 1]);
      assert.equal(all.filter(({ header }) => header("holdfast-outcome") === "replayed").length, 3);
      assert.equal((await post(a, "/rooms/i/next?log=once", "k", "y")).status, 422);
      const headers = { "idempotency-key": "k", authorization: "Bearer other" };
      assert.equal(
        (await ask(a, "/rooms/i/next?log=once", { method: "POST", body: "x", headers })).status,
        422,
      );
      const bare = (await post(a, "/rooms/i?pad=00000", "p0")).body.length;
      for (const [id, over, outcome] of [
        ["p1", 0, "replayed"],
        ["p2", 1, "done"],
      ] as const) {
        const path = `/rooms/i?pad=${STORED_BODY_BYTES_MAX + over - bare}`;
        assert.equal((await post(a, path, id)).body.length, STORED_BODY_BYTES_MAX + over);
        assert.equal((await post(b, path, id)).header("holdfast-outcome"), outcome);
      }
      assert.equal((await post(a, "/rooms/i", "large", Buffer.alloc(BODY_BYTES_MAX + 1))).status, 413);
    });

    it("shows in the status, and has metrics", async () => {
      assert.match((await cluster.cli("status")).stderr, /^app all: \d+ keys at all-1, all-2$/m);
      // All earlier keys may have gone to the server that has the metrics.
      const { reader } = await pin(b, "counted");
      await ask(a, "/rooms/counted");
      await reader.cancel();
      const page = await (await fetch(`http://${metrics}/metrics`)).text();
      for (const line of [
        /^holdfast_run_app_up 1$/m,
        /^holdfast_run_app_starts_total 2$/m,
        /^holdfast_run_forwarded_total [1-9]/m,
      ])
        assert.match(page, line);
      assert.equal((await fetch(`http://${metrics}/readyz`)).status, 200);
    });

    it("rejects a server with other flags", async () => {
      const other = await groupOf("all", KEY, WITNESS, 3);
      const third = other.servers[2] as RunServer;
      third.spawn();
      assert.equal(await third.ended(), 5);
      await third.says(
        /^holdfast: \w+: server all-\d of group all runs with --key .*, with --state, with --idempotent, and this one .*\n$/,
      );
    });

    it("never repeats an attempt without an outcome, and passes the app's exit code on", async () => {
      await pin(a, "doubt");
      assert.equal((await post(b, "/rooms/doubt/next")).echo.count, 1);
      assert.equal((await post(b, "/rooms/doubt?log=doubt&die", "d")).status, 503);
      await a.says(/has ended with exit code 3/);
      await until(
        "the command has ended with its app",
        WITHIN_MS,
        () => !a.isRunning || assert.fail(a.output),
      );
      assert.equal(await a.ended(), 3);
      const repeat = await post(b, "/rooms/doubt?log=doubt&die", "d");
      assert.deepEqual(
        [repeat.status, repeat.header("holdfast-outcome"), runs("doubt")],
        [409, "unknown", 1],
      );
      assert.equal((await post(b, "/rooms/doubt/next")).echo.count, 2);
    });
  });

  describe("with other apps", () => {
    afterEach(closeGroups);

    it("keeps state and responses over HTTP/2, and releases a key by it", async () => {
      const group = await groupOf("two", ALL, `${WITNESS} http2`);
      await group.start();
      const call = async ({ url }: RunServer, more: object = {}) => {
        const session = connectHttp2(url);
        const stream = session.request({
          ":method": "POST",
          ":path": "/rooms/a/next",
          "holdfast-state": "70",
          ...more,
        });
        const headers: IncomingHttpHeaders = {};
        for (const event of ["response", "trailers"])
          stream.on(event, (got: object) => Object.assign(headers, got));
        const { count } = JSON.parse(await text(stream.end("x")).finally(() => session.close())) as Echo;
        assert.deepEqual([headers["grpc-status"], headers["holdfast-state"]], ["0", undefined]);
        return count;
      };
      const [a, b] = group.pair;
      const once = { "idempotency-key": "k" };
      assert.deepEqual(
        [await call(a), await call(b), await call(b, once), await call(a, once)],
        [1, 2, 3, 3],
      );
      const pid = a.app?.pid;
      await transfer("two/a", b);
      assert.deepEqual([await call(a, once), await call(a), a.app?.pid], [3, 4, pid]);
    });

    itInSoak("leaves a key with the app that has made it up, also at a drained server", async () => {
      const group = await groupOf("drained", KEY);
      await group.start();
      const [a, b] = group.pair;
      const drained = await cluster.cli("drain", a.name);
      assert.equal(drained.code, 0, drained.stderr);
      const made = await post(a, "/rooms?create");
      assert.equal((await ask(b, made.header("location") ?? "")).echo.pid, made.echo.pid);
    });

    itInSoak(
      "restarts an app that is still at a request when its key moves, or whose key was removed",
      async () => {
        const group = await groupOf("late", [...KEY, "--release", "POST /release/{id}", "--grace", "1s"]);
        await group.start();
        const [a, b] = group.pair;
        const late = post(a, "/rooms/a?log=late&never").catch(() => null);
        await until("the app has the request", WITHIN_MS, () => existsSync(join(group.directory, "late")));
        await transfer("late/a", b);
        await Promise.all([
          late,
          a.says(/restarting sh, which has key late\/a: a request has not ended in time/),
        ]);
        await post(b, "/rooms/stubborn/add");
        const removed = await cluster.cli(
          "keys",
          "remove",
          "late/stubborn",
          "--now",
          "--yes",
          "--reason=test",
        );
        assert.equal(removed.code, 0, removed.stderr);
        await b.says(/restarting sh, which has key late\/stubborn/);
      },
    );

    itInSoak("kills an app that has been frozen for a minute, also if the guard is stopped", async () => {
      const [server] = (await groupOf("frozen", KEY, WITNESS, 1)).pair;
      await server.start();
      const app = server.app ?? assert.fail();
      const guard = await server.guard();
      process.kill(guard.pid, "SIGSTOP");
      cluster.signal("n1", "SIGSTOP");
      try {
        await until("the app is frozen", WITHIN_MS, () => isStopped(app));
        assert.equal(await server.ended(), 4);
      } finally {
        cluster.signal("n1", "SIGCONT");
        process.kill(guard.pid, "SIGCONT");
      }
      await server.says(/has not come back within 1 min 0 s, so sh was killed/);
    });
  });

  describe("that cannot serve", () => {
    async function fails(code: number, output: RegExp, ...words: string[]): Promise<void> {
      const [port] = await freePorts(1);
      const listen = words.includes("--listen") ? [] : ["--listen", `127.0.0.1:${port}`];
      const {
        stdout,
        stderr,
        code: ended,
      } = await cluster.cli("run", "--group", `g${port}`, ...listen, ...words);
      assert.match(stdout + stderr, output);
      assert.equal(ended, code, stderr);
    }

    it("says in one line that a port is in use", async () => {
      const [port] = await freePorts(1);
      const busy = createServer().listen(port, "127.0.0.1");
      try {
        await fails(
          5,
          /^holdfast: \w+: --listen: port \d+ of 127.0.0.1 is in use. Next: .*\n$/,
          "--listen",
          `127.0.0.1:${port}`,
          "--",
          "true",
        );
        await fails(
          5,
          /^holdfast: \w+: --port: port \d+ of 127.0.0.1 is in use. Next: .*\n$/,
          ...KEY,
          "--port",
          String(port),
          "--",
          "true",
        );
      } finally {
        busy.close();
      }
    });

    it("says in one line that the app ends at once, is not there, or never listens", async () => {
      const early =
        /^out\n(.* takes requests .*\n)err\nholdfast: sh has ended with exit code 7 before it listened at .*\n$/;
      await fails(7, early, "--", "sh", "-c", "echo out; echo err >&2; exit 7");
      await fails(127, /^holdfast: \/nonexistent cannot be run: .*\n$/, ...KEY, "--", "/nonexistent");
      await fails(
        124,
        /^holdfast: \w+: sleep has not listened at .* and was killed. Next: .*\n$/,
        ...KEY,
        "--start-timeout",
        "200ms",
        "--",
        "sleep",
        "100",
      );
    });
  });
});
