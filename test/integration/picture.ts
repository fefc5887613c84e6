/** `make picture`: the README's picture of the console, after a node of `holdfast up` was killed. */
import { spawn } from "node:child_process";
import { mkdtempSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { chromium } from "playwright-core";
import { askAny } from "../../src/admin/ask.js";
import { failoverRow } from "../../src/admin/failovers.js";
import { leaderOf } from "../../src/admin/status.js";
import { DEMO_PASSWORD_FILE, DEMO_USER } from "../../src/cli/demo-user.js";
import { localNodes } from "../../src/cli/local-cluster.js";
import { connect, type Session } from "../../src/client/index.js";
import { bin, ended, until } from "./cluster.js";

const WITHIN_MS = 60_000;
const CLIENTS = 12;
const FILES_EACH = 3;
/** So that the timeline has something to show on both sides of the kill. */
const BEFORE_MS = 20_000;
const AFTER_MS = 10_000;

const [file = "", basePort = ""] = process.argv.slice(2);
const data = mkdtempSync(join(tmpdir(), "holdfast-picture-"));
const nodes = localNodes(data, Number(basePort));
const cluster = { endpoints: nodes.map(({ grpc }) => grpc), timeoutMs: WITHIN_MS };
const browser = await chromium.launch({
  executablePath: process.env["CHROMIUM"] ?? "/usr/bin/chromium",
  args: ["--disable-gpu", "--disable-background-networking", "--disable-component-update"],
});
const up = spawn(process.execPath, [bin, "up", "--data", data, "--base-port", basePort], {
  stdio: ["ignore", "pipe", "inherit"],
});
const upEnded = ended(up);
const sessions: Session[] = [];
try {
  await new Promise<void>((resolve, reject) => {
    up.stdout.on("data", (text: string) => text.includes("Ctrl-C") && resolve());
    void upEnded.then(({ code }) => reject(new Error(`holdfast up ended with ${code}`)));
  });
  for (let i = 0; i < CLIENTS; i++) {
    const session = await connect({ nodes: cluster.endpoints, clientName: `desk-${i}` });
    sessions.push(session);
    for (let j = 0; j < FILES_EACH; j++)
      await session.open(`demo:/report-${i}-${j}.txt`, { disposition: "create" });
  }
  await sleep(BEFORE_MS);
  const leader = await leaderOf(cluster);
  const victim = nodes.find(({ name }) => name !== leader && sessions.some(({ owner }) => owner === name));
  if (victim === undefined) throw new Error("no follower has a session");
  process.kill(Number(readFileSync(join(victim.data, "pid"), "utf8")), "SIGKILL");
  await until("all clients are back", WITHIN_MS, async () => {
    await Promise.all(sessions.map((session) => session.stat("demo:/")));
    const { failovers } = await askAny(cluster, "ListFailovers");
    return failovers
      .map(failoverRow)
      .some((row) => row.from === victim.name && row.measured === row.sessions);
  });
  await sleep(AFTER_MS);
  const page = await browser.newPage({
    viewport: { width: 1000, height: 1030 },
    httpCredentials: {
      username: DEMO_USER,
      password: readFileSync(join(data, DEMO_PASSWORD_FILE), "utf8").trim(),
    },
  });
  await page.goto(`http://${nodes.find(({ name }) => name === leader)?.console}/`);
  await page.getByRole("heading", { name: `${victim.name} is down. Its` }).waitFor();
  await page.screenshot({ path: file });
  console.log(`wrote ${file}`);
} finally {
  await Promise.all([browser.close(), ...sessions.map((session) => session.close())]);
  up.kill("SIGINT");
  await upEnded;
  rmSync(data, { recursive: true, force: true });
}
