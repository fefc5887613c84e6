import assert from "node:assert/strict";
import { randomUUID } from "node:crypto";
import { DIRECTORY, everything, SystemdSite } from "../shared-storage/systemd-site.js";
import { until } from "../until.js";
import { must } from "./bare-hosts.js";
import { missingPrograms } from "./needs.js";
import { WITHIN_MS } from "./processes.js";
import { commandsBelow } from "./run-guide.js";
import type { SystemdHost } from "./systemd-host.js";
import { SYSTEMD_PROGRAMS, SystemdLab } from "./systemd-lab.js";

describe("holdfast run under systemd, with TLS, by the guide's commands", function () {
  this.timeout(10 * WITHIN_MS);
  const site = new SystemdSite();
  let count = 0;

  const peerOf = (host: SystemdHost) => site.host(host.name === "n1" ? 2 : 1);
  /** Repeats one request until it has its response, and checks that it has counted once. */
  async function add({ address }: SystemdHost): Promise<void> {
    const curl = `curl -fsS -m 20 -XPOST -H 'Idempotency-Key: ${randomUUID()}' http://${address}:8800/rooms/a`;
    assert.equal(
      Number(await until("a response", WITHIN_MS, () => must(site.lab.operator, curl), 200)),
      ++count,
    );
  }
  async function owner(): Promise<SystemdHost> {
    await until(
      "both servers are up",
      WITHIN_MS,
      async () => /app rooms: .* at n1-8800, n2-8800/.test(await site.healthyStatus()),
      500,
    );
    const { items } = JSON.parse(await must(site.lab.operator, "holdfast keys -o json")) as {
      items: { owner: string }[];
    };
    return site.host(items[0]?.owner === "n1-8800" ? 1 : 2);
  }

  before(async function () {
    if (missingPrograms(SYSTEMD_PROGRAMS) !== null) this.skip();
    site.lab = await SystemdLab.create(3);
    const { operator, hosts } = site.lab;
    await site.installPackage();
    const members = hosts.map(({ name, address }) => `--host ${name}=${address}`).join(" ");
    await everything(
      operator,
      `holdfast init ${members} && holdfast deploy --yes && holdfast certs group rooms --folder ${DIRECTORY}/certs`,
    );
    const endpoints = hosts.map(({ address }) => `${address}:7401`).join();
    for (const host of hosts.slice(0, 2)) {
      await must(host, "mkdir /etc/rooms");
      await must(
        operator,
        `cd ${DIRECTORY}/certs && scp ca.crt rooms.crt rooms.key ${host.address}:/etc/rooms`,
      );
      await must(host, `ADDRESS=${host.address} ENDPOINTS=${endpoints}\n${commandsBelow("Under systemd")}`);
    }
    for (const host of hosts.slice(0, 2)) await add(host);
  });
  after(() => site.lab?.close());

  for (const command of ["systemctl restart rooms", "systemctl kill --kill-whom=main --signal=KILL rooms"])
    it(`goes on after ${command}`, async () => {
      const host = await owner();
      await must(host, command);
      await add(peerOf(host));
      await add(host);
    });

  it("freezes the app of a host that is cut off, and starts another when that is back", async () => {
    const host = await owner();
    const appState = () =>
      must(host, "ps -o stat= -o args= -u rooms | awk '$3 ~ /counter.mjs/ { print $1 }'");
    await host.cut();
    await add(peerOf(host));
    assert.match(await appState(), /^T/);
    await host.mend();
    await add(host);
    assert.match(await must(host, "journalctl -u rooms"), /declared this server down, so .* was killed/);
  });
});
