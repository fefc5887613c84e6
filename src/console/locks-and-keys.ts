/** What the page for named locks and resume keys shows, and its changes. */
import { type AskedCluster, askAny } from "../admin/ask.js";
import { keyRow } from "../admin/keys.js";
import { type LockState, planLockTransfer, recallLock } from "../admin/lock-transfer.js";
import type { Decoded } from "../wire/decoded.js";
import { ErrorCode, HoldfastError } from "../wire/errors.js";
import { duration, hex, size } from "../wire/format.js";
import type { v1 } from "../wire/index.js";
import { alarmText } from "../wire/key-entries.js";
import { BUILT_IN_SHARE, lockPath } from "../wire/named-locks.js";
import type { Confirmed } from "./changes.js";
import type { Draft } from "./confirmation.js";
import { list } from "./headline.js";
import { silenceOf } from "./servers.js";
import type { KeyView, LocksAndKeys, PartyView, Plan } from "./picture.js";

export async function findLocksAndKeys(cluster: AskedCluster, text: string): Promise<LocksAndKeys> {
  const reply = await askAny(cluster, "FindLocksAndKeys", { text });
  return {
    locks: reply.locks.flatMap(({ lock, holders, waiters }) =>
      lock
        ? {
            name: lockText(lock),
            holders: lock.holders.map(partyView),
            holderCount: holders,
            waiters: lock.waiters.map(partyView),
            waiterCount: waiters,
          }
        : [],
    ),
    locksFound: reply.locksFound,
    keys: reply.keys.flatMap((found) => keyView(found, reply)),
    keysFound: reply.keysFound,
  };
}

/** A plain name that looks like a file's needs its long form too. */
function lockText({ share, name }: LockState): string {
  return share === "" && !name.includes(":/") ? name : `${share || BUILT_IN_SHARE}:/${lockPath(name)}`;
}

function partyView(party: Decoded<v1.ILockParty>): PartyView {
  const { who, handleId, value, token, shared, recalled, revoked } = party;
  const asked = revoked ? ["revoked"] : recalled ? ["asked to release"] : [];
  return {
    who,
    handle: hex(handleId),
    silence: silenceOf(party),
    value,
    token,
    tags: [...(shared ? ["shared"] : []), ...asked],
  };
}

function keyView(
  { key, stateBytes, effect }: Decoded<v1.IFoundKey>,
  reply: Decoded<v1.IFindReply>,
): KeyView[] {
  if (!key) return [];
  const { owner, group, state, epoch } = keyRow(key, reply);
  return [
    {
      name: key.key,
      owner,
      group,
      isOrphaned: state === "orphaned",
      epoch,
      value: opaqueText(key.state, stateBytes),
      size: size(stateBytes + key.entryBytes),
      alarm: alarmText(key.alarmMs),
      wantedBy: key.recalledBy,
      effect: effect ? { intent: opaqueText(effect.description), unresolved: effect.unresolved } : null,
    },
  ];
}

/** `bytes` may be only the beginning, and end inside a character. */
function opaqueText(bytes: Uint8Array, wholeLength = bytes.length): string {
  const text = new TextDecoder().decode(bytes, { stream: true });
  if (/[\0-\b\uFFFD]/.test(text)) return "not text";
  return wholeLength > bytes.length ? `${text}…` : text;
}

export function keyPlan(key: string, force: boolean, made: Decoded<v1.ITransferPlan>): Draft<Plan> {
  const [item] = made.items;
  const blockers = made.next === "" ? made.blockers : [...made.blockers, "stop that server, or use Force"];
  return {
    title: `${force ? "Force the transfer of" : "Transfer"} key ${key}?`,
    facts: item
      ? [
          ["From", item.from],
          ["To", item.to],
        ]
      : [],
    harms: force ? made.notes : [],
    needsReason: force,
    blockers,
    button: `Transfer it to ${item?.to ?? "another server"}`,
    done: `The key is being transferred to ${item?.to}.`,
    state: made.hash,
  };
}

export async function lockPlan(cluster: AskedCluster, name: string, force: boolean): Promise<Draft<Plan>> {
  const lock = await planLockTransfer(cluster, name);
  const { holders, waiters } = lock;
  const [from, to] = [list(holders.map(({ who }) => who)), waiters[0]?.who ?? ""];
  const timeout = duration(Math.max(...holders.map(({ timeoutMs }) => timeoutMs)));
  const silent = holders.filter((holder) => holder.silent);
  const expiresInMs = Math.max(0, ...silent.map((holder) => holder.expiresInMs));
  const expiry = `when it expires${expiresInMs === 0 ? "" : `, in ${duration(expiresInMs)}`}`;
  const planned = silent.length === 0 ? "once the holder has released it" : `${expiry}: its holder is silent`;
  const asked = `${from} ${holders.length === 1 ? "was" : "were"} asked to release the lock.`;
  return {
    title: `${force ? "Force the transfer of" : "Transfer"} lock ${name}?`,
    facts: [
      ["From", from],
      ["To", `${to}, the next waiter`],
      [
        "When",
        force && silent.length === 0
          ? `at the holder's release, or after its timeout of ${timeout}`
          : planned,
      ],
    ],
    harms: force ? [`the renewals of ${from} end, so it loses the lock even in the middle of its work`] : [],
    needsReason: force,
    button: `Transfer it to ${to}`,
    done: force
      ? `The renewals of ${from} have ended.`
      : silent.length === 0
        ? asked
        : `The lock passes on ${expiry}.`,
    state: partiesOf(lock),
  };
}

/** Identifies the holders, and the waiter that is next. */
function partiesOf({ newestToken, waiters }: LockState): string {
  return `${newestToken} ${hex(waiters[0]?.handleId)}`;
}

/** Asks the holders that the dialog has named, and no successor. */
export async function transferLock(
  cluster: AskedCluster,
  { target, state, reason }: Confirmed,
  force: boolean,
  requestedBy: string,
): Promise<void> {
  const plan = await planLockTransfer(cluster, target);
  if (partiesOf(plan) !== state)
    throw new HoldfastError(ErrorCode.PRECONDITION_FAILED, "the lock has another holder or waiter by now");
  await recallLock(cluster, plan, { force, reason, requestedBy });
}
