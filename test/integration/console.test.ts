import assert from "node:assert/strict";
import { createHash } from "node:crypto";
import { existsSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { askInTurn } from "../../src/admin/ask.js";
import type { FailoverRow } from "../../src/admin/failovers.js";
import { makeContext } from "../../src/cli/context.js";
import { consoleOnLoopback, type LoopbackConsole } from "../../src/cli/commands/console.js";
import { connect, connectKeys, type Session } from "../../src/client/index.js";
import { fineDuration } from "../../src/wire/format.js";
import { TestCluster, until } from "./cluster.js";
import { SLOW_BYTES_A_SECOND, UNLIMITED, untilUploading, uploadSpeed } from "./uploads.js";

const CHROMIUM = process.env["CHROMIUM"] ?? "/usr/bin/chromium";
const WITHIN_MS = 60_000;
const NAME = `<img src=x onerror=document.title='run'>"'& \u202Etxt.exe`;

const UPLOAD_BYTES = Number(process.env["UPLOAD_MB"] ?? 48) * 1_000_000;

/** For the page: resolves once its sentence says something else, with how many pictures had said so before. */
const HEADLINE_CHANGES = `new Promise((resolve) => {
  const heading = document.querySelector("h1");
  const before = heading.textContent;
  let told = 0;
  new EventSource("/live").addEventListener("picture", ({ data }) => {
    if (JSON.parse(data).headline !== before) told += 1;
  });
  new MutationObserver(() => resolve(told)).observe(heading, { childList: true });
})`;

/** The console as people use it: in a browser, while nodes die. */
describe("the console", function () {
  this.timeout(240_000);
  let cluster: TestCluster;
  let server: LoopbackConsole;
  let address = "";
  let session: Session;
  let endpoints: string[];

  before(async () => {
    cluster = await TestCluster.start();
    endpoints = cluster.endpoints.split(",");
    server = await consoleOnLoopback(makeContext({ endpoints: cluster.endpoints }, {}), 0);
    address = server.address;
    session = await connect({ nodes: endpoints, clientName: "billing" });
  });
  after(async () => {
    await session?.close().catch(() => undefined);
    await server?.close();
    await cluster?.destroy();
  });

  it("is for those alone who have its address, and is changed from its own page alone", async () => {
    const { origin } = new URL(address);
    assert.equal((await fetch(`${origin}/`)).status, 403);
    assert.equal((await fetch(`${origin}/?key=wrong`)).status, 403);
    const first = await fetch(address, { redirect: "manual" });
    assert.equal(first.status, 303);
    const cookie = (first.headers.get("set-cookie") ?? "").split(";")[0] ?? "";
    const page = await fetch(`${origin}/`, { headers: { cookie } });
    assert.match(page.headers.get("content-security-policy") ?? "", /default-src 'none'/);
    const body = JSON.stringify({ kind: "lead", target: "n1" });
    const post = (headers: Record<string, string>) =>
      fetch(`${origin}/plan`, { method: "POST", headers: { cookie, ...headers }, body });
    assert.equal((await post({})).status, 403);
    assert.equal((await post({ "x-holdfast-console": "1", "sec-fetch-site": "cross-site" })).status, 403);
    assert.equal((await post({ "x-holdfast-console": "1" })).status, 200);
  });

  it("works in a browser: names stay text, a node is drained by keyboard and a key server by mouse, an upload goes on when its node dies", async function () {
    const playwright = await import("playwright-core").catch(() => null);
    if (playwright === null || !existsSync(CHROMIUM)) {
      process.stdout.write(`\nSKIPPED: the console was not tried in a browser: there is no ${CHROMIUM}\n`);
      this.skip();
    }
    const handle = await session.open(`demo:/${NAME}`, { disposition: "open-if", shareMode: {} });
    const browser = await playwright.chromium.launch({
      executablePath: CHROMIUM,
      args: [
        "--disable-gpu",
        "--disable-quic",
        "--disable-background-networking",
        "--disable-component-update",
      ],
    });
    try {
      const page = await browser.newPage({ viewport: { width: 1100, height: 900 } });
      page.setDefaultTimeout(WITHIN_MS);
      const faults: string[] = [];
      page.on("pageerror", (error) => faults.push(String(error)));
      await page.goto(address);
      await page.evaluate("globalThis.isFirst = true");
      await page.getByRole("heading", { name: "All three nodes are up." }).waitFor();

      await page.getByRole("link", { name: "Open files" }).click();
      await page.getByText("<img src=x onerror=document.title='run'>", { exact: false }).first().waitFor();
      assert.match(await page.locator("td.path b").first().innerText(), /<202e>txt\.exe$/);
      await handle.close();

      // By keyboard alone: the question opens, is confirmed by Enter, and the focus is back.
      await page.getByRole("link", { name: "Cluster" }).click();
      const drained = session.owner;
      const row = page.locator("tbody tr", { hasText: drained });
      await row.getByRole("button", { name: "Drain" }).focus();
      await page.keyboard.press("Enter");
      await page.getByRole("heading", { name: `Drain ${drained}?` }).waitFor();
      await page.keyboard.type("kernel update");
      await page.keyboard.press("Enter");
      await row.getByRole("button", { name: "Uncordon" }).waitFor();
      await until("the session to be elsewhere", WITHIN_MS, () => session.owner !== drained);
      await row.getByRole("button", { name: "Uncordon" }).click();
      await page.getByRole("button", { name: `Uncordon ${drained}` }).click();
      await row.getByRole("button", { name: "Drain" }).waitFor();

      const servers = [NAME, "peer"].map((name) =>
        connectKeys({
          nodes: endpoints,
          server: name,
          group: "mail",
          leaseMs: 30_000,
          onRecall: () => undefined,
        }),
      );
      try {
        await Promise.all([servers[0]?.claim("key", Buffer.of()), servers[1]?.register()]);
        await page
          .locator("tbody tr", { hasText: "<img src=x" })
          .getByRole("button", { name: "Drain" })
          .click();
        await page.getByRole("button", { name: "Move 1 key" }).click();
        await page.getByText("Its 1 resume key moved to peer.").waitFor();
        await page
          .locator("tbody tr", { hasText: "peer" })
          .getByRole("cell", { name: "1", exact: true })
          .waitFor();
      } finally {
        for (const keys of servers) await keys.leave();
      }
      for (const name of ["peer", NAME])
        await askInTurn({ endpoints, timeoutMs: WITHIN_MS }, "RemoveServer", { name, dropKeys: true });

      const large = join(cluster.folder, "large.bin");
      const content = Buffer.alloc(UPLOAD_BYTES, "holdfast");
      writeFileSync(large, content);
      await page.getByRole("link", { name: "Files", exact: true }).click();
      await page.getByRole("link", { name: /^demo/ }).click();
      await page.getByRole("button", { name: "Upload" }).waitFor();
      // The console opens its session to list the directory, and the button does not wait for that.
      const owner = await until("the console's session is known", WITHIN_MS, async () => {
        const { sessions } = await askInTurn({ endpoints, timeoutMs: WITHIN_MS }, "ListSessions", {});
        return sessions.find(({ clientName }) => clientName === "console")?.owner;
      });
      // It leads as well: both have to be taken over.
      if (owner !== (await cluster.leader()))
        assert.equal((await cluster.cli("leader", "move", "--to", owner)).code, 0);
      const watching = await browser.newPage();
      await watching.goto(server.address);
      await watching.getByRole("heading", { name: "All three nodes are up." }).waitFor();
      const told = watching.evaluate<number>(HEADLINE_CHANGES);
      await page.bringToFront();
      const uploadAt = await uploadSpeed(page);
      await uploadAt(SLOW_BYTES_A_SECOND);
      await page.locator("input[type=file]").setInputFiles(large);
      await untilUploading(page);
      await cluster.kill(owner);
      await uploadAt(UNLIMITED);
      await page.getByRole("link", { name: "large.bin" }).waitFor();
      // Also when all is over: people read slower than the rest is sent.
      await page.getByText(/^Failed over to n\d after/).waitFor();
      // The same picture comes to the page and to this test: one of them is first.
      assert.ok((await told) <= 1, "the page says at once what it is told");
      const pieces = createHash("sha256");
      for await (const piece of session.readFile("demo:/large.bin")) pieces.update(piece);
      assert.equal(pieces.digest("hex"), createHash("sha256").update(content).digest("hex"));

      await page.getByRole("link", { name: "Cluster" }).click();
      await page.getByRole("heading", { name: `${owner} is down.` }).waitFor();
      // Both change when a client comes back.
      const move = page.locator(".move", { hasText: `${owner} failed.` }).first();
      await until("the page has the times of holdfast failovers", WITHIN_MS, async () => {
        const rows = await cluster.items<FailoverRow>("failovers");
        const told = rows.findLast(({ kind, from }) => kind === "failover" && from === owner);
        assert.ok(told);
        const { pauseMs, detectMs, electMs, fenceMs, reassignMs, reclaimMs, betweenMs } = told;
        const times = [pauseMs, detectMs, electMs, fenceMs, reassignMs + reclaimMs + betweenMs];
        assert.deepEqual(
          await move.locator("strong, li b").allTextContents(),
          times.filter((ms) => ms > 0).map(fineDuration),
        );
        return true;
      });
      await page.setViewportSize({ width: 390, height: 800 });
      assert.ok(
        await page.evaluate("document.documentElement.scrollWidth <= innerWidth"),
        "no sideways scrolling",
      );
      assert.ok(await page.evaluate("globalThis.isFirst"), "it was loaded again");
      assert.deepEqual(faults, []);
    } finally {
      await browser.close();
    }
  });
});
