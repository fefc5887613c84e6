/** The rate of an app that does nothing, behind the command and behind nginx, and the command's memory. */
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { RunGroup } from "../../test/cli/run/group.js";
import { freePorts } from "../../test/integration/cluster.js";
import { end, startNginx } from "../../test/integration/key-examples.js";
import { spread } from "../key-requests.js";
import { figure, table } from "../markdown.js";
import { proxy, rateAt } from "../routing/h1-load.js";
import { APP, KEY } from "./app.js";

const WARM_SECONDS = 3;

function pssMiB(pid: number): number {
  return Number(/^Pss:\s*(\d+)/m.exec(readFileSync(`/proc/${pid}/smaps_rollup`, "latin1"))?.[1]) / 1_024;
}

export async function runRates(endpoints: string, rounds: number): Promise<string[][]> {
  const [appPort = 0, nginxPort = 0] = await freePorts(2);
  const group = await RunGroup.create({ endpoints, name: "rates", flags: KEY, command: APP });
  const [owner, peer] = group.pair;
  const http = `keepalive_requests 100000000; ${proxy(nginxPort, "http", appPort)}`;
  const nginx = await startNginx(join(group.directory, "proxy"), nginxPort, http);
  try {
    await Promise.all([owner.start(["--port", String(appPort)]), peer.start()]);
    const path = "/rooms/a";
    await fetch(owner.url + path);
    const guard = await owner.guard();
    const memory = (when: string) => {
      const [own, guards] = [pssMiB(owner.pid), pssMiB(guard.pid)];
      return [when, ...[own, guards, own + guards].map((each) => figure(each))];
    };
    const sizes = [memory("after one request")];
    const body = join(group.directory, "body");
    writeFileSync(body, "x".repeat(1_024));
    const ports = [nginxPort, owner.port, peer.port];
    const rows: string[][] = [];
    for (const [title, args] of Object.entries({ GET: [], "POST of 1 KiB": ["-d", body] })) {
      for (const port of ports) await rateAt(port, WARM_SECONDS, args, path);
      const measured: number[][] = [];
      for (let round = 0; round < rounds; round++) {
        const rates: number[] = [];
        for (const port of ports) rates.push(await rateAt(port, 1, args, path));
        const [ofNginx = Number.NaN, atOwner = Number.NaN, atPeer = Number.NaN] = rates;
        measured.push([ofNginx, atOwner, atOwner / ofNginx, atPeer]);
      }
      rows.push([title, ...[0, 1, 2, 3].map((i) => spread(measured.map((each) => each[i] ?? Number.NaN)))]);
    }
    sizes.push(memory("after the load"));
    return [
      [`Rounds: ${rounds}.`],
      table(["requests a second", "nginx", "at the owner", "times nginx", "through a peer"], rows),
      table(["proportional set size, MiB", "command", "guard", "together"], sizes),
    ];
  } finally {
    await Promise.all([end(nginx), group.close()]);
  }
}
