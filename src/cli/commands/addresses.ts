import { setTimeout as sleep } from "node:timers/promises";
import { askAny, askInTurn } from "../../admin/ask.js";
import { collectStatus } from "../../admin/status.js";
import { type AddressRow, addressesOf } from "../../admin/virtual-ip.js";
import { ErrorCode, HoldfastError } from "../../wire/errors.js";
import type { v1 } from "../../wire/index.js";
import type { CliContext } from "../context.js";
import { EXIT } from "../exit-codes.js";
import { type Column, printListing } from "../output.js";
import { requestedBy } from "./schedule.js";

const LOOK_MS = 250;
/** Linux repeats a refused SMB connection after 3 s. A client that stays away longer is idle, or has chosen another address. */
const BACK_WITHIN_MS = 5_000;

const COLUMNS: readonly Column<AddressRow>[] = [
  { title: "ADDRESS", show: (row) => row.address },
  { title: "HOST", show: (row) => row.holders.join(",") },
  { title: "PLANNED", show: (row) => row.planned },
  { title: "STANDBY", show: (row) => row.standby },
  { title: "SMB", right: true, show: (row) => row.smbConnections },
  { title: "NFS", right: true, show: (row) => row.nfsConnections },
  { title: "WEBDAV", right: true, show: (row) => row.webdavConnections },
];

interface MoveRow {
  readonly address: string;
  readonly from: string;
  readonly to: string;
  readonly connections: number;
  /** Null until the address is at its new host alone. */
  readonly reconnected: number | null;
}

const MOVE_COLUMNS: readonly Column<MoveRow>[] = [
  { title: "ADDRESS", show: (row) => row.address },
  { title: "FROM", show: (row) => row.from },
  { title: "TO", show: (row) => row.to },
  { title: "CONNECTIONS", right: true, show: (row) => row.connections },
  { title: "RECONNECTED", right: true, show: (row) => row.reconnected },
];

/** `holdfast addresses`. It needs no quorum. */
export async function listAddresses(context: CliContext): Promise<number> {
  // Fails with the usual line if no node responds.
  await askAny(context, "GetStatus");
  const rows = addressesOf(await collectStatus(context));
  printListing(context, {
    kind: "AddressList",
    columns: COLUMNS,
    rows,
    empty: "the nodes know no virtual IP",
  });
  const warnings = rows.flatMap(({ warning }) => warning ?? []);
  for (const warning of warnings) context.say(`warning: ${warning}`);
  return warnings.length > 0 ? EXIT.degraded : EXIT.ok;
}

/** `holdfast addresses move` and `balance`. */
export async function moveAddresses(context: CliContext, request: v1.IMoveAddressesRequest): Promise<number> {
  const before = addressesOf(await collectStatus(context));
  const { moves } = await askInTurn(context, "MoveAddresses", { ...request, requestedBy: requestedBy() });
  if (moves.length === 0) {
    const text = request.balance
      ? "the plan spreads the virtual IPs evenly already"
      : `${request.address} is planned for ${request.to} already`;
    throw new HoldfastError(ErrorCode.NO_CHANGE, text, { next: "holdfast addresses" });
  }
  const planned = moves.map(({ address, from, to }) => {
    const connections = connectionsOf(before.find((row) => row.address === address)) ?? 0;
    return { address, from, to, connections, reconnected: null };
  });
  const rows = request.dryRun ? planned : await untilMoved(context, planned);
  printListing(context, {
    kind: "AddressMoveList",
    columns: MOVE_COLUMNS,
    rows,
    extra: { dryRun: request.dryRun },
  });
  if (request.dryRun) context.say("nothing was done. Next: the same command without --dry-run");
  else if (!rows.every(isBack))
    context.say("note: not all clients have reconnected. An idle one does so with its next request");
  return EXIT.ok;
}

/** WebDAV clients come and go with their requests, so they do not count. */
const connectionsOf = (row: AddressRow | undefined) => (row ? row.smbConnections + row.nfsConnections : null);
const isBack = ({ connections, reconnected }: MoveRow) => (reconnected ?? 0) >= connections;

async function untilMoved(context: CliContext, moves: readonly MoveRow[]): Promise<MoveRow[]> {
  const untilMs = performance.now() + context.timeoutMs;
  for (let arrivedMs: number | undefined; ; await sleep(LOOK_MS)) {
    const now = addressesOf(await collectStatus(context));
    const rows = moves.map((move) => {
      const arrived = now.find(
        ({ address, holders }) => address === move.address && holders.join() === move.to,
      );
      return { ...move, reconnected: connectionsOf(arrived) };
    });
    const late = rows.find(({ reconnected }) => reconnected === null);
    if (late === undefined) {
      arrivedMs ??= performance.now();
      if (rows.every(isBack) || performance.now() > arrivedMs + BACK_WITHIN_MS) return rows;
    } else if (performance.now() > untilMs)
      throw new HoldfastError(
        ErrorCode.DEADLINE_EXCEEDED,
        `${late.address} is planned for ${late.to}, but keepalived has not moved it there`,
        { next: `systemctl status keepalived, on ${late.to}` },
      );
  }
}
