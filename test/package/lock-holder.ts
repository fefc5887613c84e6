// An SMB client that holds a persistent handle with a byte-range lock. Arguments: the nodes' addresses. For each line of its input
// it writes that line under the lock, sees another client fail to lock, and prints the address of its node.
import assert from "node:assert/strict";
import { createInterface } from "node:readline";
import { SMB2_LOCK } from "../../src/protocols/smb/wire/header.js";
import { STATUS_LOCK_NOT_GRANTED } from "../../src/protocols/smb/wire/status.js";
import { fixed } from "../../src/testing/smb/talker.js";
import type { LabNode } from "../lab/node.js";
import { Route } from "../shared-storage/main-job/route.js";
import { type Open, PersistentSession } from "../shared-storage/main-job/smb-session.js";

const EXCLUSIVE_OR_FAIL = 0x12;
const UNLOCK = 4;
const lock = ({ fileId }: Open, flags: number) =>
  fixed(48, { u16_2: 1, b_8: fileId, u64_32: 4096, u32_40: flags });

const nodes = process.argv.slice(2).map((address) => ({ address }) as LabNode);
const routeFrom = (index: number) => new Route(nodes, nodes.at(index) as LabNode);
const route = routeFrom(0);
const [holder, rival] = [new PersistentSession(route), new PersistentSession(routeFrom(-1))];
const held = await holder.create("locked", {});
await holder.must(SMB2_LOCK, () => lock(held, EXCLUSIVE_OR_FAIL));
const wanted = await rival.create("locked", {});

let offset = 0;
for await (const line of createInterface(process.stdin)) {
  await holder.write(held, offset, Buffer.from(`${line}\n`));
  offset += line.length + 1;
  const { status } = await rival.ask(SMB2_LOCK, () => lock(wanted, EXCLUSIVE_OR_FAIL));
  assert.equal(status, STATUS_LOCK_NOT_GRANTED);
  console.log(route.node.address);
}
await holder.must(SMB2_LOCK, () => lock(held, UNLOCK));
await rival.must(SMB2_LOCK, () => lock(wanted, EXCLUSIVE_OR_FAIL));
await Promise.all([holder.end(), rival.end()]);
