import assert from "node:assert/strict";
import { once } from "node:events";
import { existsSync, renameSync, statSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { text } from "node:stream/consumers";
import { Metadata } from "@grpc/grpc-js";
import { CONSOLE_ROUTES } from "../../src/access/table.js";
import { GOOD_FOR_MS, passFor, SESSION_PASS } from "../../src/node/console-pass.js";
import { ON_BEHALF_OF } from "../../src/protocols/grpc/forward.js";
import { SMB2_SET_INFO } from "../../src/protocols/smb/wire/header.js";
import { byPassword } from "../../src/auth/users/logins.js";
import { hashPassword } from "../../src/auth/users/passwords.js";
import { fixed, PASSWORD } from "../../src/testing/smb/talker.js";
import { access } from "../../src/wire/access.js";
import { v1 } from "../../src/wire/index.js";
import {
  closeRequest,
  MAY_DELETE,
  must,
  renameRequest,
  send,
  writeRequest,
} from "../protocols/smb/requests.js";
import { until } from "../until.js";
import { GuardedNode, TOKEN, WITHIN_MS } from "./guarded-node.js";

const CHROMIUM = process.env["CHROMIUM"] ?? "/usr/bin/chromium";

describe("a node without TLS", function () {
  this.timeout(120_000);
  let at: GuardedNode;
  before(() => {
    at = new GuardedNode(false);
    return at.start();
  });
  after(() => at.stop());

  const ask = async (name: string, route: string, body = "", headers: Record<string, string> = {}) => {
    const response = await at.console(name, route, body, headers);
    return { status: response.statusCode, body: await text(response) };
  };

  describe("writes to its audit log", () => {
    /** The lines that `work` adds. The log is in order, so a rejected login marks their end. */
    async function linesOf(work: () => Promise<void>, protocol: string): Promise<string[]> {
      const mark = async () => {
        const before = at.audited().length;
        await ask("", "GET /live?pass=");
        return until(
          "the mark is written",
          WITHIN_MS,
          () =>
            at.audited().findIndex(({ error }, i) => i >= before && error?.includes("access token has")) + 1,
        );
      };
      const from = await mark();
      await work();
      const to = await mark();
      const lines = at
        .audited()
        .slice(from, to - 1)
        .filter((line) => line.protocol === protocol);
      for (const { address, time, node } of lines) {
        assert.match(address, /^(127\.0\.0\.1|\[?::1)/);
        assert.deepEqual([node, Number.isNaN(Date.parse(time))], ["n1", false]);
      }
      return lines.map(({ user, action, share, path, to, details, result }) =>
        [user, action, share && `${share}:${path ?? ""}`, to, details && JSON.stringify(details), result]
          .filter(Boolean)
          .join(" "),
      );
    }

    it("what gRPC clients and operators do, and the first write of a handle alone", async () => {
      const lines = await linesOf(async () => {
        const session = await at.session("stranger");
        const asked = {
          share: "open",
          path: "g",
          desiredAccess: access.all,
          disposition: v1.Disposition.OPEN_IF,
        };
        const handle = (await session.must({ open: asked })).open?.handle ?? null;
        for (const offset of [0, 1])
          await session.must({ write: { handle, offset, data: new Uint8Array(1) } });
        await session.must({ read: { handle, length: 1 } });
        await session.must({ setInfo: { handle, endOfFile: 0 } });
        await session.must({ rename: { handle, targetPath: "h\n" } });
        await session.must({ close: { handle } });
        await session.must({ fetch: { share: "open", path: "h\n" } });
        await session.must({ remove: { share: "open", path: "h\n" } });
        await session.call({ remove: { share: "open", path: "not there" } });
        await session.call({ stat: { share: "plans", path: "g" } });
        await at.rpc("operator", "Admin/ScheduleNode", { node: "n1", cordoned: true, reason: "why" });
        await at.rpc("operator", "Admin/ScheduleNode", { node: "n1" });
        await at.rpc("operator", "Admin/ChangeUser", { name: "x", action: "passwd", passwordHash: "secret" });
        await at.rpc("operator", "Admin/ChangeShare", { name: "x", action: "set", settings: "{}" });
        await at.rpc("operator", "Admin/ListNodes");
        await at.rpc("operator", "Admin/Transfer");
        await at.rpc("operator", "Admin/SaveSnapshot");
        await at.rpc("operator", "Coordinator/Execute", { removeNode: { node: "n1" } });
      }, "grpc");
      assert.deepEqual(
        lines.map((line) => line.replace("anonymous ", "")),
        [
          "create open:/g ok",
          "write open:/g ok",
          "truncate open:/g ok",
          "rename open:/g open:/h\n ok",
          "open-read open:/h\n ok",
          "delete open:/h\n ok",
          "stat plans:/g refused",
          'ScheduleNode {"node":"n1","cordoned":"true","reason":"why"} ok',
          'ScheduleNode {"node":"n1"} ok',
          'ChangeUser {"action":"passwd","name":"x"} failed',
          'ChangeShare {"action":"set","name":"x","settings":"{}"} failed',
          "SaveSnapshot {} ok",
          "removeNode refused",
        ],
      );
    });

    it("what SMB clients do", async () => {
      const lines = await linesOf(async () => {
        const [writer, reader, stranger] = [
          await at.smb("writer"),
          await at.smb("reader"),
          await at.smb("stranger"),
        ];
        for (const client of [writer, reader, stranger]) await client.connectTree("plans");
        const { file } = await writer.create("s", { access: MAY_DELETE });
        await must(writer, writeRequest(file, "text"));
        await must(writer, renameRequest(file, "t"));
        await reader.create("t");
        const read = await reader.create("T", { access: 1, disposition: 1 });
        await send(reader, writeRequest(read.file, "text"));
        await must(reader, closeRequest(read.file));
        const marking = fixed(33, { u8_2: 1, u8_3: 13, u32_4: 1, u16_8: 96, b_16: file });
        await writer.must(SMB2_SET_INFO, Buffer.concat([marking, Buffer.of(1)]));
        await must(writer, closeRequest(file));
        await (await at.smb(null)).logon("nobody");
      }, "smb");
      assert.deepEqual(lines, [
        "user:stranger tree-connect plans: refused",
        "user:writer create plans:/s ok",
        "user:writer write plans:/s ok",
        "user:writer rename plans:/s plans:/t ok",
        "user:reader open-write plans:/t refused",
        "user:reader open-read plans:/t ok",
        "user:reader write plans: refused",
        "user:writer delete plans:/t ok",
        "nobody login refused",
      ]);
    });

    it("what WebDAV clients do", async () => {
      const lines = await linesOf(async () => {
        await at.dav("writer", "PUT", "/plans/w", {}, "text");
        await at.dav("writer", "MOVE", "/plans/w", { destination: "/plans/x" });
        await at.dav("reader", "GET", "/plans/x");
        await at.dav("reader", "PROPFIND", "/plans/x");
        await at.dav("reader", "DELETE", "/plans/x");
        await at.dav("stranger", "PROPFIND", "/plans/x");
        await at.dav("writer", "DELETE", "/plans/x");
        await at.dav("writer:wrong", "GET", "/plans/x");
      }, "webdav");
      // A line is written when the node is done with the request, which may be after the next has ended.
      assert.deepEqual(lines.sort(), [
        "user:reader delete plans:/x refused",
        "user:reader open-read plans:/x ok",
        "user:stranger propfind plans:/x refused",
        "user:writer delete plans:/x ok",
        "user:writer rename plans:/w plans:/x ok",
        "user:writer write plans:/w ok",
        "writer login refused",
      ]);
    });

    it("what is done at the console", async () => {
      const lines = await linesOf(async () => {
        await ask("chief", "PUT /file?path=plans:/c", "text");
        await ask("operator", "GET /file?path=plans:/c");
        await ask("chief", "POST /rename?path=plans:/c&to=plans:/d");
        await ask("chief", "DELETE /file?path=plans:/d");
        await ask("chief", "POST /change", JSON.stringify({ kind: "take-back", target: "n1" }));
        await ask("writer", "GET /");
      }, "console");
      assert.deepEqual(lines, [
        "user:chief write plans:/c ok",
        "user:operator open-read plans:/c refused",
        "user:chief rename plans:/c plans:/d ok",
        "user:chief delete plans:/d ok",
        'user:chief change {"kind":"take-back","target":"n1","reason":""} failed',
        "writer login refused",
      ]);
    });

    it("in a new file after a rotation, which others may not read", async () => {
      renameSync(at.auditFile, `${at.auditFile}.1`);
      at.node.reload();
      await at.dav("writer", "MKCOL", "/plans/rotated");
      await until("it is written", WITHIN_MS, () => at.audited().some(({ path }) => path === "/rotated"));
      assert.equal(statSync(at.auditFile).mode & 0o007, 0);
      assert.match(await at.metrics(), /^holdfast_audit_lines_dropped_total(\{.*\})? 0$/m);
    });
  });

  describe("has a console", () => {
    const passOf = async (name: string, route: string) =>
      (JSON.parse((await ask(name, route)).body) as { pass: string }).pass;
    const untilOf = (pass: string) => Number(Buffer.from(pass.split(".")[1] ?? "", "base64url"));
    const chiefs = async (leftMs: number) => {
      const user = { name: "chief", principal: "user:chief", ntHash: null, password: null, tokens: [] };
      return passFor(
        byPassword(user, await hashPassword(PASSWORD, Buffer.alloc(16))),
        "page",
        Date.now() + leftMs,
      );
    };
    before(() => {
      for (const name of ["a", "b"]) writeFileSync(join(at.folder, "plans", name), name);
    });

    it("that works as the person who signed in, whom no other caller can claim to be", async () => {
      assert.deepEqual(await ask("chief", "GET /file?path=plans:/a"), { status: 200, body: "a" });
      assert.match(
        (await ask("operator", "GET /file?path=plans:/a")).body,
        /user:operator may not use share plans/,
      );
      const claim = new Metadata();
      claim.set(ON_BEHALF_OF, Buffer.from("user:chief"));
      claim.set(SESSION_PASS, await passOf("chief", "GET /pass"));
      assert.deepEqual((await at.session("stranger", claim)).info.shares, ["open"]);
    });

    it("that takes no WebDAV token", async () => {
      const bearer = { authorization: `Bearer ${TOKEN}` };
      assert.equal((await at.dav(`chief:${TOKEN}`, "GET", "/plans/a")).statusCode, 200);
      assert.equal((await ask(`chief:${TOKEN}`, "GET /pass")).status, 401);
      assert.equal((await ask("", "GET /pass", "", bearer)).status, 401);
    });

    it("at which a pass gets no new one, and a download's is for its file alone", async () => {
      const page = await chiefs(GOOD_FOR_MS / 2);
      const download = await passOf("", `GET /download-pass?path=plans:/a&pass=${page}`);
      assert.equal(untilOf(download), untilOf(page));
      const admitted = async (pass: string, path: string) => {
        const routes: string[] = [];
        for (const route of Object.keys(CONSOLE_ROUTES)) {
          const response = await at.console("", `${route}?path=${path}&pass=${pass}`);
          if (response.statusCode !== 403) routes.push(route);
          response.destroy();
        }
        return routes;
      };
      assert.deepEqual(await admitted(download, "plans:/a"), ["GET /file"]);
      assert.deepEqual(await admitted(download, "plans:/b"), []);
      assert.ok(existsSync(join(at.folder, "plans", "a")));
      const others = Object.keys(CONSOLE_ROUTES).filter(
        (route) =>
          !/^(GET \/(pass|file|)|POST \/(user|share|owned-directory|permissions|restore))$/.test(route),
      );
      assert.deepEqual(await admitted(page, "plans:/b"), others);
    });

    it("whose page downloads from another node with a pass for the file", async function () {
      const playwright = await import("playwright-core").catch(() => null);
      if (playwright === null || !existsSync(CHROMIUM)) {
        process.stdout.write(`\nSKIPPED: a download with a pass: there is no ${CHROMIUM}\n`);
        return this.skip();
      }
      const args = ["--disable-gpu", "--disable-background-networking", "--disable-component-update"];
      const browser = await playwright.chromium.launch({ executablePath: CHROMIUM, args });
      try {
        // The node calls itself localhost: to a page from 127.0.0.1 that is another node.
        const own = at.consoleOrigin;
        const page = await browser.newPage({
          httpCredentials: { username: "chief", password: PASSWORD, origin: own },
        });
        page.setDefaultTimeout(WITHIN_MS);
        const hasPass = page.waitForResponse(`${own}/pass`);
        await page.goto(`${own}/`);
        await (await hasPass).finished();
        await page.getByText("n1").first().waitFor();
        await page.route(`${own}/**`, (route) => route.abort());
        // A page that becomes visible connects again.
        await page.evaluate(
          'document.dispatchEvent(new Event("visibilitychange")); location.hash = "files/plans%3A%2F"',
        );
        await page.getByText("Live from n1").waitFor();
        const [download] = await Promise.all([
          page.waitForEvent("download"),
          page.getByRole("link", { name: "a", exact: true }).click(),
        ]);
        assert.equal(await text(await download.createReadStream()), "a");
        const { hostname, searchParams } = new URL(download.url());
        assert.equal(hostname, "localhost");
        assert.equal((await ask("", `GET /folder?pass=${searchParams.get("pass")}`)).status, 403);
      } finally {
        await browser.close();
      }
    });

    it("whose live picture ends with the pass, and with the password", async () => {
      const live = async (name: string, query: string) => {
        const response = (await at.console(name, `GET /live${query}`)).resume();
        assert.equal(response.statusCode, 200);
        return { response, ended: once(response.socket, "close").catch(() => {}) };
      };
      const [byWord, other] = [await live("chief", ""), await live("operator", "")];
      // A loaded machine may take longer than so short a pass is good.
      await (await until("it is admitted", WITHIN_MS, async () => live("", `?pass=${await chiefs(500)}`)))
        .ended;
      assert.equal(byWord.response.destroyed, false);
      await at.writeUsers("another word");
      at.node.reload();
      await byWord.ended;
      assert.equal(other.response.destroyed, false);
      at.configure({ operators: ["chief"] });
      at.node.reload();
      await other.ended;
    });
  });
});
