import assert from "node:assert/strict";
import { type ChildProcess, spawn, spawnSync } from "node:child_process";
import { once } from "node:events";
import { appendFileSync, existsSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { Browser, Page } from "playwright-core";
import { localConfig } from "../../src/cli/local-cluster.js";
import { connect } from "../../src/client/index.js";
import { type CertificateFiles, TestAuthority } from "./certificates.js";
import { bin, TestCluster } from "./cluster.js";

const CHROMIUM = process.env["CHROMIUM"] ?? "/usr/bin/chromium";
const WITHIN_MS = 60_000;

describe("holdfast console where operators are told apart", function () {
  this.timeout(240_000);
  let cluster: TestCluster;
  let authority: TestAuthority;
  let browser: Browser;
  let page: Page;
  const commands: ChildProcess[] = [];

  before(async function () {
    const playwright = await import("playwright-core").catch(() => null);
    if (playwright === null || !existsSync(CHROMIUM) || spawnSync("openssl", ["version"]).status !== 0) {
      process.stdout.write(`\nSKIPPED: the console of a viewer: it takes openssl and ${CHROMIUM}\n`);
      return this.skip();
    }
    cluster = await TestCluster.create(1);
    authority = new TestAuthority(cluster.folder);
    const { ca, cert, key } = authority.issue("n1", "IP:127.0.0.1");
    appendFileSync(
      cluster.node("n1").config,
      `tls: { ca: ${ca}, cert: ${cert}, key: ${key}, operators: [ops] }\n`,
    );
    cluster.startAll();
    browser = await playwright.chromium.launch({
      executablePath: CHROMIUM,
      args: ["--disable-gpu", "--disable-background-networking", "--disable-component-update"],
    });
    page = await browser.newPage();
    page.setDefaultTimeout(WITHIN_MS);
    await cluster.untilReady();
  });
  after(async () => {
    for (const command of commands) command.kill("SIGKILL");
    await browser?.close();
    await cluster?.destroy();
  });

  async function visitAs(files?: CertificateFiles, endpoints = cluster.endpoints): Promise<void> {
    const tls = files ? ["--tls-ca", files.ca, "--tls-cert", files.cert, "--tls-key", files.key] : [];
    const args = [bin, "--endpoints", endpoints, ...tls, "console", "--no-browser"];
    const command = spawn(process.execPath, args, { stdio: ["ignore", "pipe", "ignore"] });
    commands.push(command);
    const [address] = await once(command.stdout, "data");
    await page.goto(String(address).trim());
  }

  it("greys the changes for who is no operator, says why, and refuses one that is made by hand", async () => {
    const alice = authority.issue("alice");
    await visitAs(alice);
    await page.getByRole("button", { name: "Drain", disabled: true }).waitFor();
    await page.getByText("your certificate is not among tls.operators").waitFor();
    const pictures = process.env["PICTURES"];
    if (pictures !== undefined) await page.screenshot({ path: join(pictures, "viewer.png") });
    const tls = { ca: readFileSync(alice.ca), cert: readFileSync(alice.cert), key: readFileSync(alice.key) };
    const session = await connect({ nodes: [cluster.endpoints], tls, deadlineMs: WITHIN_MS });
    try {
      await session.open("demo:/open", { disposition: "create" });
      await page.getByRole("link", { name: "Open files" }).click();
      for (const name of ["Move…", "Close…"])
        await page.getByRole("button", { name, disabled: true }).waitFor();
    } finally {
      await session.close();
    }
    await page.getByRole("link", { name: "Shares" }).click();
    await page.getByRole("img", { name: /% used$/ }).waitFor();
    await page.getByRole("button", { name: "Mount…", disabled: false }).waitFor();
    for (const name of ["Add share", "Change…", "Remove…"])
      await page.getByRole("button", { name, disabled: true }).waitFor();
    const share = { headers: { "x-holdfast-console": "1" }, data: { action: "remove", name: "demo" } };
    assert.equal((await page.request.post(new URL("/share", page.url()).href, share)).status(), 403);
    await page.getByRole("link", { name: "Audit" }).click();
    await page.getByText(/^ReadAudit is for operators/).waitFor();
    await page.getByRole("link", { name: "Users" }).click();
    await page.getByText(/^ListUsers is for operators/).waitFor();
    assert.ok(await page.getByRole("button", { name: "Add user" }).isHidden());
    const user = {
      headers: { "x-holdfast-console": "1" },
      data: { action: "passwd", name: "eve", value: "x" },
    };
    assert.equal((await page.request.post(new URL("/user", page.url()).href, user)).status(), 403);
    const change = { headers: { "x-holdfast-console": "1" }, data: { kind: "drain", target: "n1" } };
    const plan = await page.request.post(new URL("/plan", page.url()).href, change);
    const confirmed = { ...change, data: { ...change.data, ...((await plan.json()) as { hash: string }) } };
    assert.equal((await page.request.post(new URL("/change", page.url()).href, confirmed)).status(), 403);
  });

  it("greys nothing for an operator", async () => {
    await visitAs(authority.issue("ops"));
    await page.getByRole("button", { name: "Drain", disabled: false }).waitFor();
    assert.ok(await page.getByRole("note").isHidden());
  });

  it("tells an operator how to turn the audit log on, and that there is no domain", async () => {
    await page.getByRole("link", { name: "Audit" }).click();
    await page.getByText("The audit log is off at n1. Add audit: { file:").waitFor();
    await page.getByRole("link", { name: "Users" }).click();
    await page.getByText("No node that responds has a domain.").waitFor();
  });

  it("says what is missing to who has no certificate", async () => {
    await visitAs();
    await page.getByRole("heading", { name: "No node responds." }).waitFor();
    await page.getByText(/TLS|certificate/).waitFor();
  });

  it("hides the pages for files on coordinators alone", async () => {
    const alone = await TestCluster.create(1);
    try {
      const node = alone.node("n1");
      writeFileSync(node.config, `${localConfig(node, alone.nodes, [])}roles: [coordinator]\n`);
      alone.startAll();
      await alone.untilReady();
      await visitAs(undefined, alone.endpoints);
      await page.getByRole("heading", { name: "n1 is up." }).waitFor();
      const pages = await page.getByRole("navigation").getByRole("link").allInnerTexts();
      assert.deepEqual(pages, ["Cluster", "Locks and keys", "Users", "Audit"]);
    } finally {
      await alone.destroy();
    }
  });
});
