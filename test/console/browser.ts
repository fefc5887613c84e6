/** A browser at the console of one node that runs in this process. */
import assert from "node:assert/strict";
import { existsSync } from "node:fs";
import { join } from "node:path";
import type { Browser, Page } from "playwright-core";
import { PASSWORD } from "../../src/testing/smb/talker.js";
import { WITHIN_MS } from "../access/guarded-node.js";

const CHROMIUM = process.env["CHROMIUM"] ?? "/usr/bin/chromium";

/** Null, with a note, if there is no Chromium. */
export async function launch(what: string): Promise<Browser | null> {
  const playwright = await import("playwright-core").catch(() => null);
  const args = ["--disable-gpu", "--disable-background-networking", "--disable-component-update"];
  if (playwright !== null && existsSync(CHROMIUM))
    return playwright.chromium.launch({ executablePath: CHROMIUM, args });
  process.stdout.write(`\nSKIPPED: ${what}: there is no ${CHROMIUM}\n`);
  return null;
}

export class Tab {
  readonly faults: string[] = [];

  private constructor(readonly page: Page) {
    page.setDefaultTimeout(WITHIN_MS);
    page.on("pageerror", (error) => this.faults.push(String(error)));
  }

  static async open(browser: Browser, url: string, username = "anna"): Promise<Tab> {
    const httpCredentials = { username, password: PASSWORD };
    const tab = new Tab(await browser.newPage({ httpCredentials, ignoreHTTPSErrors: true }));
    await tab.page.goto(url);
    return tab;
  }

  readonly row = (text: string | RegExp) => this.page.locator("tbody tr", { hasText: text });
  readonly click = (of: string | RegExp, name: string) => this.row(of).getByRole("button", { name }).click();
  readonly dialog = () => this.page.getByRole("dialog");
  readonly button = (name: string) => this.dialog().getByRole("button", { name, exact: true });
  readonly press = (name: string) => this.button(name).click();
  readonly says = (text: string | RegExp) => this.dialog().getByText(text).first().waitFor();
  readonly untilClosed = () => this.dialog().waitFor({ state: "hidden" });
  readonly go = (hash: string) => this.page.evaluate(`location.hash = ${JSON.stringify(hash)}`);

  /** No button may be cut off, on a phone or a desktop. PICTURES=directory keeps screenshots. */
  async fitsEveryWidth(name: string): Promise<void> {
    const { page } = this;
    for (const width of [390, 1100]) {
      await page.setViewportSize({ width, height: 700 });
      const directory = process.env["PICTURES"];
      if (directory !== undefined)
        await page.screenshot({ path: join(directory, `${name}-${width}.png`), fullPage: true });
      const tooWide = `[document.documentElement, ...document.querySelectorAll("dialog[open], .card")]
        .some((each) => each.scrollWidth > each.clientWidth)`;
      assert.equal(await page.evaluate(tooWide), false, `${name} at ${width}`);
      for (const button of await page.locator("dialog[open] footer button").all()) {
        const { x, y, height } = (await button.boundingBox()) ?? assert.fail();
        assert.ok(x >= 0 && y + height <= 700, `a button of ${name} at ${width}`);
      }
    }
  }
}
