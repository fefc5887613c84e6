import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { appendFileSync, existsSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { text } from "node:stream/consumers";
import type { Browser, Page } from "playwright-core";
import type { FailoverRow, outageRow } from "../../src/admin/failovers.js";
import { demoPassword, USERS_FILE } from "../../src/cli/demo-user.js";
import { localConfig } from "../../src/cli/local-cluster.js";
import { connect, connectKeys, NOT_DONE, type ResumeKeys, type Session } from "../../src/client/index.js";
import { bin, freePorts, TestCluster, until } from "./cluster.js";

const CHROMIUM = process.env["CHROMIUM"] ?? "/usr/bin/chromium";
const WITHIN_MS = 60_000;
/** More than the page shows. KEYS=100000 with PICTURES=directory is for a look at it. */
const KEYS = Number(process.env["KEYS"] ?? 120);
/** The browser loads the machine, and a non-persistent handle would end with its node's lease. */
const LONG_LEASE = { leaseMs: 10_000 };

describe("the console's locks and keys, its questions, and its bad news", function () {
  this.timeout(240_000);
  let cluster: TestCluster;
  let browser: Browser;
  let page: Page;
  let nodes: string[];
  const sessions: Session[] = [];
  const servers: ResumeKeys[] = [];
  /** An effect that never ended would keep this process alive until its deadline. */
  const hanging: (() => void)[] = [];
  const faults: string[] = [];
  /** By then the quorum was lost. */
  let lostMs = 0;

  before(async function () {
    const playwright = await import("playwright-core").catch(() => null);
    if (playwright === null || !existsSync(CHROMIUM)) {
      process.stdout.write(`\nSKIPPED: the console's locks and keys: there is no ${CHROMIUM}\n`);
      return this.skip();
    }
    cluster = await TestCluster.create();
    const password = (await demoPassword(cluster.folder)) ?? "";
    const ports = await freePorts(3);
    cluster.nodes.forEach((node, i) => {
      const own = { ...node, console: `127.0.0.1:${ports[i]}` };
      const users = join(cluster.folder, USERS_FILE);
      const config = localConfig(own, cluster.nodes, cluster.share, LONG_LEASE, users, "demo");
      writeFileSync(node.config, `${config}audit: { file: ${join(node.data, "audit")} }\n`);
    });
    cluster.startAll();
    nodes = cluster.endpoints.split(",");
    browser = await playwright.chromium.launch({
      executablePath: CHROMIUM,
      args: ["--disable-gpu", "--disable-background-networking", "--disable-component-update"],
    });
    page = await browser.newPage({ httpCredentials: { username: "demo", password } });
    page.setDefaultTimeout(WITHIN_MS);
    page.on("pageerror", (error) => faults.push(String(error)));
    await cluster.untilReady();
    await page.goto(`http://127.0.0.1:${ports[0]}/#locks`);
  });
  afterEach(async () => {
    for (const server of servers.splice(0)) server.close();
    for (const end of hanging.splice(0)) end();
    await Promise.all(sessions.splice(0).map((session) => session.close()));
    assert.deepEqual(faults, []);
  });
  after(async () => {
    await browser?.close();
    await cluster?.destroy();
  });

  async function client(clientName: string): Promise<Session> {
    sessions.push(await connect({ nodes, clientName, deadlineMs: WITHIN_MS }));
    return sessions.at(-1) as Session;
  }
  const row = (text: string | RegExp) => page.locator("tbody tr", { hasText: text });
  const click = (of: string | RegExp, name: string) => row(of).getByRole("button", { name }).click();
  const dialog = () => page.getByRole("dialog");
  const press = (name: string | RegExp) => dialog().getByRole("button", { name }).click();
  const turnTo = (name: string) =>
    page.getByRole("navigation").getByRole("link", { name, exact: true }).click();

  /** PICTURES=directory keeps screenshots. */
  async function fitsEveryWidth(name: string): Promise<void> {
    for (const width of [390, 1100]) {
      await page.setViewportSize({ width, height: 860 });
      assert.equal(await page.evaluate("document.documentElement.scrollWidth - innerWidth"), 0, name);
      const cutOff =
        '[...document.querySelectorAll(".card")].some((card) => card.scrollWidth > card.clientWidth)';
      assert.equal(await page.evaluate(cutOff), false, `${name} at ${width}`);
      const directory = process.env["PICTURES"];
      if (directory !== undefined)
        await page.screenshot({ path: join(directory, `${name}-${width}.png`), fullPage: true });
    }
  }

  /** What a command prints at a terminal, at which the user declines. */
  function declined(command: string): Promise<string> {
    const line = `"${process.execPath}" "${bin}" --endpoints ${cluster.endpoints} ${command}`;
    const child = spawn("script", ["-qec", line, "/dev/null"], { stdio: ["pipe", "pipe", "inherit"] });
    child.stdin.write("n\n");
    return text(child.stdout);
  }

  it("finds a key, shows its owner, value and effect, and transfers it", async () => {
    await page.getByText("No server has claimed a key.").waitFor();
    await fitsEveryWidth("no-key");
    const [a, b] = ["kv-a", "kv-b"].map((server) =>
      connectKeys({ nodes, server, group: "kv", leaseMs: 60_000, resolve: () => NOT_DONE }),
    ) as [ResumeKeys, ResumeKeys];
    servers.push(a, b);
    await b.register();
    for (const key of ["cart/anna", "cart/ben", "order/17"])
      await a.claim(key, Buffer.from(`{"of":"${key}"}`));
    await b.claim("upload/9f3c", Buffer.of(0, 255, 3));
    const effect = () => new Promise<void>((end) => hanging.push(end));
    a.once("payment/4", 1, { intent: () => ({ charge: 250 }), effect }, { deadlineMs: 10 * WITHIN_MS }).catch(
      () => undefined,
    );
    const [holder, waiter] = [await client("billing-1"), await client("billing-2")];
    await holder.lock("leader", { value: "10.0.0.7:8080" });
    waiter.lock("leader").catch(() => undefined);
    await row(/payment\/4.*unfinished effect.*charge/).waitFor();
    await row(/upload\/9f3c.*kv-b.*not text/).waitFor();
    await row(/leader.*billing-1.*10\.0\.0\.7:8080.*billing-2/).waitFor();
    await fitsEveryWidth("five-keys");

    let made = 0;
    const claimMore = async () => {
      while (made < KEYS) await a.claim(`job/${made++}`, Buffer.from("queued"));
    };
    await Promise.all(Array.from({ length: 500 }, claimMore));
    await page.getByText(`50 of ${(KEYS + 5).toLocaleString("en-US")}`).waitFor();
    await row("payment/4").waitFor();
    await fitsEveryWidth("many-keys");
    await page.getByRole("searchbox").fill("ORDER/1");
    await page.getByText("None has that in its name.").waitFor();
    await click(/order\/17.*kv-a.*"of":"order/, "Transfer…");
    await press("Transfer it to kv-b");
    await row(/order\/17.*kv-b/).waitFor();
    await click("order/17", "Force…");
    await dialog()
      .getByText(/kv-b is up.*its lease is revoked/)
      .waitFor();
    await page.keyboard.type("it hangs");
    await press("Transfer it to kv-a");
    await row(/order\/17.*kv-a/).waitFor();
    await page.getByRole("searchbox").fill("");
    await turnTo("Cluster");
    await b.leave();
    await click(/^kv-a/, "Drain");
    await dialog()
      .getByText(/^no server may take the keys of kv-a/)
      .waitFor();
    await dialog()
      .getByText(/^[\d,]+ resume keys/)
      .waitFor();
    await press("Cancel");
    await page
      .locator(".move", { hasText: /Its resume key order\/17 moved to kv-a\.demo: it hangs/ })
      .waitFor();
  });

  it("shows that the transfer of a key runs, and why it has failed", async () => {
    const onRecall = () => new Promise<void>(() => {});
    const [a, b] = ["slow-a", "slow-b"].map((server) =>
      connectKeys({ nodes, server, group: "slow", leaseMs: 60_000, onRecall }),
    ) as [ResumeKeys, ResumeKeys];
    servers.push(a, b);
    await b.register();
    await a.claim("stubborn", Buffer.from("x"));
    await turnTo("Locks and keys");
    await page.getByRole("searchbox").fill("stubborn");
    await click("stubborn", "Transfer…");
    await press("Transfer it to slow-b");
    await row(/stubborn.*slow-a.*transfer running/).waitFor();
    await b.leave();
    await row(/stubborn.*slow-a.*transfer failed.*(slow-b is not up|does not release)/).waitFor();
    await page.getByRole("searchbox").fill("");
    await turnTo("Cluster");
    await page.getByText("The transfer of resume key stubborn from slow-a failed.").waitFor();
  });

  it("transfers a lock, planned and by force, and keeps a row under the pointer up to date", async () => {
    await turnTo("Locks and keys");
    const first = await (await client("first")).lock("cron", { timeoutMs: WITHIN_MS });
    const waiting = (await client("second")).lock("cron", { timeoutMs: 3_000 });
    await click(/cron.*first.*second/, "Transfer…");
    await press("Transfer it to second");
    await until("the holder is asked", WITHIN_MS, () => first.recalled.aborted);
    await row(/first.*asked to release/)
      .getByRole("button", { name: "Force…" })
      .hover();
    await first.release();
    const second = await waiting;
    const last = (await client("third")).lock("cron");
    await click(/cron.*second.*third/, "Force…");
    await dialog().getByText("the renewals of second end").waitFor();
    await fitsEveryWidth("force");
    await page.keyboard.type("it hangs");
    await press("Transfer it to third");
    const third = await last;
    assert.ok(second.lost.aborted);
    await row(/cron.*third/)
      .locator(".actions")
      .hover();
    await third.release();
    await row(/cron.*gone/).waitFor();
    await page.mouse.move(0, 0);
    await row("cron").waitFor({ state: "detached" });
    await turnTo("Cluster");
    await page.locator(".move", { hasText: /Lock cron was recalled\..*release it\.demo-$/ }).waitFor();
    await page.locator(".move", { hasText: /Lock cron was revoked\..*demo: it hangs/ }).waitFor();
    assert.match((await cluster.cli("events")).stdout, /\/cron was revoked by user:demo: it hangs$/m);
  });

  it("counts a client with several waits once, and lists no named lock as a file", async () => {
    const [holder, waiter] = [await client("holder"), await client("waiter")];
    for (const name of ["one", "two", "three"]) {
      await holder.lock(name);
      waiter.lock(name).catch(() => undefined);
    }
    await holder.open("demo:/only.txt", { disposition: "create" });
    await turnTo("Cluster");
    await page.locator(".row", { hasText: "waiter waits for holder" }).nth(2).waitFor();
    await page.getByText("1 client is blocked.").waitFor();
    await turnTo("Open files");
    await row("only.txt").waitFor();
    await page.getByRole("heading", { name: "1 open file", exact: true }).waitFor();
    assert.equal(await page.locator("tbody tr").count(), 1);
  });

  it("names the handle that a move closes: in the dialog, at a terminal and in the record", async () => {
    const session = await client("scanner");
    await session.open("demo:/scan.tif", { disposition: "create", kind: "plain" });
    const harm = /demo:\/scan\.tif of scanner is closed: its handle is not persistent/;
    const { owner } = session;
    assert.match(await declined(`drain ${owner}`), new RegExp(`${harm.source}[^]*nothing was done`));
    await turnTo("Open files");
    await page.setViewportSize({ width: 390, height: 860 });
    await row("scan.tif").getByText(`at ${owner}`).waitFor();
    await page.getByRole("searchbox").fill(owner === "n1" ? "n2" : "n1");
    await page.getByText("No open file matches.").waitFor();
    await page.getByRole("searchbox").fill(owner);
    await click("scan.tif", "Close…");
    await page.getByRole("heading", { name: "Close this file of scanner?" }).waitFor();
    await press("Cancel");
    await click("scan.tif", "Move…");
    await dialog().getByText(harm).waitFor();
    await press(/^Move it/);
    await page.getByText(/^The session of scanner is being moved to n\d\.$/).waitFor();
    await page.setViewportSize({ width: 1100, height: 860 });
    await until("the record has the loss", WITHIN_MS, async () => {
      // The leases of the servers of earlier tests may lapse meanwhile.
      const last = (await cluster.items<FailoverRow>("failovers")).findLast(
        ({ kind }) => kind === "transfer",
      );
      return last?.handlesClosed === 1 && last.requestedBy === "user:demo";
    });
  });

  it("keeps the row of a closed file under the pointer, and names the file in the audit line of a close", async () => {
    const session = await client("viewer");
    const own = await session.open("demo:/own.txt", { disposition: "create" });
    await session.open("demo:/stuck.txt", { disposition: "create" });
    // A search gets a new list sooner than the page's own refresh does.
    await until(
      "both are listed",
      WITHIN_MS,
      async () => {
        await page.getByRole("searchbox").fill("viewe");
        await page.getByRole("searchbox").fill("viewer");
        return row("stuck.txt").isVisible();
      },
      300,
    );
    await row("own.txt").locator(".actions").hover();
    await own.close();
    await row(/own\.txtclosed/)
      .getByRole("button", { name: "Close…", disabled: true })
      .waitFor();
    await click("stuck.txt", "Close…");
    await press("Close the file");
    const audit = () => readFileSync(join(cluster.node("n1").data, "audit"), "utf8");
    await until("the close is in the log", WITHIN_MS, () => audit().includes('"kind":"close"'));
    assert.match(audit(), /"kind":"close".*"file":"demo:\/stuck\.txt"/);
  });

  it("names the files that a share's change closes, and those that keep it from being removed", async () => {
    const session = await client("editor");
    await session.open("demo:/read.txt", { disposition: "open-if" }).then((handle) => handle.close());
    await session.open("demo:/read.txt", { disposition: "open", access: "read" });
    await session.open("demo:/draft.txt", { disposition: "create" });
    const said = await declined("shares set demo --writers none");
    assert.match(
      said,
      /demo:\/draft\.txt of editor is closed: the user may no longer write[^]*nothing was done/,
    );
    assert.doesNotMatch(said, /read\.txt/);
    await turnTo("Shares");
    await click("demo", "Remove…");
    const hasText = /draft\.txt of editor is open.*both its Users and its Writers/;
    await dialog().getByRole("status").filter({ hasText }).waitFor();
    await press("Remove");
    await dialog().getByRole("alert").filter({ hasText }).waitFor();
    await press("Cancel");
    await click("demo", "Change…");
    await dialog()
      .getByRole("textbox", { name: /^Other settings/ })
      .fill("networks=192.0.2.0/24");
    await press("Save");
    await dialog()
      .getByText(/draft\.txt of editor can no longer be used/)
      .waitFor();
    await fitsEveryWidth("share-harms");
    await session.stat("demo:/draft.txt");
    await press("Save anyway");
    await row("only from 192.0.2.0/24").waitFor();
    await assert.rejects(session.stat("demo:/draft.txt"), /is not served to/);
    await page.keyboard.press("Escape");
  });

  it("warns before the last node's drain, which a script still gets, and finds it in the audit log", async () => {
    await turnTo("Cluster");
    await Promise.all(["n1", "n2"].map((node) => cluster.cli("cordon", node)));
    assert.match(
      await declined("cordon n3"),
      /n3 is the last node that accepts sessions[^]*nothing was done/,
    );
    assert.equal((await cluster.cli("drain", "n3")).code, 0);
    await page.getByRole("heading", { name: "No node accepts sessions." }).waitFor();
    await page.getByText("n3 was drained.").waitFor();
    await click(/^n3/, "Uncordon");
    await press("Uncordon n3");
    await click(/^n3/, "Drain");
    await dialog().getByText("n3 is the last node that accepts sessions").waitFor();
    await press("Cancel");

    const read = { time: new Date().toISOString(), protocol: "smb", user: "user:anna", action: "open-read" };
    for (const { data } of cluster.nodes)
      appendFileSync(join(data, "audit"), `${JSON.stringify(read)}\n`.repeat(5_000));
    await turnTo("Audit");
    await page.getByRole("searchbox").fill("uncordon");
    await until(
      "the action is there once",
      WITHIN_MS,
      async () => {
        await page.getByRole("button", { name: "Refresh" }).click();
        const lines = await page.locator("tbody tr").allTextContents();
        assert.match(lines.join("\n"), /^.*democonsole.*uncordontarget: n3$/);
        return true;
      },
      500,
    );
    await page.getByRole("searchbox").fill("drain");
    await row(/drainnode: n3/).waitFor();
    await page.getByRole("searchbox").fill("n3 uncordon demo");
    await row(/drainnode: n3/).waitFor({ state: "detached" });
    await row(/democonsole.*uncordontarget: n3/).waitFor();
  });

  it("returns to its own node, where a phone can make a token", async () => {
    await cluster.kill("n1");
    await page.getByText(/^Live from n\d$/).waitFor();
    await page.getByRole("link", { name: "Sign in" }).waitFor();
    cluster.startNode("n1");
    await page.getByText("Live", { exact: true }).waitFor();
    await cluster.untilReady();
    await page.setViewportSize({ width: 390, height: 860 });
    await turnTo("Users");
    await page.getByRole("button", { name: "Add user" }).click();
    for (const [label, value] of [
      ["Name", "ben"],
      ["Password", "correct horse"],
      ["Repeat the password", "correct horse"],
    ] as const)
      await dialog().getByLabel(label, { exact: true }).fill(value);
    await press("Add");
    await click("ben", "New token…");
    await page.keyboard.type("phone");
    await press("Create");
    await press("Close");
    await page.getByRole("button", { name: "Revoke token phone" }).waitFor();
    await fitsEveryWidth("users");
  });

  it("says on every page that there is no quorum, greys its rows, and fails an action with that cause", async () => {
    await turnTo("Locks and keys");
    await click("cart/anna", "Force…");
    await dialog().getByLabel("Reason").fill("it hangs");
    await Promise.all([cluster.kill("n2"), cluster.kill("n3")]);
    const cause = /^Only n1 is up\. No quorum: .* until n2 or n3 returns/;
    await page.locator("#no-quorum", { hasText: cause }).waitFor();
    lostMs = Date.now();
    await page.getByText("No quorum", { exact: true }).waitFor();
    await fitsEveryWidth("no-quorum");
    await page.locator("tbody.stale", { hasText: "cart/anna" }).waitFor();
    await dialog().locator("form").dispatchEvent("submit");
    await dialog().getByText(cause).waitFor();
  });

  it("has the whole outage in its history, as holdfast failovers does", async () => {
    await page.keyboard.press("Escape");
    await turnTo("Cluster");
    await until("it is longer than an election", WITHIN_MS, () => Date.now() - lostMs > 5_000);
    const restartMs = Date.now();
    cluster.startNode("n2");
    await page
      .locator(".move", { hasText: /The quorum was lost\..*It was back at/ })
      .first()
      .waitFor();
    await fitsEveryWidth("outage");
    const { outages } = JSON.parse((await cluster.cli("failovers", "-o", "json")).stdout) as {
      outages: ReturnType<typeof outageRow>[];
    };
    const { id, when, until: back } = outages.at(-1) ?? assert.fail();
    assert.ok(Date.parse(when) < restartMs - 2_000 && Date.parse(back) > restartMs, `${when} to ${back}`);
    assert.match((await cluster.cli("failovers")).stdout, / no quorum/);
    assert.match((await cluster.cli("failovers", "show", id)).stdout, /The quorum was back at/);
  });

  it("says that no node responds, and offers none, when the node to which it has switched dies last", async () => {
    await page.getByRole("heading", { name: /^n3 is down/ }).waitFor();
    await cluster.kill("n1");
    await page.getByRole("heading", { name: "Only n2 is up." }).waitFor();
    await cluster.kill("n2");
    await page.getByRole("heading", { name: "No node responds." }).waitFor();
    assert.equal(await page.getByRole("link", { name: /^Continue at/ }).count(), 0);
  });
});
