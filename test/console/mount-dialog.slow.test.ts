import assert from "node:assert/strict";
import { execFile, spawnSync } from "node:child_process";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { promisify } from "node:util";
import type { Browser } from "playwright-core";
import { PASSWORD } from "../../src/testing/smb/talker.js";
import { bin } from "../integration/cluster.js";
import { OneNode } from "../node/shares/one-node.js";
import { sambaConfig } from "../protocols/smb/samba.js";
import { launch, Tab } from "./browser.js";

describe("the commands of the Mount dialog", function () {
  this.timeout(120_000);
  let browser: Browser | null;
  let node: OneNode | undefined;

  before(async function () {
    browser = await launch("the Mount dialog");
    if (browser === null || spawnSync("smbclient", ["--version"]).status !== 0) this.skip();
  });
  afterEach(() => node?.stop());
  after(() => browser?.close());

  for (const hasTls of [false, true])
    it(`list a share as they are printed, ${hasTls ? "with" : "without"} TLS`, async () => {
      node = new OneNode(hasTls);
      const shares = ["R&D's", "sealed"].map((name, i) => ({
        name,
        path: node?.mkdir(`${i}`),
        encrypt: i === 1,
      }));
      for (const { path = "" } of shares) writeFileSync(join(path, "proof.txt"), "");
      await node.start(shares);
      const { directory } = node;
      const samba = sambaConfig(directory);
      const origin = `${hasTls ? "https" : "http"}://127.0.0.1:${node.ports.console}`;
      const tab = await Tab.open(browser as Browser, `${origin}/#shares`);
      const entry = (client: string) => tab.page.locator(`dt:text-is("${client}") + dd`);
      const printed = (client: string) => entry(client).locator("code").innerText();
      /** Only the words in capitals are filled in. */
      const lists = async (line: string) => {
        const filled = line
          .replace("-U USER", `-U 'anna%${PASSWORD}'`)
          .replace(" CA ", " certs/ca.crt ")
          .replace(" CERT ", " certs/anna.crt ")
          .replace(" KEY ", " certs/anna.key ");
        const programs = `holdfast() { "${process.execPath}" "${bin}" "$@"; }
          smbclient() { echo ls | command smbclient -s "${samba}" "$@"; }`;
        const { stdout } = await promisify(execFile)("sh", ["-c", `${programs}\n${filled}`], {
          cwd: directory,
        });
        assert.match(stdout, /proof\.txt/, line);
      };
      for (const { name, encrypt } of shares) {
        await tab.click(name, "Mount…");
        // The name in the node's certificate.
        if (hasTls) await tab.dialog().getByLabel("Server").fill("localhost");
        await lists(await printed("smbclient"));
        assert.equal((await printed("Linux")).endsWith(",seal"), encrypt);
        if (encrypt && !hasTls)
          for (const client of ["WebDAV", "Command line"])
            assert.match(await entry(client).innerText(), /^The share requires encryption/);
        else {
          await lists(await printed("Command line"));
          assert.equal((await entry("Command line").innerText()).includes("client certificate"), hasTls);
          const url = (await printed("WebDAV")).replaceAll("'", "%27");
          await lists(
            `curl -sS --noproxy '*' --cacert certs/ca.crt -u 'anna:${PASSWORD}' -X PROPFIND -H 'Depth: 1' '${url}'`.replace(
              hasTls ? "" : " --cacert certs/ca.crt",
              "",
            ),
          );
        }
        await tab.fitsEveryWidth(`mount-${hasTls}-${encrypt}`);
        await tab.press("Close");
      }
      assert.deepEqual(tab.faults, []);
      await tab.page.close();
    });
});
