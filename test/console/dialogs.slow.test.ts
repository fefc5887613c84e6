import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { existsSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { Browser, Route } from "playwright-core";
import { formatHash, hashPassword } from "../../src/auth/users/passwords.js";
import { connect, connectKeys, type Session } from "../../src/client/index.js";
import type { AuditEntry } from "../../src/runtime/audit.js";
import { PASSWORD } from "../../src/testing/smb/talker.js";
import type { v1 } from "../../src/wire/index.js";
import { WITHIN_MS } from "../access/guarded-node.js";
import { OneNode } from "../node/shares/one-node.js";
import { until } from "../until.js";
import { launch, Tab } from "./browser.js";

describe("the console acts only on what it has shown", function () {
  this.timeout(120_000);
  let node: OneNode;
  let browser: Browser | null;
  let tab: Tab;
  let origin: string;
  const sessions: Session[] = [];
  const file = (path: string) => join(node.directory, "storage/demo", path);
  const content = (path: string) => readFileSync(file(path), "utf8");
  const nodes = () => [`localhost:${node.ports.grpc}`];
  const audited = () =>
    readFileSync(join(node.directory, "audit"), "utf8")
      .trimEnd()
      .split("\n")
      .map((line) => JSON.parse(line) as AuditEntry);
  async function client(clientName: string): Promise<Session> {
    sessions.push(await connect({ nodes: nodes(), clientName, deadlineMs: WITHIN_MS }));
    return sessions.at(-1) as Session;
  }
  async function addUser(name: string): Promise<void> {
    const passwordHash = formatHash(await hashPassword(PASSWORD, Buffer.alloc(16)));
    await node.rpc("Admin/ChangeUser", { name, action: "passwd", passwordHash });
  }
  async function usersOf(share: string): Promise<unknown> {
    const { shares } = await node.rpc<v1.IListSharesReply>("Admin/ListShares");
    return (JSON.parse(shares?.find(({ name }) => name === share)?.settings ?? "") as { users?: string[] })
      .users;
  }
  const upload = (...names: string[]) =>
    tab.page
      .locator("input[type=file]")
      .setInputFiles(names.map((name) => ({ name, mimeType: "", buffer: Buffer.from("new") })));
  /** Keeps the requests for a path waiting until the returned function is called. */
  async function hold(path: RegExp): Promise<() => Promise<void>> {
    const held: Route[] = [];
    await tab.page.route(path, (route) => void held.push(route));
    return async () => {
      await Promise.all(held.map((route) => route.continue()));
      await tab.page.unroute(path);
    };
  }

  before(async function () {
    browser = await launch("the console's dialogs");
    if (browser === null) return this.skip();
    node = new OneNode();
    node.mkdir("demo/A");
    const others = {
      name: "others",
      path: node.mkdir("others"),
      users: ["user:x"],
      snapshots: node.mkdir("snapshots"),
    };
    await node.start([{ name: "demo", path: file("") }, others], { audit: { file: "audit" } });
    origin = `http://127.0.0.1:${node.ports.console}`;
    tab = await Tab.open(browser, origin);
  });
  afterEach(async () => {
    await tab.page.keyboard.press("Escape");
    await tab.go("cluster");
    await Promise.all(sessions.splice(0).map((session) => session.close()));
    assert.deepEqual(tab.faults, []);
  });
  after(async () => {
    await browser?.close();
    await node?.stop();
  });

  it("replaces the files that it has named, and a double click answers no second question", async () => {
    for (const name of ["one", "two", "three"]) writeFileSync(file(name), "old");
    await tab.go("files/demo%3A%2F");
    await tab.row("three").waitFor();
    // The listing lacks it, so it gets a question of its own.
    writeFileSync(file("late"), "old");
    const release = await hold(/file\?path=demo%3A%2Flate/);
    await upload("one", "two", "three", "late");
    await tab.says("Replace 3 files?");
    const planned = tab.page.waitForResponse(/\/plan/);
    await release();
    await planned;
    await tab.dialog().getByLabel("demo:/two").uncheck();
    await tab.fitsEveryWidth("replace");
    await tab.button("Replace").dblclick();
    await tab.says("Replace demo:/late?");
    // The second click of a slow double click, once the button is armed.
    await tab.button("Replace").click({ trial: true });
    await tab.button("Replace").hover();
    await tab.page.mouse.down({ clickCount: 2 });
    await tab.page.mouse.up({ clickCount: 2 });
    await until("two are replaced", WITHIN_MS, () => content("one") + content("three") === "newnew");
    writeFileSync(file("late"), "newer than the question");
    await tab.press("Replace");
    await tab.says("It has changed since you were asked.");
    assert.deepEqual([content("two"), content("late")], ["old", "newer than the question"]);
  });

  it("takes no click on the rows of the directory before, and deletes only the version that it showed", async () => {
    for (const path of ["gone", "A/gone"]) writeFileSync(file(path), "old");
    await tab.go("files/demo%3A%2FA");
    await tab.row("three").waitFor({ state: "detached" });
    const release = await hold(/\/folder/);
    await tab.page.locator(".crumbs").getByRole("link", { name: "demo" }).click();
    await tab.page.locator("tbody.stale").waitFor();
    await tab.row("gone").getByRole("button", { name: "Delete" }).dispatchEvent("click");
    assert.ok(await tab.dialog().isHidden());
    await release();
    await tab.click("gone", "Delete");
    await tab.says("Delete demo:/gone?");
    writeFileSync(file("gone"), "changed");
    await tab.press("Delete");
    await tab.says("What it would do has changed.");
    assert.equal(content("gone"), "changed");
    await tab.press("Delete");
    await tab.untilClosed();
    assert.deepEqual([existsSync(file("gone")), content("A/gone")], [false, "old"]);
  });

  it("says what an upload onto a directory and a rename with a slash do, and prints emoji whole", async () => {
    for (const name of ["👩‍💻", "a\u200Db"]) writeFileSync(file(name), "");
    await tab.go("files/demo%3A%2F");
    for (const name of ["👩‍💻", "a<200d>b"]) await tab.page.getByRole("link", { name }).waitFor();
    await upload("A");
    await tab.says("demo:/A is a directory");
    await tab.press("Close");
    await tab.click("three", "Rename");
    await tab.dialog().getByLabel("New name").fill("A/x");
    await tab.says("This moves it to another directory, as demo:/A/x.");
    await tab.press("Cancel");
    await tab.go("files/others%3A%2F");
    await tab.page.getByText("may not use share others").waitFor();
    await tab.page.getByRole("button", { name: "Restore…" }).waitFor();
  });

  it("gives a removed user no access back, by an open form or by a new user of her name", async () => {
    for (const name of ["eva", "ben"]) await addUser(name);
    await node.change("add", "plans", { path: node.mkdir("plans"), users: ["user:eva", "user:anna"] });
    await tab.go("shares");
    await tab.click("plans", "Change…");
    const addBen = async () => {
      const users = tab.dialog().getByRole("group", { name: "Users", exact: true });
      await users.getByRole("button", { name: /^Add/ }).click();
      await users.getByRole("combobox").last().selectOption({ label: "ben" });
      await tab.press("Save");
    };
    await tab.says("eva");
    await node.rpc("Admin/ChangeUser", { name: "eva", action: "remove" });
    await addBen();
    await tab.says("The share was changed meanwhile");
    await tab.fitsEveryWidth("changed-meanwhile");
    assert.deepEqual(await usersOf("plans"), ["user:anna"]);
    await addBen();
    await tab.untilClosed();
    await addUser("eva");
    assert.deepEqual(await usersOf("plans"), ["user:anna", "user:ben"]);
  });

  it("asks again before it closes a file that its warning did not name", async () => {
    const session = await client("editor");
    await session.open("demo:/first.txt", { disposition: "create" });
    await tab.go("shares");
    await tab.click(/^demo/, "Change…");
    await tab.dialog().getByLabel("Writers: all or only some").selectOption("only");
    await tab.press("Save");
    await tab.says("first.txt of editor is closed");
    const second = await session.open("demo:/second.txt", { disposition: "create" });
    await tab.press("Save anyway");
    await tab.says("second.txt of editor is closed");
    await second.write(0, Buffer.from("still open"));
  });

  it("passes a lock to no other waiter than the one that it named, and takes no reason of spaces", async () => {
    const held = await (await client("holder")).lock("cron", { timeoutMs: 60_000 });
    const first = await client("first");
    first.lock("cron").catch(() => undefined);
    await tab.go("locks");
    await tab.row(/cron.*first/).waitFor();
    (await client(`second-${"w".repeat(70)}`)).lock("cron").catch(() => undefined);
    await tab.click(/cron.*second/, "Force…");
    await tab.dialog().getByLabel("Reason").fill("  ");
    await tab.press("Transfer it to first");
    await tab.says("this needs a reason");
    await tab.dialog().getByLabel("Reason").fill("it hangs");
    await first.close();
    await tab.row(/cron.*first/).waitFor({ state: "detached" });
    await tab.press("Transfer it to first");
    await tab.says(/^Transfer it to second/);
    await tab.fitsEveryWidth("long-name");
    assert.equal(held.recalled.aborted, false);
  });

  it("shows a dead holder as silent, by its name and with its expiry, and closes its lock", async () => {
    const program = `const { connect } = await import(${JSON.stringify(new URL("../../src/client/index.js", import.meta.url).href)});
      const session = await connect({ nodes: ${JSON.stringify(nodes())}, clientName: "doomed", sessionTimeoutMs: 1000 });
      await session.lock("nightly", { timeoutMs: 300000 });
      console.log("held"); setInterval(() => {}, 1000);`;
    const holder = spawn(process.execPath, ["--input-type=module", "-e", program], {
      stdio: ["ignore", "pipe", "inherit"],
    });
    try {
      await once(holder.stdout, "data");
      const waiting = (await client("waiter")).lock("nightly", { timeoutMs: 60_000 });
      await tab.go("locks");
      assert.doesNotMatch(await tab.row(/nightly.*doomed.*waiter/).innerText(), /silent/);
      holder.kill("SIGKILL");
      await until("its session has expired", 3 * WITHIN_MS, async () => {
        const reply = await node.rpc<v1.IListSessionsReply>("Admin/ListSessions");
        return reply.sessions?.every(({ clientName }) => clientName !== "doomed");
      });
      await tab.page.reload();
      await tab.row(/nightly.*doomed.*silent, expires in [34] min/).waitFor();
      await tab.fitsEveryWidth("silent");
      await tab.click("nightly", "Transfer…");
      await tab.says(/when it expires, in .*: its holder is silent/);
      await tab.press("Cancel");
      await tab.click("nightly", "Close…");
      await tab.says("Close this lock of doomed?");
      await tab.says(/at the holder's release, or after its timeout/);
      await tab.press("Close the lock");
      await tab.row(/nightly.*doomed.*revoked/).waitFor();
      await tab.click("nightly", "Close now…");
      await tab.says("Close this lock of doomed now?");
      await tab.page.getByLabel("Reason (logged)").fill("it was killed");
      await tab.press("Close the lock now");
      await waiting;
    } finally {
      holder.kill("SIGKILL");
    }
  });

  it("shows a group with its moves, a key's size, and an owner that is silent", async () => {
    const [a, b] = ["kv-a", "kv-b"].map((server) =>
      connectKeys({ nodes: nodes(), server, group: "kv", leaseMs: 8_000 }),
    );
    try {
      await b?.register();
      await a?.claim("cart", Buffer.from("line 1\nline 2"));
      await a?.leave();
      await tab.page
        .locator(".group", { hasText: /Group kv.*1 resume key.*1 key from kv-a to kv-b/ })
        .waitFor();
      await tab.go("locks");
      await tab.row(/cart.*kv-b.*line 1↵line 213 B/).waitFor();
      b?.close();
      await tab.row(/cart.*kv-b.*silent, expires in \d s/).waitFor();
      await tab.go("cluster");
      await tab.fitsEveryWidth("group");
    } finally {
      for (const server of [a, b]) server?.close();
    }
  });

  it("has one sentence for all sessions of the last node, and keeps Cancel in sight", async () => {
    await Promise.all(Array.from({ length: 12 }, (_, i) => client(`desk-${i}`)));
    await tab.click(/^n1/, "Drain");
    await tab.says(/^session \d+: no node may take it[^]*, and the same for \d+ more sessions$/);
    await tab.fitsEveryWidth("last-node");
  });

  it("asks before it gives a user another's uid, and says that a password is set", async () => {
    await node.rpc("Admin/ChangeUser", { name: "ben", action: "set-ids", ids: { uid: 2001, gid: 2001 } });
    await tab.go("users");
    await tab.click("eva", "Set ids…");
    await tab.dialog().getByLabel("uid:gid").fill("2001:7");
    await tab.press("Save");
    await tab.says("ben has uid 2001 too");
    await tab.press("Cancel");
    await tab.click("eva", "Set password…");
    for (const input of await tab.dialog().locator("input").all()) await input.fill("another");
    await tab.press("Set password");
    await tab.page.getByText("eva has a new password.").waitFor();
  });

  it("calls a failed read no change, and greys the rows that it could not renew", async () => {
    await (await client("reader")).open("demo:/kept.txt", { disposition: "open-if" });
    await tab.go("open");
    await tab.row("kept.txt").waitFor();
    await tab.page.route(/open-files/, (route) => route.abort());
    await tab.page.getByText("The list is out of date: There was no response. Try again.").waitFor();
    await tab.page.locator("tbody.stale").waitFor();
    await tab.page.unroute(/open-files/);
  });

  it("has each action once in the audit log, under its user, and its own reading once", async () => {
    await node.rpc("Admin/ScheduleNode", { node: "n1", cordoned: true });
    const before = await until(
      "the command is noted",
      WITHIN_MS,
      () => audited().findLastIndex(({ action }) => action === "ScheduleNode") + 1,
    );
    await tab.go("audit");
    for (let i = 0; i < 5; i++) {
      const read = tab.page.waitForResponse(/\/audit\?/);
      await tab.page.getByRole("button", { name: "Refresh" }).click();
      await read;
    }
    await tab.go("cluster");
    await tab.click(/^n1/, "Uncordon");
    await tab.press("Uncordon n1");
    const lines = () =>
      audited()
        .slice(before)
        .map(({ user, action }) => `${user} ${action}`);
    await until("the change is noted", WITHIN_MS, () => lines().includes("user:anna change"));
    assert.deepEqual(lines(), ["user:anna read-audit", "user:anna change"]);
  });

  it("says that the login has ended after a new password, and asks no more", async () => {
    await tab.page.clock.install();
    await tab.page.reload();
    await tab.page.getByText("Live", { exact: true }).waitFor();
    await node.rpc("Admin/ChangeUser", { name: "anna", action: "disable" });
    await tab.page.locator("#live", { hasText: "Your login has ended. Reload the page" }).waitFor();
    const requests: string[] = [];
    tab.page.on("request", (request) => requests.push(request.url()));
    await tab.page.clock.runFor(180_000);
    await tab.go("users");
    await tab.page.locator("main").getByText("Your login has ended.").waitFor();
    assert.deepEqual(requests, []);
  });
});
