import { connect } from "node:net";
import { frameOf, Framer } from "../../src/protocols/smb/wire/frames.js";
import { SMB2_CLOSE } from "../../src/protocols/smb/wire/header.js";
import { context, fixed, leaseOf, SmbTalker } from "../../src/testing/smb/talker.js";
import type { Run } from "./run.js";

/** Where a client of SMB goes, and as whom. */
export interface SmbPlace {
  readonly port: number;
  readonly share: string;
  readonly user: string;
  readonly password: string;
}

const FILES = 20;
const LEASE = 0xff;
const EVERYTHING = 7;
const PERSISTENT = 2;
const KEPT_MS = 60_000;

/**
 * Opens files and closes them, one after the other: with handles that are to outlive their server, and everything that may be cached. The
 * files are there after the first round.
 */
export async function opensAndCloses(place: SmbPlace, count: number): Promise<Run> {
  const socket = connect({ port: place.port, host: "127.0.0.1", noDelay: true });
  const talker: SmbTalker = new SmbTalker((message) => {
    socket.write(Buffer.concat([frameOf([message]), message]));
  });
  const framer = new Framer((message) => talker.receive(message));
  socket.on("data", (bytes: Buffer) => framer.take(bytes));
  socket.once("close", () => talker.end());
  try {
    await talker.negotiate();
    const refused = await talker.logon(place.user, place.password);
    if (refused !== 0) throw new Error(`SMB at port ${place.port}: logon answered 0x${refused.toString(16)}`);
    await talker.connectTree(place.share);
    for (let i = 0; i < FILES; i++) await openAndClose(talker, i);
    const cpu = process.cpuUsage();
    const began = performance.now();
    for (let i = 0; i < count; i++) await openAndClose(talker, i);
    const seconds = (performance.now() - began) / 1_000;
    const { user, system } = process.cpuUsage(cpu);
    return { seconds, cpuSeconds: (user + system) / 1e6, memoryMb: process.memoryUsage().rss / 2 ** 20 };
  } finally {
    socket.destroy();
  }
}

async function openAndClose(talker: SmbTalker, number: number): Promise<void> {
  const id = Buffer.alloc(16, 1);
  id.writeUInt32LE(number + 1);
  id.writeDoubleLE(performance.now(), 8);
  const wish = Buffer.alloc(32);
  wish.writeUInt32LE(KEPT_MS);
  wish.writeUInt32LE(PERSISTENT, 4);
  id.copy(wish, 16);
  const contexts = context.list(["DH2Q", wish], ["RqLs", leaseOf(id, EVERYTHING)]);
  const { status, file, body } = await talker.create(`open-${number % FILES}`, { oplock: LEASE, contexts });
  const outlives = status === 0 && context.read(body.subarray(88)).has("DH2Q");
  if (!outlives)
    throw new Error(`an open answered 0x${status.toString(16)}, or a handle that ends with its client`);
  await talker.must(SMB2_CLOSE, fixed(24, { b_8: file }));
}
