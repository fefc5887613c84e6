import assert from "node:assert/strict";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { connect } from "node:net";
import type { Readable } from "node:stream";
import { CLIENT_VIRTUAL_IPS } from "../../lab/addresses.js";
import { virtualIpsOf } from "../../lab/keepalived.js";
import { useLab } from "../../lab/mocha.js";
import { WITHIN_MS } from "../../lab/processes.js";
import { itInSoak, repeats } from "../../soak.js";
import { until } from "../../until.js";
import { pause } from "../bad-month/events.js";
import { EVEN, Scene } from "./scene.js";

/** A PUT takes several commits, and waits for an election if the victim has led. */
const BYSTANDER_MS_MAX = { smb: 2_000, nfs: 2_000, dav: 3_000 };
const SINK_PORT = 9_000;
const PAUSE_MS = 3_000;
const WITHOUT_N3 = { n1: 3, n2: 3, n3: 0 };

// The faults strike n3, which has the highest address and so wins a tie in VRRP.
describe("six virtual IPs in a network for clients, with the default lease", function () {
  this.timeout(600_000);
  const lab = useLab({ storage: "local", virtualIp: true, hasClientNetwork: true, servesNfs: true });
  const victim = () => lab().node("n3").host;
  let scene: Scene;
  let bystander: string;

  before(async () => {
    scene = Scene.in(lab());
    await scene.untilSpread(EVEN);
    // One of n3, and one of n1.
    bystander = CLIENT_VIRTUAL_IPS[3] as string;
    await scene.addClients([CLIENT_VIRTUAL_IPS[2] as string, bystander]);
  });

  async function undisturbed(change: () => Promise<unknown>): Promise<void> {
    await scene.through(change);
    const own = scene.pausesAt((address) => address !== bystander);
    const others = scene.pausesAt((address) => address === bystander);
    console.log(`      moved: ${JSON.stringify(own)} ms, others: ${JSON.stringify(others)} ms`);
    for (const kind of ["smb", "nfs", "dav"] as const)
      assert.ok(others[kind] <= BYSTANDER_MS_MAX[kind], `${kind} has waited too long`);
  }

  /** Runs `fault`, and then gives n3 its addresses back. */
  async function through(fault: () => Promise<unknown>, end: () => Promise<unknown>): Promise<void> {
    const own = await virtualIpsOf(victim());
    await undisturbed(fault);
    await undisturbed(async () => {
      await end();
      await lab().untilReady();
      await scene.untilSpread(WITHOUT_N3);
    });
    for (const address of own)
      await until("n3 may have addresses", WITHIN_MS, () =>
        scene.holdfast(`addresses move ${address} --to n3`),
      );
    await scene.untilSpread(EVEN);
  }

  it("a host that loses the clients' network gives its addresses up, and status says so", () =>
    through(
      async () => {
        await victim().cut("clients");
        await scene.untilSpread(WITHOUT_N3);
        const { stdout, stderr } = await lab().cli("status");
        assert.match(stdout + stderr, /n3.* has lost the clients' network/);
      },
      () => victim().mend(),
    ));

  it("a host that loses the hosts' network gives its addresses up, and takes no other", () =>
    through(
      async () => {
        await victim().cut("hosts");
        await scene.untilSpread(WITHOUT_N3);
      },
      () => victim().mend(),
    ));

  const timesYielded = (name: string) =>
    readFileSync(lab().node(name).host.logFile("keepalived"), "utf8").match(/Entering BACKUP/g)?.length;

  itInSoak("a host that wakes up takes no address back", () =>
    through(
      async () => {
        victim().freeze();
        await victim().cut();
        await scene.untilSpread({ n1: 3, n2: 3 });
      },
      async () => {
        const before = ["n1", "n2"].map(timesYielded);
        await victim().mend();
        victim().thaw();
        await scene.untilSpread(WITHOUT_N3);
        assert.deepEqual(["n1", "n2"].map(timesYielded), before);
      },
    ),
  );

  // It claims their addresses for some milliseconds, so only a busy connection meets that.
  it("a host that wakes up resets no connection to another host", async () => {
    const tables = await victim().must(["nft", "list", "tables"]);
    for (const address of CLIENT_VIRTUAL_IPS) assert.ok(tables.includes(`holdfast-${address}`), tables);
    const others = ["n1", "n2"].map((name) => lab().node(name).host);
    const sink = `net.createServer((socket) => socket.resume()).listen(${SINK_PORT}, () => console.log())`;
    for (const host of others)
      await once(host.spawn([lab().network.node, "-e", sink]).stdout as Readable, "data");
    const errors: string[] = [];
    const sockets = (await Promise.all(others.map(virtualIpsOf)))
      .flat()
      .map((host) =>
        connect({ host, port: SINK_PORT, noDelay: true }).on("error", ({ message }) =>
          errors.push(`${host}: ${message}`),
        ),
      );
    const sending = setInterval(() => sockets.forEach((socket) => socket.write("x")), 2);
    try {
      for (let i = 0; i < repeats(1, 8); i++)
        await through(
          () => pause(victim(), PAUSE_MS),
          async () => {},
        );
    } finally {
      clearInterval(sending);
      for (const socket of sockets) socket.destroy();
    }
    assert.deepEqual(errors, []);
  });

  it("no handle, lock or byte is lost", () => scene.assertNothingLost());
});
