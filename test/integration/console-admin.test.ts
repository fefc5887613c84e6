import assert from "node:assert/strict";
import { spawn, spawnSync } from "node:child_process";
import {
  appendFileSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  symlinkSync,
  utimesSync,
  writeFileSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import type { Browser, Page } from "playwright-core";
import { demoPassword, USERS_FILE } from "../../src/cli/demo-user.js";
import { isFree } from "../../src/cli/free-port.js";
import { CONSOLE_OFFSET, localConfig, localNodes, NFS_OFFSET } from "../../src/cli/local-cluster.js";
import { connect } from "../../src/client/index.js";
import { LeaseBit } from "../../src/wire/lease-state.js";
import { NfsTalker, overTcp } from "../protocols/nfs/client.js";
import * as ops from "../protocols/nfs/operations.js";
import { sambaConfig } from "../protocols/smb/samba.js";
import { bin, ended, freePorts, TestCluster, until } from "./cluster.js";
import { addHome, addHomeShare } from "./home-in-browser.js";

const CHROMIUM = process.env["CHROMIUM"] ?? "/usr/bin/chromium";
const WITHIN_MS = 60_000;
/** The browser loads the machine, and smbclient's open file would end with its node's lease. */
const LONG_LEASE = { leaseMs: 10_000 };
const PASSWORD = "correct horse";
/** Markup and shell syntax, as far as a share's name may have them. */
const SHARE = "R&D's $(plans) &amp";
const LOCK_INFO =
  '<lockinfo xmlns="DAV:"><lockscope><exclusive/></lockscope><locktype><write/></locktype></lockinfo>';

const basic = (user: string, secret: string) => ({
  authorization: `Basic ${Buffer.from(`${user}:${secret}`).toString("base64")}`,
});

let browser: Browser;
let page: Page;
const faults: string[] = [];

/** False if a program is missing. */
async function launch(): Promise<boolean> {
  const playwright = await import("playwright-core").catch(() => null);
  if (playwright === null || !existsSync(CHROMIUM) || spawnSync("smbclient", ["--version"]).status !== 0) {
    process.stdout.write(`\nSKIPPED: the console's shares and users: they need smbclient and ${CHROMIUM}\n`);
    return false;
  }
  browser = await playwright.chromium.launch({
    executablePath: CHROMIUM,
    args: ["--disable-gpu", "--disable-background-networking", "--disable-component-update"],
  });
  return true;
}

async function signIn(password: string): Promise<void> {
  page = await browser.newPage({ httpCredentials: { username: "demo", password } });
  page.setDefaultTimeout(WITHIN_MS);
  page.on("pageerror", (error) => faults.push(String(error)));
}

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
/** PICTURES=directory keeps screenshots. */
async function fitsEveryWidth(name: string): Promise<void> {
  for (const width of [390, 1100]) {
    await page.setViewportSize({ width, height: 860 });
    assert.equal(await page.evaluate("document.documentElement.scrollWidth - innerWidth"), 0, name);
    assert.equal(
      await dialog().evaluateAll((all) => all.some((each) => each.scrollWidth > each.clientWidth)),
      false,
      name,
    );
    const directory = process.env["PICTURES"];
    if (directory !== undefined)
      await page.screenshot({ path: join(directory, `${name}-${width}.png`), fullPage: true });
  }
}

const group = (name: string) => dialog().getByRole("group", { name, exact: true });

async function chooseAccount(list: string, label: string): Promise<void> {
  await group(list).getByRole("button", { name: /^Add/ }).click();
  await group(list).getByRole("combobox").last().selectOption({ label });
}

async function typeAccount(list: string, text: string): Promise<void> {
  await chooseAccount(list, "Of a domain, or another…");
  await group(list).getByRole("textbox").last().fill(text);
}

async function addExport(network: string, account: string): Promise<void> {
  await chooseAccount("NFS exports", account);
  await group("NFS exports").getByRole("textbox", { name: "Network" }).last().fill(network);
}

describe("the console's pages for administrators", function () {
  this.timeout(240_000);
  let cluster: TestCluster;
  let origin: string;
  let webdav: string;
  let password: string;
  const root = () => join(cluster.folder, "storage");

  before(async function () {
    if (!(await launch())) return this.skip();
    cluster = await TestCluster.create();
    password = (await demoPassword(cluster.folder)) ?? "";
    const addresses = (await freePorts(12)).map((port) => `127.0.0.1:${port}`);
    cluster.nodes.forEach((node, i) => {
      const [console = "", smb = "", dav = ""] = addresses.slice(3 * i);
      // Each node reaches the share by a link of its own, which stands for that host's mount.
      const mount = join(cluster.folder, `mount-${node.name}`);
      symlinkSync(cluster.share, mount);
      const users = join(cluster.folder, USERS_FILE);
      const config = localConfig(
        { ...node, console, smb, dav },
        cluster.nodes,
        mount,
        LONG_LEASE,
        users,
        "demo",
      );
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
    mkdirSync(join(root(), "plans"), { recursive: true, mode: 0o700 });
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
    await signIn(password);
    await cluster.untilReady();
  });
  afterEach(() => assert.deepEqual(faults, []));
  after(async () => {
    await browser?.close();
    await cluster?.destroy();
  });

  const settingsOf = async (share: string) =>
    (await cluster.items<{ name: string; settings: Record<string, unknown> }>("shares")).find(
      ({ name }) => name === share,
    )?.settings;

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
    await click("Set ids");
    await dialog().getByLabel("uid:gid").fill("2001:0");
    await dialog().getByLabel("gid of sales").fill("3000");
    await fitsEveryWidth("user-ids");
    await press("Save");
    await row("anna").getByText("sales (3000)").waitFor();
    await row("anna").getByText("2001:0").waitFor();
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
    const rejected = async (data: object) =>
      (await fetch(`${origin}/user`, { method: "POST", headers, body: JSON.stringify(data) })).text();
    assert.match(await rejected({ action: "passwd", name: "anna", value: PASSWORD }), /has no user anna/);
    assert.match(await rejected({ action: "disable", name: "Demo", value: "" }), /would shut yourself out/);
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
    await dialog().getByLabel("Create the directory").uncheck();
    await chooseAccount("Users", "demo");
    await typeAccount("Users", "sid:S-1-5-32-544");
    await addExport("127.0.0.0/8", "demo");
    await dialog().getByLabel("Windows ACLs").check();
    await field(/^Other settings/).fill("offlineFiles");
    await press("Add");
    assert.match(await rejection(), /^Other settings: offlineFiles is not FIELD=VALUE/);
    await field(/^Other settings/).fill("offlineFiles=manual");
    await field(/^Snapshots/).fill(join(root(), "snapshots"));
    await press("Add");
    assert.match(await rejection(), /^Directory: .*<b>absent at n\d: ENOENT/);
    await fitsEveryWidth("share-form");
    await field(/^Directory/).fill("plans");
    await press("Add");
    await untilChanged();
    await row(SHARE)
      .filter({ hasText: /healthy.*B of .*B.*demo, .*ACLsNFS to 127.0.0.0\/8 as demo/ })
      .waitFor();
    assert.equal((await settingsOf(SHARE))?.["path"], join(root(), "plans"));
  });

  it("shows a share again that was changed meanwhile, and changes only the fields that were edited", async () => {
    await row(SHARE).getByRole("button", { name: "Change…" }).click();
    await field(/^Other settings/).waitFor();
    assert.equal((await cluster.cli("shares", "set", SHARE, "--networks", "127.0.0.0/8")).code, 0);
    const { offlineFiles, ...before } = (await settingsOf(SHARE)) ?? {};
    assert.equal(offlineFiles, "manual");
    await dialog().getByLabel("Hide from lists").check();
    await press("Save");
    await dialog().getByText("The share was changed meanwhile").waitFor();
    await typeAccount("Writers", "user:ben");
    await press("Save");
    assert.match(await rejection(), /^Writers: user:ben is among its writers, but not among its users/);
    // Longer than the console's other fields may be.
    const writers = ["user:demo", ...Array.from({ length: 50 }, (_, i) => `sid:S-1-5-21-1-2-3-${1000 + i}`)];
    await group("Users").getByRole("button", { name: "Remove this row" }).last().click();
    await group("Users").getByRole("button", { name: "Remove this row" }).click();
    await typeAccount("Users", writers.join(","));
    await group("Writers").getByRole("textbox").fill(writers.join(","));
    await field(/^Other settings/).fill("");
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
    // Every node checks a command's change first, and its line says so.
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

describe("a share's whole life in the console of up --nfs", function () {
  this.timeout(240_000);
  let directory: string;
  let base: number;
  let stop: (() => Promise<unknown>) | undefined;
  let nfs: NfsTalker | undefined;
  const root = (...names: string[]) => join(directory, "data", "shares", ...names);

  before(async function () {
    if (!(await launch())) return this.skip();
    directory = mkdtempSync(join(tmpdir(), "holdfast-it-"));
    base = await until("the ports are free", WITHIN_MS, async () => {
      const [first = 0] = await freePorts(1);
      const addresses = localNodes(directory, first, 3, true).flatMap((node) => [
        node.grpc,
        node.http,
        node.smb,
        node.dav,
        node.console,
        node.nfs,
      ]);
      const free = await Promise.all(addresses.map((address) => isFree(Number(address?.split(":")[1]))));
      return free.every(Boolean) ? first : null;
    });
    const up = spawn(process.execPath, [bin, "up", "--nfs", "--base-port", String(base)], { cwd: directory });
    const end = ended(up);
    stop = () => {
      up.kill("SIGTERM");
      return end;
    };
    let said = "";
    up.stdout.on("data", (text: string) => (said += text));
    await until("up says what to try", 120_000, () => said.includes("Ctrl-C") || up.exitCode !== null);
    if (up.exitCode !== null) assert.fail((await end).stderr);
    await signIn(/User demo, password (\S+)/.exec(said)?.[1] ?? "");
    await page.goto(`http://127.0.0.1:${base + CONSOLE_OFFSET}/`);
  });
  afterEach(() => assert.deepEqual(faults, []));
  after(async () => {
    await nfs?.disconnect();
    await browser?.close();
    await stop?.();
    if (directory !== undefined) rmSync(directory, { recursive: true, force: true });
  });

  const turnTo = (name: string) => page.getByRole("link", { name, exact: true }).click();
  const change = () => row("plans").getByRole("button", { name: "Change…", disabled: false }).click();
  const untilHealthy = (share: string) => row(share).getByText("healthy").waitFor();
  const mount = async () => {
    await nfs?.disconnect();
    const dial = () => until("NFS accepts a connection", WITHIN_MS, () => overTcp(base + NFS_OFFSET));
    nfs = new NfsTalker(dial, "host", (nfs?.boot ?? 0) + 1);
    return nfs.mount("plans");
  };

  it("begins with a name, for which it creates a directory; a rejected form names its field, and creates none", async () => {
    await turnTo("Users");
    await page.getByRole("button", { name: "Add user" }).click();
    for (const [i, value] of ["k8s", PASSWORD, PASSWORD].entries())
      await dialog().locator("input").nth(i).fill(value);
    await press("Add");
    await row("k8s").waitFor();

    await turnTo("Shares");
    await page.getByRole("button", { name: "Add share" }).click();
    await dialog().getByText(`Share root ${root()}`).waitFor();
    await dialog().getByText("every user at those addresses gets the account's rights").waitFor();
    await fitsEveryWidth("up-new-form");
    const rejected = async (why: RegExp) => {
      await press("Add");
      assert.match(await rejection(), why);
    };
    await field("Name").fill("Demo");
    await rejected(/^Name: share demo exists already/);
    await field("Name").fill("plans?");
    await rejected(/^Name\b.*80 characters/);
    await field("Name").fill("plans");
    await field("Directory").fill("../n1/plans");
    await rejected(/^Directory: .* is not below shareRoots/);
    await field("Directory").fill("");
    await addExport("client.example", "k8s");
    await rejected(/^NFS exports: "client.example" is not a network/);
    assert.match(await dialog().locator(".rejected").innerText(), /^NFS exports/);
    await fitsEveryWidth("up-rejected");
    await field("Network").fill(" 127.0.0.0/255.0.0.0 ");
    await field(/^Other settings/).fill("leases=some");
    await rejected(/^Other settings: leases/);
    await field(/^Other settings/).fill("");
    await field(/^Snapshots/).fill("/etc");
    await rejected(/^Snapshots/);
    assert.deepEqual(readdirSync(root()), []);
    await field(/^Snapshots/).fill("");
    await press("Add");
    await untilChanged();
    await untilHealthy("plans");
    await row("plans").getByText("NFS to 127.0.0.0/8 as k8s").waitFor();
    await (await mount()).mkdir("from NFS");
    assert.ok(existsSync(root("plans", "from NFS")));
  });

  it("offers the directories below the root, and closes a new one with ACLs to local users", async () => {
    mkdirSync(root("teams", "sales"), { recursive: true });
    await page.getByRole("button", { name: "Add share" }).click();
    await dialog()
      .getByRole("button", { name: /^plans ?shared$/, disabled: true })
      .waitFor();
    await fitsEveryWidth("up-directories");
    await press("teams");
    await press("sales");
    assert.deepEqual(
      [await field("Name").inputValue(), await field("Directory").inputValue()],
      ["sales", root("teams", "sales")],
    );
    await field("Directory").fill(root("teams", "sales", "2027"));
    await dialog().getByLabel("Windows ACLs").check();
    await press("Add");
    await untilChanged();
    await untilHealthy("sales");
    assert.equal(statSync(root("teams", "sales", "2027")).mode & 0o777, 0o700);
  });

  it("asks before it replaces several uploaded files", async () => {
    const names = ["a.txt", "b.txt", "c.txt"];
    for (const name of names) writeFileSync(root("plans", name), "old");
    await turnTo("Files");
    await row("plans").getByRole("link").click();
    await row("c.txt").waitFor();
    assert.ok(await page.getByRole("button", { name: "Restore…" }).isHidden(), "it has no snapshots");
    await page
      .locator("input[type=file]")
      .setInputFiles(names.map((name) => ({ name, mimeType: "", buffer: Buffer.from("new") })));
    await press("Replace");
    await until("all are replaced", WITHIN_MS, () =>
      names.every((name) => readFileSync(root("plans", name), "utf8") === "new"),
    );
    await page.getByRole("navigation", { name: "Pages" }).getByRole("link", { name: "Shares" }).click();
  });

  it("warns of an export that serves nobody, and makes one read-only", async () => {
    await change();
    await chooseAccount("Users", "demo");
    await press("Save");
    await untilChanged();
    await row("plans")
      .getByText(/serves nobody: user:k8s is not among/)
      .waitFor();
    assert.equal(await row("plans").getByText("healthy").count(), 0);
    await fitsEveryWidth("up-warning");

    await change();
    await chooseAccount("Users", "k8s");
    await dialog().getByLabel("Read-only").check();
    await press("Add network");
    await group("Networks").getByRole("textbox").fill("127.0.0.0/8");
    await dialog().getByLabel("Require encryption").check();
    await press("Save");
    assert.match(await rejection(), /^NFS exports cannot be used with encrypt/);
    await dialog().getByLabel("Require encryption").uncheck();
    await fitsEveryWidth("up-change");
    await press("Save");
    await untilChanged();
    await untilHealthy("plans");
    const client = await mount();
    await client.lookUp("from NFS");
    assert.equal(await client.statusOn(client.root, ops.mkdir("more")), "ROFS");
  });

  it("names what depends on a user before it removes the user", async () => {
    await turnTo("Users");
    await row("k8s").getByRole("button", { name: "Remove k8s" }).click();
    await dialog().getByText("share plans: NFS clients in 127.0.0.0/8 act as k8s").waitFor();
    await dialog().getByText("share plans: k8s is among its users").waitFor();
    await fitsEveryWidth("up-remove-user");
    await press("Cancel");
  });

  it("gives a share of the configuration file back to it", async () => {
    await turnTo("Shares");
    const demo = page.locator('tr[data-key="demo"]');
    await demo.getByRole("button", { name: "Change…", disabled: false }).click();
    await press("Remove this row");
    await press("Save");
    await untilChanged();
    await demo.getByText("defaults").waitFor();
    await fitsEveryWidth("up-overridden");
    await demo.getByRole("button", { name: "Reset to the file…" }).click();
    await press("Reset");
    await untilChanged();
    await demo.getByText("NFS to 127.0.0.0/8 as demo").waitFor();
  });

  it("exports by uid, once the share has modes", async () => {
    await change();
    await addExport("127.0.0.9", "Each user by uid");
    await dialog().getByRole("combobox", { name: "Squash" }).selectOption({ label: "Trust root" });
    await press("Save");
    assert.match(await rejection(), /^NFS exports by uid need POSIX modes/);
    await dialog().getByLabel("POSIX modes").check();
    await fitsEveryWidth("up-by-uid");
    await press("Save");
    await dialog().getByText("accounts without a uid act as nobody: demo, k8s").waitFor();
    await fitsEveryWidth("up-modes-warnings");
    await untilChanged();
    await row("plans").getByText("NFS to 127.0.0.9 by uid, with root").waitFor();
  });

  it("removes the share, and leaves its files", async () => {
    await row("plans").getByRole("button", { name: "Remove…" }).click();
    await press("Remove");
    await untilChanged();
    await row("plans").waitFor({ state: "detached" });
    await assert.rejects(mount(), /NOENT/);
    assert.ok(existsSync(root("plans", "from NFS")));
    await page.evaluate('location.hash = "files"');
    await page.getByRole("heading", { name: "All shares" }).waitFor();
    await row("sales").getByRole("link").waitFor();
    await page.getByRole("link", { name: "plans" }).waitFor({ state: "hidden" });
  });

  it("adds a home share and a home, changes its permissions, and restores a file", async () => {
    const snapshots = root("snapshots");
    const then = join(snapshots, "@GMT-2026.01.31-23.00.00");
    mkdirSync(then, { recursive: true });
    await addHomeShare(page, { name: "home", network: "127.0.0.0/8", snapshots }, () =>
      fitsEveryWidth("home-share"),
    );
    await addHome(page, "home", "anna", "2001:100", () => fitsEveryWidth("home-new"));
    await page.getByText("This directory: root:root 0755").waitFor();
    await row("anna").getByText("2001:100 0700").waitFor();
    assert.equal(statSync(root("home")).mode & 0o777, 0o700);

    writeFileSync(root("home", "anna", "thesis"), "text");
    await row("anna").getByRole("button", { name: "Permissions…" }).click();
    await field("Owner").fill("ben");
    await press("Save");
    assert.match(await rejection(), /^no user "ben" has a uid/);
    await field("Owner").fill("2002");
    await field("Group").fill("3000");
    await field("Mode").fill("u=rwX,g=rX,o=");
    await dialog().getByLabel("Also everything in it").check();
    await fitsEveryWidth("home-permissions");
    await press("Save");
    await untilChanged();

    assert.equal(spawnSync("cp", ["-a", root("home", "anna"), then]).status, 0);
    await row("anna").getByRole("link").click();
    await page.getByText("This directory: 2002:3000 0750").waitFor();
    await row("thesis").getByRole("button", { name: "Delete" }).click();
    await press("Delete");
    await page.getByText("This directory is empty.").waitFor();
    await page.getByRole("button", { name: "Restore…" }).click();
    await field("Name").fill("thesis");
    await fitsEveryWidth("home-restore");
    await press("Restore");
    await untilChanged();
    await row("thesis").getByText("2002:3000 0640").waitFor();
    await fitsEveryWidth("home-files");

    writeFileSync(root("home", "anna", "thesis"), "damaged");
    await row("thesis").getByRole("button", { name: "Details" }).click();
    await press("Restore…");
    await press("Restore");
    assert.match(await rejection(), /thesis exists/);
    await dialog().getByLabel("Replace files that exist").check();
    await press("Restore");
    await untilChanged();
    assert.equal(readFileSync(root("home", "anna", "thesis"), "utf8"), "text");
  });

  it("says why an operator without a uid can neither download nor upload, and when she needs her password", async () => {
    await row("thesis").getByRole("link").click();
    await dialog()
      .getByText(/^a user without a uid may not search/)
      .waitFor();
    await press("Close");
    await page
      .locator("input[type=file]")
      .setInputFiles({ name: "new", mimeType: "", buffer: Buffer.from("new") });
    await page.getByRole("heading", { name: "new was not uploaded" }).waitFor();
    await dialog()
      .getByText(/^a user without a uid may not .*give your account a uid/)
      .waitFor();
    await press("Close");

    // A tab that has switched nodes has only a pass.
    const { pass } = await page.evaluate<{ pass: string }>('fetch("/pass").then((each) => each.json())');
    const { origin } = new URL(page.url());
    const removal = await fetch(`${origin}/file?path=home:/anna/thesis&pass=${pass}`, {
      method: "DELETE",
      headers: { origin, "x-holdfast-console": "1" },
    });
    assert.match(await removal.text(), /this needs your password.*Sign in/);
  });

  it("links a name of one space, and tells what a delete, an empty form and a cancelled change do", async () => {
    mkdirSync(root("home", "anna", " "));
    await page.reload();
    const spaced = page.locator('tr[data-key=" "]');
    await spaced.getByRole("link", { name: "“ ”" }).waitFor();
    await spaced.getByRole("button", { name: "Delete" }).click();
    await dialog().getByText("Only an empty directory can be deleted.").waitFor();
    await press("Cancel");
    await spaced.getByRole("button", { name: "Permissions…" }).click();
    await press("Save");
    assert.equal(await rejection(), "Type an owner, a group or a mode.");
    // The request is held, as if the tree were large.
    await page.route(/\/permissions\?/, () => undefined);
    await field("Mode").fill("700");
    await press("Save");
    await press("Cancel");
    await page.getByText("It was stopped, and is done only in part.").waitFor();
  });

  it("has the audit log on, with the download that was denied", async () => {
    await turnTo("Audit");
    await row(/democonsole.*n1refused.*open-read.*home:\/anna\/thesis/).waitFor();
  });

  it("says what a new password of your own ends, and then asks you to sign in again", async () => {
    await turnTo("Users");
    await row("demo").getByRole("button", { name: "Set password…" }).click();
    await dialog().getByText("WebDAV tokens stay valid.").waitFor();
    for (const input of await dialog().locator("input").all()) await input.fill(PASSWORD);
    await press("Set password");
    const said = page.locator("#live", { hasText: "Your login has ended." });
    await said.waitFor();
  });
});
