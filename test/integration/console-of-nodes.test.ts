import assert from "node:assert/strict";
import { existsSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { Browser, Locator, Page } from "playwright-core";
import { askAny } from "../../src/admin/ask.js";
import { consoleOnLoopback } from "../../src/cli/commands/console.js";
import { makeContext } from "../../src/cli/context.js";
import { demoPassword, USERS_FILE } from "../../src/cli/demo-user.js";
import { localConfig } from "../../src/cli/local-cluster.js";
import { connect, type Handle, type Session } from "../../src/client/index.js";
import { itInSoak } from "../soak.js";
import { freePorts, TestCluster, until } from "./cluster.js";
import { SLOW_BYTES_A_SECOND, UNLIMITED, untilUploading, uploadSpeed } from "./uploads.js";

const CHROMIUM = process.env["CHROMIUM"] ?? "/usr/bin/chromium";
const WITHIN_MS = 60_000;
/** More than two pages of the list. */
const OPEN = 230;
/** How busy the cluster is while somebody watches. */
const CHANGES = 2_000;
const CHANGES_A_SECOND = 500;
/** Files that are opened again and again. */
const BUSY = 500;
/** How many are open meanwhile: as many as can be opened in this time. */
const OPEN_MANY = 20_000;
const OPENING_MS = Number(process.env["OPENING_S"] ?? 15) * 1_000;
const MESSAGE_BYTES_MAX = 20_000;
const PAGE_BYTES_MAX = 2_000_000;
/** A page is told how things are, not what happens: of so many changes it hears one word at most. */
const CHANGES_A_MESSAGE = 10;
/** For one word the page asks for its list once, and lays itself out for each of the two answers. */
const LAYOUTS_A_MESSAGE = 2;
const ROWS_A_PAGE = 100;
/** For the page: the length of each message that its node sends. */
const COUNT_MESSAGES = `{
  const messages = globalThis.messages = [];
  new EventSource("/live").addEventListener("picture", ({ data }) => messages.push(data.length));
}`;
/** For the page: how many rows it draws, and how often its list is another one, or in another order. */
const COUNT_MOVES = `{
  const rows = document.querySelector("tbody");
  const order = () => [...rows.children].map((row) => row.dataset.key).join();
  let last = order();
  globalThis.moves = 0;
  globalThis.drawn = 0;
  new MutationObserver((records) => {
    for (const { addedNodes } of records) globalThis.drawn += addedNodes.length;
    if (order() !== last) globalThis.moves += 1;
    last = order();
  }).observe(rows, { childList: true });
}`;
const NAMES = ["דוח שנתי 2026.xlsx", `${"long".repeat(62)}.txt`, "\u202Egpj.exe"];

/**
 * For the page: resolves when another node than the one that served it speaks. Until then its clock stands still: it has to
 * notice the end of its connection, and cannot wait for a silence.
 */
const LIVE_ELSEWHERE = `new Promise((resolve) => {
  const now = Date.now;
  const stoodMs = now();
  Date.now = () => stoodMs;
  const status = document.getElementById("live");
  new MutationObserver(() => {
    if (!status.textContent.startsWith("Live from")) return;
    Date.now = now;
    resolve();
  }).observe(status, { childList: true });
})`;

/** PICTURES=directory keeps what was seen, for people to look at. */
async function keepPicture(page: Page, name: string): Promise<void> {
  const directory = process.env["PICTURES"];
  if (directory !== undefined)
    await page.screenshot({ path: join(directory, `${name}.png`), fullPage: true });
}

/** An element that is drawn again while it is measured has no box. */
function placeOf(element: Locator): Promise<object> {
  return until("the element to be drawn", WITHIN_MS, () => element.boundingBox());
}

/** The console that nodes serve, for people who sign in. */
describe("a node's console", function () {
  this.timeout(240_000);
  let cluster: TestCluster;
  let addresses: string[];
  let password: string;
  let session: Session;

  before(async () => {
    cluster = await TestCluster.create();
    password = (await demoPassword(cluster.folder)) ?? "";
    const ports = await freePorts(3);
    addresses = ports.map((port) => `http://127.0.0.1:${port}`);
    cluster.nodes.forEach((node, i) => {
      const users = join(cluster.folder, USERS_FILE);
      // At the third node somebody else is the operator.
      const operator = i === 2 ? "somebody" : "Demo";
      const own = { ...node, console: `127.0.0.1:${ports[i]}` };
      writeFileSync(node.config, localConfig(own, cluster.nodes, cluster.share, {}, users, operator));
    });
    cluster.startAll();
    await cluster.untilReady();
    session = await connect({ nodes: cluster.endpoints.split(","), clientName: "billing" });
  });
  after(async () => {
    await session?.close().catch(() => undefined);
    await cluster?.destroy();
  });

  it("is for operators who sign in", async () => {
    const ask = (address = "", name = "demo", word = password) =>
      fetch(`${address}/`, {
        headers: { authorization: `Basic ${Buffer.from(`${name}:${word}`).toString("base64")}` },
      });
    const stranger = await fetch(`${addresses[0]}/`);
    assert.equal(stranger.status, 401);
    assert.match(stranger.headers.get("www-authenticate") ?? "", /^Basic/);
    assert.equal((await ask(addresses[0], "demo", "wrong")).status, 401);
    assert.equal((await ask(addresses[0])).status, 200);
    const rejected = await ask(addresses[2]);
    assert.equal(rejected.status, 403);
    assert.match(await rejected.text(), /add demo to console\.operators/);
  });

  it("is changed from pages of the cluster alone, which have a pass for all its nodes", async () => {
    const authorization = `Basic ${Buffer.from(`demo:${password}`).toString("base64")}`;
    const plan = (query: string, headers: Record<string, string>, method = "POST") => {
      const body = method === "POST" ? JSON.stringify({ kind: "lead", target: "n1" }) : null;
      return fetch(`${addresses[1]}/plan${query}`, { method, headers, body });
    };
    const elsewhere = { "x-holdfast-console": "1", "sec-fetch-site": "cross-site" };
    assert.equal((await plan("", { ...elsewhere, authorization })).status, 403);
    const page = await fetch(`${addresses[0]}/`, { headers: { authorization } });
    assert.match(
      page.headers.get("content-security-policy") ?? "",
      new RegExp(`connect-src [^;]*${addresses[1]}`),
    );
    const response = await fetch(`${addresses[0]}/pass`, { headers: { authorization } });
    const { pass } = (await response.json()) as { pass: string };
    assert.equal((await plan(`?pass=${pass}`, elsewhere)).status, 200);
    const [name, , seal] = pass.split(".");
    const later = Buffer.from(String(Date.now() + 3_600_000)).toString("base64url");
    for (const wrong of ["", `${name}.${later}.${seal}`, `${name}..`]) {
      // Neither does what else the request has let it in, nor may a page that asks first go on.
      assert.equal((await plan(`?pass=${wrong}`, { ...elsewhere, authorization })).status, 403);
      const asked = await plan(`?pass=${wrong}`, {}, "OPTIONS");
      assert.equal(asked.headers.get("access-control-allow-origin"), null);
      // A page can read that its login has ended.
      assert.equal((await plan(`?pass=${wrong}`, {}, "GET")).headers.get("access-control-allow-origin"), "*");
    }
    assert.equal((await fetch(`${addresses[2]}/?pass=${pass}`)).status, 403);
  });

  describe("in a browser", () => {
    let browser: Browser;
    let page: Page;
    const faults: string[] = [];

    before(async function () {
      const playwright = await import("playwright-core").catch(() => null);
      if (playwright === null || !existsSync(CHROMIUM)) {
        process.stdout.write(
          `\nSKIPPED: a node's console was not tried in a browser: there is no ${CHROMIUM}\n`,
        );
        return this.skip();
      }
      browser = await playwright.chromium.launch({
        executablePath: CHROMIUM,
        args: ["--disable-gpu", "--disable-background-networking", "--disable-component-update"],
      });
      page = await browser.newPage({ httpCredentials: { username: "demo", password } });
      page.setDefaultTimeout(WITHIN_MS);
      page.on("pageerror", (error) => faults.push(String(error)));
      await page.goto(`${addresses[0]}/`);
    });
    after(() => browser?.close());

    const operations = async () =>
      (await askAny({ endpoints: cluster.endpoints.split(","), timeoutMs: WITHIN_MS }, "ListOperations", {}))
        .operations ?? [];

    it("changes nothing before it is confirmed, and what was confirmed once alone, as it was shown", async () => {
      const drained = session.owner;
      const row = page.locator("tbody tr", { hasText: drained });
      const drain = row.getByRole("button", { name: "Drain" });
      const confirm = page.getByRole("button", { name: /^(Move|Drain)/ }).last();
      await drain.focus();
      await page.keyboard.press("Enter");
      await page.getByRole("heading", { name: `Drain ${drained}?` }).waitFor();
      await page.keyboard.press("Escape");
      await until("the focus to be back", WITHIN_MS, () => drain.evaluate((it) => it.matches(":focus")));
      assert.deepEqual(await operations(), []);

      await page.keyboard.press("Enter");
      await page.getByText("1 session, to").waitFor();
      const more: Session[] = [];
      while (!more.some(({ owner }) => owner === drained))
        more.push(await connect({ nodes: [cluster.node(drained).grpc], clientName: "late" }));
      await confirm.click();
      await page.getByText("What it would do has changed.").waitFor();
      assert.deepEqual(await operations(), []);
      await page.locator("dialog form").evaluate((form) => {
        for (const _ of [1, 2]) form.dispatchEvent(new Event("submit", { cancelable: true }));
      });
      await row.getByRole("button", { name: "Uncordon" }).waitFor();
      const [operation, ...others] = await operations();
      assert.equal(operation?.requestedBy, "user:demo");
      assert.deepEqual(others, []);
      for (const each of more) await each.close();
    });

    it("shows many open files page by page, with names in any script, at any width and in both themes", async () => {
      const names = [...Array.from({ length: OPEN - NAMES.length }, (_, i) => `file ${i}.txt`), ...NAMES];
      const handles = await Promise.all(
        names.map((name) => session.open(`demo:/${name}`, { disposition: "open-if" })),
      );
      for (const [tab, shown] of [
        ["cluster", "All three nodes are up."],
        ["files/demo%3A%2F", "file 0.txt"],
        ["open", `1 to 100 of ${OPEN}.`],
      ]) {
        await page.goto(`${addresses[0]}/#${tab}`);
        await page
          .getByText(shown ?? "", { exact: true })
          .first()
          .waitFor();
        for (const colorScheme of ["light", "dark"] as const)
          for (const width of [390, 1100]) {
            await page.emulateMedia({ colorScheme });
            await page.setViewportSize({ width, height: 800 });
            const over = await page.evaluate("document.documentElement.scrollWidth - innerWidth");
            assert.equal(over, 0, `sideways scrolling of ${tab} at ${width}`);
            await keepPicture(page, `${tab?.split("/")[0]}-${colorScheme}-${width}`);
          }
      }
      await page.getByRole("button", { name: "Older" }).click();
      await page.getByText(`101 to 200 of ${OPEN}.`).waitFor();
      await page.getByRole("searchbox").fill("GPJ.exe");
      await page.getByText("<202e>gpj.exe").waitFor();
      await until("one row", WITHIN_MS, async () => (await page.locator("tbody tr").count()) === 1);
      await page.getByRole("searchbox").fill("");
      await page.goto(`${addresses[0]}/#cluster`);
      await Promise.all(handles.map((handle) => handle.close()));
    });

    itInSoak(
      "stays still, usable and small with thousands of open files, while hundreds are opened and closed each second",
      async () => {
        const nodes = cluster.endpoints.split(",");
        const holder = await connect({ nodes, clientName: "holder" });
        const openSome = (i: number) =>
          holder.open(`demo:/busy-${i % BUSY}.txt`, { disposition: "open", access: "read" });
        for (let i = 0; i < BUSY; i++) writeFileSync(join(cluster.share, `busy-${i}.txt`), "");
        const openUntil = Date.now() + OPENING_MS;
        let open = 0;
        const opening = async () => {
          while (open < OPEN_MANY && Date.now() < openUntil) await openSome(open++);
        };
        await Promise.all(Array.from({ length: 1_000 }, opening));
        const kept = await session.open("demo:/kept.txt", { disposition: "open-if" });

        await page.goto(`${addresses[0]}/#open`);
        const row = page.locator("tbody tr", { hasText: "kept.txt" });
        const button = row.getByRole("button", { name: "Close…" });
        await button.waitFor();
        const place = await placeOf(button);
        const tools = await page.context().newCDPSession(page);
        await tools.send("Performance.enable", { timeDomain: "threadTicks" });
        const measured = async () => {
          await tools.send("HeapProfiler.collectGarbage");
          const { metrics } = await tools.send("Performance.getMetrics");
          return Object.fromEntries(metrics.map(({ name, value }) => [name, value]));
        };
        const before = await measured();
        await page.evaluate(COUNT_MESSAGES);
        await page.evaluate(COUNT_MOVES);
        const began = Date.now();
        let changes = 0;
        const busy = async (_: unknown, i: number) => {
          while (changes < CHANGES || Date.now() - began < (1000 * CHANGES) / CHANGES_A_SECOND) {
            const handle = await openSome(i);
            await handle.close();
            changes += 2;
            // No faster than is asked for.
            const aheadMs = (1000 * changes) / CHANGES_A_SECOND - (Date.now() - began);
            if (aheadMs > 0) await new Promise((resolve) => setTimeout(resolve, aheadMs));
          }
        };
        await Promise.all(Array.from({ length: 100 }, busy));
        await page.waitForFunction("globalThis.messages.length > 1");
        const seconds = (Date.now() - began) / 1000;
        const messages = await page.evaluate<number[]>("globalThis.messages");
        const after = await measured();
        const grown = (name: string) => (after[name] ?? 0) - (before[name] ?? 0);
        const work = grown("TaskDuration") / seconds;
        console.log(
          `      (${open} open files, ${Math.round(changes / seconds)} changes a second: ${(1000 * work).toFixed(0)} ms of work a second)`,
        );
        const told = `${messages.length} messages for ${changes} changes`;
        assert.ok(messages.length * CHANGES_A_MESSAGE <= changes, told);
        assert.ok(Math.max(...messages) < MESSAGE_BYTES_MAX, `a message of ${Math.max(...messages)} bytes`);
        assert.ok(grown("JSHeapUsedSize") < PAGE_BYTES_MAX, `${grown("JSHeapUsedSize")} bytes more`);
        // Another word may have come between the counts.
        const words = messages.length + 2;
        assert.ok(
          grown("LayoutCount") <= words * LAYOUTS_A_MESSAGE,
          `${grown("LayoutCount")} layouts, ${told}`,
        );
        const drawn = await page.evaluate<number>("globalThis.drawn");
        assert.ok(drawn <= words * ROWS_A_PAGE, `${drawn} rows drawn, ${told}`);
        assert.equal(await page.evaluate("globalThis.moves"), 0);
        assert.deepEqual(await placeOf(button), place);

        const newest = await session.open("demo:/newest.txt", { disposition: "open-if" });
        await page.getByRole("button", { name: "Show 1 newer" }).click();
        await page.locator("tbody tr", { hasText: "newest.txt" }).waitFor();
        await button.click();
        await page.getByRole("button", { name: "Close the file" }).click();
        await row.waitFor({ state: "detached" });
        await kept.close().catch(() => undefined);
        await newest.close();
        await holder.close();
        // So many close in batches, and would move the list under the next test.
        await until("the holder's files are closed", 2 * WITHIN_MS, async () => {
          const { sessions } = await askAny({ endpoints: nodes, timeoutMs: WITHIN_MS }, "ListSessions", {});
          return !sessions?.some(({ clientName }) => clientName === "holder");
        });
      },
    );

    it("goes on at another node when its own dies: at the same place, with the same question open", async () => {
      const handles: Handle[] = [];
      // One after the other: the newest stands first, and the one that is looked at far below it.
      for (let i = 0; i < 60; i++)
        handles.push(await session.open(`demo:/long list ${i}.txt`, { disposition: "open-if" }));
      await page.goto(`${addresses[0]}/#open`);
      const row = page.locator("tbody tr", { hasText: "long list 20.txt" });
      await row.getByRole("button", { name: "Close…" }).click();
      const question = page.getByRole("heading", { name: /^Close this file of/ });
      await question.waitFor();
      const place = await placeOf(row);
      const scrolled = await page.evaluate<number>("scrollY");
      assert.ok(scrolled > 0);
      const live = page.evaluate(LIVE_ELSEWHERE);
      await cluster.kill("n1");
      await live;
      assert.equal(await page.evaluate("scrollY"), scrolled);
      assert.deepEqual(await placeOf(row), place);
      assert.ok(await question.isVisible());
      await page.getByRole("button", { name: "Close the file" }).click();
      await row.waitFor({ state: "detached" });
      await page.getByRole("link", { name: "Cluster" }).click();
      await page.getByRole("heading", { name: "n1 is down." }).waitFor();
      assert.ok(page.url().startsWith(addresses[0] ?? ""));
      await Promise.all(handles.map((handle) => handle.close().catch(() => undefined)));
    });

    it("fetches files at the other node, and begins an upload again when that dies, too", async () => {
      // Otherwise the page would return to its own node.
      await page.route(`${addresses[0]}/pass`, (route) => route.abort());
      // It still runs if the test before has failed.
      if (!cluster.isRunning("n1")) cluster.startNode("n1");
      await cluster.untilReady();
      const content = Buffer.alloc(5_000_000, "holdfast");
      await session.writeFile("demo:/there.bin", content);
      await page.getByRole("link", { name: "Files", exact: true }).click();
      await page.getByRole("link", { name: /^demo/ }).click();
      const link = page.getByRole("link", { name: "there.bin" });
      const [download] = await Promise.all([page.waitForEvent("download"), link.click()]);
      assert.ok(download.url().startsWith(addresses[1] ?? ""));
      assert.deepEqual(readFileSync(await download.path()), content);

      const uploadAt = await uploadSpeed(page);
      await uploadAt(SLOW_BYTES_A_SECOND);
      const file = { name: "begun.bin", mimeType: "", buffer: content };
      await page.locator("input[type=file]").setInputFiles(file);
      await untilUploading(page);
      // The third has another operator, so the way leads back to the first.
      await cluster.kill("n2");
      await uploadAt(UNLIMITED);
      await page.getByText("The upload restarted on another node.").waitFor();
      await page.getByRole("link", { name: "begun.bin" }).waitFor();
      assert.deepEqual(readFileSync(join(cluster.share, "begun.bin")), content);
      assert.deepEqual(faults, []);
    });

    it("is where the console of a command leads to when that has ended", async () => {
      const command = await consoleOnLoopback(makeContext({ endpoints: cluster.endpoints }, {}), 0);
      await page.goto(command.address);
      await page.getByRole("heading", { name: "n2 is down." }).waitFor();
      await command.close();
      await page.getByRole("link", { name: "Continue at n1" }).click();
      await page.getByRole("heading", { name: "n2 is down." }).waitFor();
      assert.ok(page.url().startsWith(addresses[0] ?? ""));
    });
  });
});
