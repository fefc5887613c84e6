import assert from "node:assert/strict";
import { once } from "node:events";
import { connect, type Socket } from "node:net";
import { ClientListener } from "../../src/node/virtual-ips/client-listener.js";
import { AddressHolder } from "../../src/node/virtual-ips/holder.js";
import { PRIORITY } from "../../src/node/virtual-ips/priority.js";
import { realScheduler } from "../../src/runtime/index.js";
import { ADDRESSES, PORTS } from "../lab/addresses.js";
import { joinNetwork } from "../lab/namespaces.js";
import { missingPrograms } from "../lab/needs.js";
import { Network } from "../lab/network.js";
import { until } from "../until.js";

const [LEAVING, STAYING] = ["127.0.0.2", "127.0.0.3"];
const WITHIN_MS = 30_000;

describe("the handover of a virtual IP", function () {
  this.timeout(2 * WITHIN_MS);
  const sockets: Socket[] = [];
  let listener: ClientListener | undefined;
  let network: Network | undefined;
  after(async () => {
    listener?.close();
    for (const socket of sockets) socket.destroy();
    await network?.close();
  });

  it("ends its connections before keepalived is told, and leaves the other addresses alone", async function () {
    if (missingPrograms({}) !== null) this.skip();
    network = await Network.create();
    joinNetwork((await network.add("n1", ADDRESSES.n1)).pid);
    const port = PORTS.smb;
    const dial = async (host: string) => {
      const socket = connect(port, host).on("error", () => {});
      sockets.push(socket);
      await once(socket, "data");
      return socket;
    };
    listener = new ClientListener(`0.0.0.0:${port}`, "test");
    await listener.listen((socket) => socket.on("error", () => {}).write("hello"));
    const priorities = new Map<string, number>();
    const released: (() => void)[] = [];
    let [planned, nowMs] = ["n1", 0];
    const holder = new AddressHolder({
      standing: () => ({
        node: "n1",
        leader: "n1",
        cutOffFrom: [],
        down: [],
        isIsolated: false,
        hasLostClients: false,
        isVrrpApart: false,
      }),
      node: "n1",
      addresses: [LEAVING, STAYING],
      runtime: { scheduler: realScheduler, clock: { monotonicMs: () => nowMs }, log: { info() {} } },
      host: {
        addresses: () => [LEAVING, STAYING],
        setPriority: async (ip, value) => void priorities.set(ip, value),
      },
      listeners: [listener],
      protocols: [{ release: () => new Promise((resolve) => released.push(resolve)) }],
      plan: () => ({ nodeOf: (address) => (address === LEAVING ? planned : "n1"), standbyOf: () => "n3" }),
    });
    await holder.follow();
    const [leaving, staying] = [await dial(LEAVING), await dial(STAYING)];

    planned = "n2";
    await holder.follow();
    await assert.rejects(dial(LEAVING), /ECONNREFUSED/);
    await dial(STAYING);
    assert.deepEqual([priorities.get(LEAVING), leaving.destroyed], [PRIORITY.planned, false]);
    released[0]?.();
    await until(
      "it lets go",
      WITHIN_MS,
      () => leaving.destroyed && priorities.get(LEAVING) === PRIORITY.other,
    );

    // No other host takes the address, so this one serves it again.
    nowMs += WITHIN_MS;
    await until("it gives up", WITHIN_MS, () => !holder.isHandingOver(LEAVING));
    await holder.follow();
    await dial(LEAVING);
    assert.deepEqual([released.length, staying.destroyed, holder.problem], [1, false, ""]);
  });
});
