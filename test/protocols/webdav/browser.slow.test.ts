import assert from "node:assert/strict";
import { once } from "node:events";
import { existsSync, readFileSync, writeFileSync } from "node:fs";
import { createServer, type Server } from "node:http";
import type { AddressInfo } from "node:net";
import { join } from "node:path";
import type { Browser, Page } from "playwright-core";
import { until } from "../../until.js";
import { DavWorld, PASSWORD } from "./dav-world.js";

const CHROMIUM = process.env["CHROMIUM"] ?? "/usr/bin/chromium";

/** One second of silence: 8 kHz, 8 bits, mono. */
function wave(): Buffer {
  const head = "52494646641f000057415645666d74201000000001000100401f0000401f00000100080064617461401f0000";
  return Buffer.concat([Buffer.from(head, "hex"), Buffer.alloc(8_000, 0x80)]);
}

describe("WebDAV in Chromium", () => {
  let app: Server;
  let port: number;
  let world: DavWorld;
  let browser: Browser;
  let url: string;

  before(async function () {
    const playwright = await import("playwright-core").catch(() => null);
    if (playwright === null || !existsSync(CHROMIUM)) {
      console.log(`      SKIPPED: it takes ${CHROMIUM}`);
      return this.skip();
    }
    app = createServer((_, response) => response.end("app")).listen(0, "127.0.0.1");
    await once(app, "listening");
    ({ port } = app.address() as AddressInfo);
    world = await DavWorld.startWith({ corsOrigins: [`http://127.0.0.1:${port}`] }, "n1");
    url = `${world.nodes[0]?.url}/demo`;
    browser = await playwright.chromium.launch({
      executablePath: CHROMIUM,
      args: ["--disable-gpu", "--disable-background-networking", "--disable-component-update"],
      env: { ...process.env, HOME: world.folder },
    });
  });
  after(async () => {
    await browser?.close();
    app?.close();
    await world?.destroy();
  });

  async function visit(name: string, content: string | Buffer): Promise<Page> {
    writeFileSync(join(world.share, name), content);
    const page = await browser.newPage({ httpCredentials: { username: "anna", password: PASSWORD } });
    await page.goto(`${url}/${name}`);
    return page;
  }

  it("plays a sound file", async () => {
    const page = await visit("sound.wav", wave());
    await until(
      "it is loaded",
      30_000,
      async () => (await page.evaluate("document.querySelector('video')?.duration")) === 1,
    );
  });

  it("runs no script of an uploaded page", async () => {
    const page = await visit("page.html", "<title>inert</title><script>document.title = 'ran'</script>");
    assert.equal(await page.title(), "inert");
  });

  it("lets an app of a listed origin save a file, and no other app", async () => {
    const save = async (host: string) => {
      const page = await browser.newPage();
      await page.goto(`http://${host}:${port}/`);
      const init = {
        method: "PUT",
        body: host,
        headers: { authorization: `Basic ${btoa(`anna:${PASSWORD}`)}` },
      };
      return page.evaluate(
        `fetch("${url}/saved", ${JSON.stringify(init)}).then((r) => r.headers.has("etag"), () => "refused")`,
      );
    };
    assert.deepEqual([await save("127.0.0.1"), await save("localhost")], [true, "refused"]);
    assert.equal(readFileSync(join(world.share, "saved"), "utf8"), "127.0.0.1");
  });
});
