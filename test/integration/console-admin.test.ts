import assert from "node:assert/strict";
import { spawn, spawnSync } from "node:child_process";
import { existsSync, readFileSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { Browser, Page } from "playwright-core";
import { demoPassword, USERS_FILE } from "../../src/cli/demo-user.js";
import { localConfig } from "../../src/cli/local-cluster.js";
import { connect } from "../../src/client/index.js";
import { LeaseBit } from "../../src/wire/lease-state.js";
import { sambaConfig } from "../protocols/smb/samba.js";
import { ended, freePorts, TestCluster, until } from "./cluster.js";

const CHROMIUM = process.env["CHROMIUM"] ?? "/usr/bin/chromium";
const WITHIN_MS = 60_000;
const PASSWORD = "correct horse";
const LOCK_INFO =
  '<lockinfo xmlns="DAV:"><lockscope><exclusive/></lockscope><locktype><write/></locktype></lockinfo>';

const basic = (user: string, secret: string) => ({
  authorization: `Basic ${Buffer.from(`${user}:${secret}`).toString("base64")}`,
});

describe("the console's pages for administrators", function () {
  this.timeout(240_000);
  let cluster: TestCluster;
  let browser: Browser;
  let page: Page;
  let origin: string;
  let webdav: string;
  let password: string;
  const faults: string[] = [];

  before(async function () {
    const playwright = await import("playwright-core").catch(() => null);
    if (playwright === null || !existsSync(CHROMIUM) || spawnSync("smbclient", ["--version"]).status !== 0) {
      process.stdout.write(
        `\nSKIPPED: the console's shares and users: they need smbclient and ${CHROMIUM}\n`,
      );
      return this.skip();
    }
    cluster = await TestCluster.create();
    password = (await demoPassword(cluster.folder)) ?? "";
    const addresses = (await freePorts(9)).map((port) => `127.0.0.1:${port}`);
    cluster.nodes.forEach((node, i) => {
      const [console = "", smb = "", dav = ""] = addresses.slice(3 * i);
      // Each node reaches the share by a link of its own, which stands for that host's mount.
      const mount = join(cluster.folder, `mount-${node.name}`);
      symlinkSync(cluster.share, mount);
      const users = join(cluster.folder, USERS_FILE);
      const config = localConfig({ ...node, console, smb, dav }, cluster.nodes, mount, {}, users, "demo");
      // All nodes have this address, as hosts do when VRRP is blocked.
      const virtualIp = "virtualIp: 127.0.0.1\n";
      writeFileSync(node.config, `${config}${virtualIp}audit: { file: ${join(node.data, "audit")} }\n`);
    });
    origin = `http://${addresses[0]}`;
    webdav = `http://${addresses[2]}/demo`;
    cluster.startAll();
    browser = await playwright.chromium.launch({
      executablePath: CHROMIUM,
      args: ["--disable-gpu", "--disable-background-networking", "--disable-component-update"],
    });
    page = await browser.newPage({ httpCredentials: { username: "demo", password } });
    page.setDefaultTimeout(WITHIN_MS);
    page.on("pageerror", (error) => faults.push(String(error)));
    await cluster.untilReady();
  });
  afterEach(() => assert.deepEqual(faults, []));
  after(async () => {
    await browser?.close();
    await cluster?.destroy();
  });

  const row = (text: string | RegExp) => page.locator("tbody tr", { hasText: text });
  const command = (client: string) => page.locator(`dt:text-is("${client}") + dd`).innerText();

  /** PICTURES=directory keeps screenshots. */
  async function fitsEveryWidth(name: string): Promise<void> {
    for (const width of [390, 1100]) {
      await page.setViewportSize({ width, height: 640 });
      assert.equal(await page.evaluate("document.documentElement.scrollWidth - innerWidth"), 0, name);
      const directory = process.env["PICTURES"];
      if (directory !== undefined)
        await page.screenshot({ path: join(directory, `${name}-${width}.png`), fullPage: true });
    }
  }

  it("marks the holders of the virtual IP, and warns of several", async () => {
    await page.goto(origin);
    await page.getByText("the virtual IP 127.0.0.1 is on several hosts (n1, n2, n3)").waitFor();
    assert.equal(await row("virtual IP").count(), 3);
    await fitsEveryWidth("virtual-ip");
  });

  it("gives mount commands that work, and shows each open file's user, protocol, lease and locks", async () => {
    await page.goto(`${origin}/#shares`);
    assert.equal(await command("WebDAV"), webdav);
    const [program = "", ...args] = (await command("smbclient"))
      .replace("USER", `demo%${password}`)
      .split(" ");
    const smbclient = spawn(program, ["-s", sambaConfig(cluster.folder), ...args]);
    const exited = ended(smbclient);
    const session = await connect({ nodes: cluster.endpoints.split(","), clientName: "billing" });
    try {
      await session.writeFile("demo:/report.docx", Buffer.from("report"));
      smbclient.stdin.write("open report.docx\n");
      const lock = { method: "LOCK", headers: basic("demo", password), body: LOCK_INFO };
      assert.equal((await fetch(`${webdav}/plan.odt`, lock)).status, 201);
      const ledger = await session.open("demo:/ledger.db", {
        disposition: "create",
        shareMode: { read: true },
        lease: { key: Buffer.alloc(16, 1), state: LeaseBit.read | LeaseBit.handle, version: 2 },
      });
      for (const offset of [0, 100, 200, 300])
        await ledger.lock({ offset, length: 10 }, { exclusive: offset === 0 });

      await page.getByRole("link", { name: "Open files" }).click();
      await row(/Lock 0–9 exclusive.*100–109 shared.*200–209 shared.*and 1 more/).waitFor();
      const cells = async (file: string) => {
        await row(file).waitFor();
        return (await row(file).locator("td").allInnerTexts()).slice(1, 5).map((text) => text.split("\n")[0]);
      };
      assert.deepEqual(await cells("ledger.db"), ["billing", "gRPC", "read", "RH"]);
      assert.deepEqual((await cells("report.docx")).slice(0, 2), ["demo", "SMB"]);
      assert.deepEqual((await cells("plan.odt")).slice(0, 2), ["demo", "WebDAV"]);
      await fitsEveryWidth("open-files");
    } finally {
      smbclient.stdin.end();
      await exited;
      await session.close();
    }
  });

  it("adds a user, who then logs in; gives and revokes a token; disables and removes the user", async () => {
    const logsIn = (secret: string, expected: boolean) =>
      until(`anna's login is ${expected ? "accepted" : "rejected"}`, WITHIN_MS, async () => {
        const { status } = await fetch(webdav, { method: "HEAD", headers: basic("anna", secret) });
        return expected ? status === 200 : status === 401;
      });
    const dialog = page.getByRole("dialog");
    const submit = async (...values: string[]) => {
      for (const [i, value] of values.entries()) await dialog.locator("input").nth(i).fill(value);
      await dialog.locator("button[type=submit]").click();
    };
    const click = (name: string) => row("anna").getByRole("button", { name }).click();

    await page.goto(`${origin}/#users`);
    await page.getByRole("button", { name: "Add user" }).click();
    await submit("anna", PASSWORD, "a typo");
    await dialog.getByText("The two passwords differ.").waitFor();
    await submit("Demo", PASSWORD, PASSWORD);
    await dialog.getByText(/user Demo already exists/).waitFor();
    await submit("anna", PASSWORD, PASSWORD);
    await row("anna").getByText("SMB, WebDAV").waitFor();
    await logsIn(PASSWORD, true);

    await click("Add group");
    await submit("sales");
    await row("anna").getByText("sales").waitFor();
    await click("New token");
    await submit("phone");
    const token = await dialog.locator(".token").innerText();
    await dialog.getByRole("button", { name: "Close" }).click();
    await logsIn(token, true);
    await fitsEveryWidth("users");
    await click("Revoke token phone");
    await submit();
    await row("phone").waitFor({ state: "detached" });
    await logsIn(token, false);

    await click("Disable anna");
    await submit();
    await row("anna").getByText("disabled").waitFor();
    await logsIn(PASSWORD, false);
    await click("Remove anna from sales");
    await submit();
    await row("sales").waitFor({ state: "detached" });
    await click("Remove anna");
    await submit();
    await row("anna").waitFor({ state: "detached" });

    const headers = { ...basic("demo", password), "x-holdfast-console": "1" };
    const body = `{"action":"add","name":"ben","value":${PASSWORD}}`;
    assert.equal((await fetch(`${origin}/user`, { method: "POST", headers, body })).status, 422);
    const audit = () => readFileSync(join(cluster.node("n1").data, "audit"), "utf8");
    await until("the audit log has the last request", WITHIN_MS, () => audit().includes("is not JSON"));
    assert.match(audit(), /"kind":"user add-token"/);
    for (const secret of ["correct", token]) assert.ok(!audit().includes(secret));
  });

  it("shows which host has lost its mount", async () => {
    await page.goto(`${origin}/#shares`);
    for (const node of ["n1", "n2", "n3"]) await row(`mount-${node}`).getByText("healthy").waitFor();
    rmSync(join(cluster.folder, "mount-n3"));
    await row(/mount-n3.*failed.*is the storage mounted\?/).waitFor();
    await row("mount-n2").getByText("healthy").waitFor();
    await page.getByLabel("Server").fill("files.example");
    assert.match(
      await command("Linux"),
      /^mount -t cifs \/\/files\.example\/demo \/mnt -o port=\d+,username=USER,/,
    );
    await fitsEveryWidth("shares");
  });
});
