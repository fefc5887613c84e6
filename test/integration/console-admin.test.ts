import assert from "node:assert/strict";
import { spawn, spawnSync } from "node:child_process";
import {
  appendFileSync,
  existsSync,
  mkdirSync,
  readFileSync,
  rmSync,
  symlinkSync,
  utimesSync,
  writeFileSync,
} from "node:fs";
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
/** Markup and shell syntax, as far as a share's name may have them. */
const SHARE = "R&D's $(plans) &amp";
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
  const root = () => join(cluster.folder, "storage");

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
    const addresses = (await freePorts(12)).map((port) => `127.0.0.1:${port}`);
    cluster.nodes.forEach((node, i) => {
      const [console = "", smb = "", dav = ""] = addresses.slice(3 * i);
      // Each node reaches the share by a link of its own, which stands for that host's mount.
      const mount = join(cluster.folder, `mount-${node.name}`);
      symlinkSync(cluster.share, mount);
      const users = join(cluster.folder, USERS_FILE);
      const config = localConfig({ ...node, console, smb, dav }, cluster.nodes, mount, {}, users, "demo");
      // All nodes have this address, as hosts do when VRRP is blocked.
      const virtualIp = "virtualIp: 127.0.0.1\n";
      const more = [
        `audit: { file: ${join(node.data, "audit")} }`,
        `shareRoots: [${root()}]`,
        `nfs: { listen: "${addresses[9 + i]}" }`,
      ];
      if (i === 2) more.push(`domain: { name: OFFICE, keytab: ${join(node.data, "absent.keytab")} }`);
      writeFileSync(node.config, `${config}${virtualIp}${more.join("\n")}\n`);
    });
    mkdirSync(join(root(), "plans"), { recursive: true });
    writeFileSync(join(root(), "plans", "budget.txt"), "today");
    for (const [day, content] of [
      ["01", "first"],
      ["02", "the second"],
      ["03", "the second"],
    ] as const) {
      const snapshot = join(root(), "snapshots", `@GMT-2020.03.${day}-12.00.00`);
      mkdirSync(snapshot, { recursive: true });
      writeFileSync(join(snapshot, "budget.txt"), content);
      utimesSync(join(snapshot, "budget.txt"), content.length, content.length);
    }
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

  const dialog = () => page.getByRole("dialog");
  const press = (name: string) => dialog().getByRole("button", { name, exact: true }).click();
  const field = (label: string | RegExp) => dialog().getByRole("textbox", { name: label, exact: true });
  const rejection = () => dialog().locator("[role=alert]:not(:empty)").innerText();
  /** A node that was slow to respond leaves a warning. */
  const untilChanged = async () => {
    await dialog().locator("form:has([role=alert]:empty)").waitFor({ state: "hidden" });
    assert.deepEqual(await dialog().getByRole("alert").allInnerTexts(), []);
    if (await dialog().isVisible()) await press("Close");
  };
  const settingsOf = async (share: string) =>
    (await cluster.items<{ name: string; settings: Record<string, unknown> }>("shares")).find(
      ({ name }) => name === share,
    )?.settings;

  /** PICTURES=directory keeps screenshots. */
  async function fitsEveryWidth(name: string): Promise<void> {
    for (const width of [390, 1100]) {
      await page.setViewportSize({ width, height: 860 });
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
    await row("demo").getByRole("button", { name: "Mount…", disabled: false }).click();
    assert.equal(await field("Server").inputValue(), "127.0.0.1");
    assert.equal(await command("WebDAV"), webdav);
    assert.equal(await page.locator('dt:text-is("NFS")').count(), 0);
    const [program = "", ...args] = (await command("smbclient"))
      .replace("USER", `demo%${password}`)
      .split(" ");
    await press("Close");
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
    const submit = async (...values: string[]) => {
      for (const [i, value] of values.entries()) await dialog().locator("input").nth(i).fill(value);
      await dialog().locator("button[type=submit]").click();
    };
    const click = (name: string) => row("anna").getByRole("button", { name }).click();

    await page.goto(`${origin}/#users`);
    await page.getByRole("button", { name: "Add user" }).click();
    await submit("anna", PASSWORD, "a typo");
    await dialog().getByText("The two passwords differ.").waitFor();
    await submit("Demo", PASSWORD, PASSWORD);
    await dialog()
      .getByText(/user Demo already exists/)
      .waitFor();
    await submit("anna", PASSWORD, PASSWORD);
    await row("anna").getByText("SMB, WebDAV").waitFor();
    await logsIn(PASSWORD, true);

    await click("Add group");
    await submit("sales");
    await row("anna").getByText("sales").waitFor();
    await click("New token");
    await submit("phone");
    const token = await dialog().locator(".token").innerText();
    await dialog().getByRole("button", { name: "Close" }).click();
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

  it("shows what keeps the users of the domain out, at which node", async () => {
    await page.goto(`${origin}/#users`);
    await row(/n3.*OFFICE.*problem.*Kerberos: /).waitFor();
  });

  it("adds a share; what the nodes reject stays in the form, with the reason", async () => {
    await page.goto(`${origin}/#shares`);
    await page.getByRole("button", { name: "Add share" }).click();
    await field("Name").fill(SHARE);
    await field(/^Directory/).fill("<b>absent");
    await field("Users").fill("user:demo, sid:S-1-5-32-544");
    await field("NFS exports").fill("127.0.0.0/8=user:demo");
    await dialog().getByLabel("Windows ACLs").check();
    await field(/^Other settings/).fill("offlineFiles");
    await press("Add");
    assert.match(await rejection(), /offlineFiles is not FIELD=VALUE/);
    await field(/^Other settings/).fill(`offlineFiles=manual\nsnapshots=${join(root(), "snapshots")}`);
    await press("Add");
    assert.match(await rejection(), /<b>absent at n\d: ENOENT/);
    await fitsEveryWidth("share-form");
    await field(/^Directory/).fill("plans");
    await press("Add");
    await untilChanged();
    await row(SHARE)
      .filter({ hasText: /healthy.*B of .*B.*demo, .*ACLsNFS/ })
      .waitFor();
    assert.equal((await settingsOf(SHARE))?.["path"], join(root(), "plans"));
  });

  it("changes the fields that were edited, and keeps all others, also those changed meanwhile", async () => {
    await row(SHARE).getByRole("button", { name: "Change…" }).click();
    assert.equal((await cluster.cli("shares", "set", SHARE, "--networks", "127.0.0.0/8")).code, 0);
    const { offlineFiles, ...before } = (await settingsOf(SHARE)) ?? {};
    assert.equal(offlineFiles, "manual");
    await field("Writers").fill("demo");
    await press("Save");
    assert.match(await rejection(), /demo is among its writers, but not among its users/);
    // Longer than the console's other fields may be.
    const writers = ["user:demo", ...Array.from({ length: 50 }, (_, i) => `sid:S-1-5-21-1-2-3-${1000 + i}`)];
    for (const list of ["Users", "Writers"]) await field(list).fill(writers.join(","));
    await field(/^Other settings/).fill(`snapshots=${join(root(), "snapshots")}`);
    await press("Save");
    await untilChanged();
    await row(SHARE)
      .getByText(/^writers: demo, .* and 48 more/)
      .waitFor();
    assert.deepEqual(await settingsOf(SHARE), { ...before, users: writers, writers });
    assert.equal((await cluster.cli("shares", "set", SHARE, "--writers", "user:demo")).code, 0);
    await row(SHARE).getByText("writers: demo", { exact: true }).waitFor();
    await fitsEveryWidth("shares");
  });

  it("gives a share's mount commands for any server, with its name as one word", async () => {
    await row(SHARE).getByRole("button", { name: "Mount…" }).click();
    await field("Server").fill("files.example");
    const words = async (client: string) =>
      spawnSync("sh", ["-c", `printf '%s\\n' ${await command(client)}`], { encoding: "utf8" }).stdout.split(
        "\n",
      );
    assert.equal((await words("Linux"))[3], `//files.example/${SHARE}`);
    assert.equal((await words("NFS"))[5], `files.example:/${SHARE}`);
    await fitsEveryWidth("mount");
    await press("Close");
  });

  it("shows a file's ACL by names, and its previous versions", async () => {
    await row(SHARE).getByRole("link").click();
    await row("budget.txt").waitFor();
    await page
      .locator("input[type=file]")
      .setInputFiles({ name: "mine.txt", mimeType: "", buffer: Buffer.from("mine") });
    const owner = dialog().locator('dt:text-is("Owner") + dd .account');
    // A lookup that takes long leaves the SID for this time.
    await until("the owner has a name", WITHIN_MS, async () => {
      if (await dialog().isVisible()) await press("Close");
      await row("mine.txt").getByRole("button", { name: "Details" }).click();
      return (await owner.innerText()) === "LOCAL\\demo";
    });
    assert.match((await owner.getAttribute("title")) ?? "", /^S-1-5-21-/);
    await dialog().getByText("No recent snapshot has it.").waitFor();
    await press("Close");

    await row("budget.txt").getByRole("button", { name: "Details" }).click();
    await dialog()
      .locator("tr", { hasText: /(Everyone|S-1-1-0).*allow/ })
      .waitFor();
    const versions = dialog().getByRole("link");
    await versions.first().waitFor();
    assert.equal(await versions.count(), 2);
    await fitsEveryWidth("details");
    const [download] = await Promise.all([page.waitForEvent("download"), versions.last().click()]);
    assert.equal(readFileSync(await download.path(), "utf8"), "first");
    await press("Close");
  });

  it("says why a share has no ACLs and no previous versions", async () => {
    await page.goto(`${origin}/#files`);
    await row("demo").getByRole("button", { name: "Details" }).click();
    await dialog().getByText("share demo has no ACLs").waitFor();
    await dialog().getByText("they need the share's setting snapshots").waitFor();
    await press("Close");
  });

  it("removes a share after a question, and leaves its directory", async () => {
    await page.goto(`${origin}/#shares`);
    await row(SHARE).getByRole("button", { name: "Remove…" }).click();
    await dialog()
      .getByText(`The directory ${join(root(), "plans")} and its files stay`)
      .waitFor();
    assert.ok(await settingsOf(SHARE));
    await until("the download has closed its file", WITHIN_MS, async () =>
      (await cluster.items("handles")).every(({ share }) => share !== SHARE),
    );
    await press("Remove");
    await untilChanged();
    await row(SHARE).waitFor({ state: "detached" });
    assert.equal(await settingsOf(SHARE), undefined);
    assert.ok(existsSync(join(root(), "plans", "mine.txt")));
  });

  it("shows the audit lines of all nodes, with the operator who changed a share", async () => {
    const line = { time: new Date().toISOString(), protocol: "smb", address: "192.0.2.7", result: "ok" };
    const sid = "S-1-5-21-1-2-3-1104";
    const ofDomain = {
      ...line,
      user: `sid:${sid}`,
      userName: "OFFICE\\anna",
      action: "delete",
      share: "demo",
      path: "/<i>x",
    };
    appendFileSync(join(cluster.node("n2").data, "audit"), `{"time":"cut\n${JSON.stringify(ofDomain)}\n`);
    await until("the removal is in the log", WITHIN_MS, () =>
      readFileSync(join(cluster.node("n1").data, "audit"), "utf8").includes("share remove"),
    );
    // Every node checks a change first, and its line says so.
    assert.match(readFileSync(join(cluster.node("n3").data, "audit"), "utf8"), /"checkOnly":"true"/);
    await page.getByRole("link", { name: "Audit" }).click();
    // A node that responds late is left out.
    await until("all nodes' lines are read", WITHIN_MS, async () => {
      await page.reload();
      return (await page.locator(".notes p").first().innerText()).endsWith("newest first, of n1, n2, n3.");
    });
    await row(/OFFICE\\anna.*n2.*demo:\/<i>x/)
      .getByTitle(sid)
      .waitFor();
    await row(/democonsole.*n1ok.*share remove/).waitFor();
    await fitsEveryWidth("audit");
    await page.getByRole("searchbox").fill("office");
    await row("share remove").waitFor({ state: "detached" });
    await row("OFFICE").waitFor();
  });

  it("shows which host has lost its mount, and the free space that the others see", async () => {
    await page.goto(`${origin}/#shares`);
    await row("demo").getByText("healthy").waitFor();
    rmSync(join(cluster.folder, "mount-n3"));
    await row(/n3: failed.*mount-n3.*is the storage mounted\?/).waitFor();
    await page.reload();
    await row("n3: failed")
      .getByRole("img", { name: /% used$/ })
      .waitFor();
    await fitsEveryWidth("shares-failed");
  });
});
