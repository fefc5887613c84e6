import type { Decoded } from "../../wire/decoded.js";
import type { v1 } from "../../wire/index.js";
import { askAny, askEach, within } from "../../admin/ask.js";
import type { CliContext } from "../context.js";
import { EXIT } from "../exit-codes.js";
import { num } from "../../wire/format.js";
import { printListing, type Column } from "../output.js";

type MemberRow = ReturnType<typeof memberRow>;

const MEMBER_COLUMNS: readonly Column<MemberRow>[] = [
  { title: "MEMBER", show: (row) => row.member },
  { title: "RAFT ID", right: true, show: (row) => row.raftId },
  { title: "ADDRESS", long: true, show: (row) => row.address },
  { title: "VOTER", show: (row) => row.voter },
  { title: "STATE", show: (row) => row.state },
  { title: "MATCH", right: true, show: (row) => row.match },
  { title: "ACTIVE", show: (row) => row.active },
  { title: "INCARNATION", right: true, wide: true, show: (row) => row.incarnation },
];

/** Longest wait for the leader's own view beside the response that is there already. */
const PROGRESS_WAIT_MS = 1_000;

/** Progress is known to the leader alone: when another has answered, it is asked for the rest. Without it there are dashes. */
async function progressOf(
  context: CliContext,
  reply: Decoded<v1.IListMembersReply>,
): Promise<Decoded<v1.IMemberProgress>[]> {
  const leads = ({ progress }: Decoded<v1.IListMembersReply>) => progress.some((each) => each.state !== "");
  if (leads(reply) || context.stale) return reply.progress;
  const addresses = reply.members.flatMap(({ grpcAddress }) => (grpcAddress ? [grpcAddress] : []));
  const responses = await askEach(
    within({ ...context, endpoints: addresses }, PROGRESS_WAIT_MS),
    "ListMembers",
    { stale: true },
  );
  const told = responses.flatMap((each) => ("value" in each ? [each.value] : []));
  return (told.find(leads) ?? reply).progress;
}

/** `holdfast members`: the consensus group. */
export async function members(context: CliContext): Promise<number> {
  const reply = await askAny(context, "ListMembers", { stale: context.stale });
  const progress = new Map((await progressOf(context, reply)).map((each) => [each.raftId, each]));
  const rows = reply.members.map((member) => memberRow(member, progress.get(member.raftId)));
  printListing(context, {
    kind: "MemberList",
    columns: MEMBER_COLUMNS,
    rows,
    extra: { revision: reply.revision, confIndex: reply.confIndex },
  });
  return EXIT.ok;
}

/** Without a leader's word on how far the member is, that is null. */
function memberRow(member: v1.IMemberRecord, progress: Decoded<v1.IMemberProgress> | undefined) {
  const state = progress?.state ?? "";
  return {
    member: member.name ?? "",
    raftId: member.raftId ?? 0,
    address: member.grpcAddress ?? "",
    voter: progress?.voter ?? member.learner !== true,
    state,
    match: state === "" ? null : num(progress?.match),
    active: state === "" ? null : (progress?.active ?? false),
    incarnation: member.incarnation,
  };
}
