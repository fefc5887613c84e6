import assert from "node:assert/strict";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { askAny } from "../../src/admin/ask.js";
import { demoPassword, USERS_FILE } from "../../src/cli/demo-user.js";
import { localConfig } from "../../src/cli/local-cluster.js";
import { consoleOnLoopback, type LoopbackConsole } from "../../src/cli/commands/console.js";
import { makeContext } from "../../src/cli/context.js";
import { v1 } from "../../src/wire/index.js";
import {
  AGES,
  append,
  begin,
  bodyOf,
  CHANGES,
  makeFile,
  OLD,
  overwrite,
  SIZE,
} from "../protocols/webdav/changing-file.js";
import { freePorts, TestCluster, until } from "./cluster.js";

const WITHIN_MS = 60_000;

describe("a download from the console", function () {
  this.timeout(240_000);
  let cluster: TestCluster;
  let command: LoopbackConsole;
  let login: Record<string, string>;
  let path: string;
  const consoles = new Map<string, string>();

  before(async () => {
    cluster = await TestCluster.create();
    const password = await demoPassword(cluster.folder);
    for (const node of cluster.nodes) {
      const own = { ...node, console: `127.0.0.1:${(await freePorts(1))[0]}` };
      const users = join(cluster.folder, USERS_FILE);
      writeFileSync(node.config, localConfig(own, cluster.nodes, cluster.share, {}, users, "demo"));
      consoles.set(node.name, `http://${own.console}`);
    }
    cluster.startAll();
    await cluster.untilReady();
    command = await consoleOnLoopback(makeContext({ endpoints: cluster.endpoints }, {}), 0);
    const cookie = `holdfast-console=${new URL(command.address).searchParams.get("key")}`;
    login = { cookie, authorization: `Basic ${btoa(`demo:${password}`)}` };
    path = join(cluster.share, "file");
  });
  after(async () => {
    await command?.close();
    await cluster?.destroy();
  });

  const get = (more = {}, name = "file", at = command.address) =>
    begin(new URL(`/file?path=demo:/${name}`, at), { ...login, ...more });

  for (const age of AGES)
    it(`fails when the file is written meanwhile (${age})`, async () => {
      for (const change of CHANGES) {
        makeFile(path, age);
        const response = await get();
        change(path);
        await assert.rejects(bodyOf(response));
      }
    });

  it("is whole when the file only grows", async () => {
    makeFile(path, "fresh");
    const response = await get();
    append(path);
    assert.ok((await bodyOf(response)).equals(readFileSync(path)));
  });

  it("is resumed only while the file is the same", async () => {
    writeFileSync(path, "0123456789");
    const etag = (await get()).resume().headers.etag;
    const told = async (headers: object) => {
      const response = await get(headers);
      return [response.statusCode, response.headers["content-range"] ?? null, String(await bodyOf(response))];
    };
    assert.deepEqual(await told({ range: "bytes=7-", "if-range": etag }), [206, "bytes 7-9/10", "789"]);
    assert.deepEqual(await told({ range: "bytes=2-3" }), [206, "bytes 2-3/10", "23"]);
    assert.deepEqual(await told({ range: "bytes=10-" }), [416, "bytes */10", ""]);
    overwrite(path, 12);
    assert.deepEqual(await told({ range: "bytes=7-", "if-range": etag }), [200, null, "newnewnewnew"]);
    assert.deepEqual(await told({ range: "bytes=7-", "if-match": etag }), [412, null, ""]);
    writeFileSync(path, "");
    assert.deepEqual(await told({}), [200, null, ""]);
  });

  it("goes on when the node of its session dies, and is resumed at another when that served it", async () => {
    for (const age of AGES) makeFile(join(cluster.share, age), age);
    const running = await Promise.all(AGES.map((age) => get({}, age)));
    const asked = { endpoints: cluster.endpoints.split(","), timeoutMs: WITHIN_MS };
    const dying = await until("the console's session is known", WITHIN_MS, async () => {
      const { sessions } = await askAny(asked, "ListSessions", {});
      return sessions.find(({ clientName }) => clientName === "console")?.owner;
    });
    const broken = await get({}, "old", consoles.get(dying));
    // Any other kind would close the file to everybody while its dead console is waited for.
    const { handles } = await until("handles are listed", WITHIN_MS, () => askAny(asked, "ListHandles", {}));
    assert.ok(handles.every(({ kind }) => kind === v1.HandleKind.PLAIN));
    await cluster.kill(dying);
    for (const response of running) assert.ok((await bodyOf(response)).equals(OLD));
    await assert.rejects(bodyOf(broken));
    const resume = { range: `bytes=${SIZE / 2}-`, "if-range": broken.headers.etag };
    const rest = await get(resume, "old", consoles.get(dying === "n1" ? "n2" : "n1"));
    assert.equal(rest.statusCode, 206);
    assert.ok((await bodyOf(rest)).equals(OLD.subarray(SIZE / 2)));
  });
});
