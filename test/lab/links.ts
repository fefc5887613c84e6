import { spawn } from "node:child_process";
import { type Host, NETWORKS } from "./host.js";
import { collect, outputOf } from "./processes.js";

/** Every packet counts as one of this size, so that a rate in bits is one in packets. */
const PACKET_BYTES = 1600;

/**
 * From now on nothing that `from` sends arrives at `to`. It gets a wrong link-layer address, so frames are lost without an
 * error; a blackhole route would return EINVAL at once, which no broken network does.
 */
export async function partition(from: Host, to: Host): Promise<void> {
  await from.must([
    "ip",
    "neigh",
    "replace",
    to.address,
    "lladdr",
    "02:00:00:00:00:00",
    "nud",
    "permanent",
    "dev",
    "eth0",
  ]);
}

export async function heal(from: Host, to: Host): Promise<void> {
  await from.run(["ip", "neigh", "del", to.address, "dev", "eth0"]);
}

export async function hasNetem(host: Host): Promise<boolean> {
  return (
    (await host.run(["unshare", "--net", "tc", "qdisc", "add", "dev", "lo", "root", "netem"])).code === 0
  );
}

/** From now on `percent` of the host's packets are lost: by netem, or else by a filter in each direction. */
export async function losePackets(host: Host, percent: number): Promise<void> {
  if (await hasNetem(host)) return tc(host, `qdisc replace dev eth0 root netem loss ${percent}%`);
  await tc(host, "qdisc replace dev eth0 clsact");
  for (const direction of ["ingress", "egress"])
    await tc(host, `filter add dev eth0 ${direction} bpf direct-action bytecode`, dropAtRandom(percent));
}

/** From now on the host's packets leave late: after netem's fixed delay, or else queued behind a token bucket. */
export async function delayPackets(host: Host, delayMs: number, packetsPerSecond: number): Promise<void> {
  if (await hasNetem(host)) return tc(host, `qdisc replace dev eth0 root netem delay ${delayMs}ms`);
  const rate = `rate ${packetsPerSecond * PACKET_BYTES * 8}bit burst ${2 * PACKET_BYTES} mpu ${PACKET_BYTES}`;
  await tc(host, `qdisc replace dev eth0 root tbf ${rate} latency ${delayMs}ms`);
}

export function limitRate(host: Host, megabits: number): Promise<void> {
  return tc(host, `qdisc replace dev eth0 root tbf rate ${megabits}mbit burst 256kb latency 50ms`);
}

/** Ends loss and delay. */
export async function restoreLink(host: Host): Promise<void> {
  for (const qdisc of ["root", "clsact"]) await host.run(["tc", "qdisc", "del", "dev", "eth0", qdisc]);
}

/** From now on the switch passes only so much to the host. */
export function narrowPort(host: Host, kilobits: number): Promise<void> {
  return tcAtPort(host, `qdisc replace dev PORT root tbf rate ${kilobits}kbit burst 16k latency 50ms`);
}

/** As with a wrong MTU, the switch drops larger frames from and to the host, and tells neither end. */
export async function dropLargeFrames(host: Host, bytesMax: number): Promise<void> {
  const [loadLength, dropIfLarger] = ["128 0 0 0", `37 0 1 ${bytesMax}`];
  await tcAtPort(host, "qdisc replace dev PORT clsact");
  for (const direction of ["ingress", "egress"])
    await tcAtPort(
      host,
      `filter add dev PORT ${direction} bpf direct-action bytecode`,
      `4,${loadLength},${dropIfLarger},6 0 0 2,6 0 0 0`,
    );
}

/** Ends `narrowPort` or `dropLargeFrames`. */
export async function restorePort(host: Host): Promise<void> {
  await Promise.any(["root", "clsact"].map((qdisc) => tcAtPort(host, `qdisc del dev PORT ${qdisc}`)));
}

async function tcAtPort({ site, name }: Host, words: string, ...last: string[]): Promise<void> {
  const command = ["tc", ...words.replace("PORT", `${NETWORKS.hosts.port}-${name}`).split(" "), ...last];
  outputOf(command, await collect(spawn("nsenter", [`--target=${site.initPid}`, "--net", ...command])));
}

async function tc(host: Host, words: string, ...last: string[]): Promise<void> {
  await host.must(["tc", ...words.split(" "), ...last]);
}

/** A classic BPF program that drops a packet when the kernel's random number is below the threshold. */
function dropAtRandom(percent: number): string {
  const loadRandom = "32 0 0 4294963256";
  const passUnlessBelow = `53 0 1 ${Math.floor((percent / 100) * 2 ** 32)}`;
  return `4,${loadRandom},${passUnlessBelow},6 0 0 0,6 0 0 2`;
}
