/** What docs/operating/shares.md tells an operator to do in the console. `page` is signed in, at any page of the console. */
import assert from "node:assert/strict";
import type { Page } from "playwright-core";

/** Runs while a form is filled and not yet sent, for a screenshot. */
type Look = () => Promise<unknown>;

const field = (page: Page, name: string | RegExp) =>
  page.getByRole("dialog").getByRole("textbox", { name, exact: true });

async function submit(page: Page, name: string, look?: Look): Promise<void> {
  const dialog = page.getByRole("dialog");
  await look?.();
  await dialog.getByRole("button", { name, exact: true }).click();
  await dialog.locator("form:has([role=alert]:empty)").waitFor({ state: "hidden" });
  assert.deepEqual(await dialog.getByRole("alert").allInnerTexts(), []);
  if (await dialog.isVisible()) await dialog.getByRole("button", { name: "Close" }).click();
}

/** The console creates the directory, unless it `exists`. */
export async function addHomeShare(
  page: Page,
  {
    name,
    network,
    snapshots,
    exists = false,
  }: {
    readonly name: string;
    readonly network: string;
    readonly snapshots: string;
    readonly exists?: boolean;
  },
  look?: Look,
): Promise<void> {
  await page.getByRole("navigation").getByRole("link", { name: "Shares" }).click();
  await page.getByRole("button", { name: "Add share" }).click();
  await field(page, "Name").fill(name);
  const exports = page.getByRole("group", { name: "NFS exports" });
  await exports.getByRole("button", { name: /^Add/ }).click();
  await exports.getByRole("combobox").first().selectOption({ label: "Each user by uid" });
  await exports.getByRole("textbox", { name: "Network" }).fill(network);
  await page.getByLabel("POSIX modes").check();
  if (exists)
    for (const [label, value] of Object.entries({ Owner: "root", Group: "root", Mode: "0755" }))
      await field(page, label).fill(value);
  await field(page, /^Mode of new files/).fill("0600");
  await field(page, /^Snapshots/).fill(snapshots);
  await submit(page, "Add", look);
}

export async function addHome(
  page: Page,
  share: string,
  name: string,
  owner: string,
  look?: Look,
): Promise<void> {
  await page.getByRole("navigation").getByRole("link", { name: "Shares" }).click();
  await page.locator(".shares").getByRole("link", { name: share, exact: true }).click();
  await page.getByRole("button", { name: "New directory" }).click();
  await field(page, "Name").fill(name);
  await field(page, "Owner").fill(owner);
  await submit(page, "Create", look);
}
