import { askInTurn } from "../admin/ask.js";
import { newestOf } from "../admin-server/replace-member.js";
import { NodeExitError } from "../runtime/exit-codes.js";
import { HoldfastError } from "../wire/errors.js";
import type { NodeConfig } from "./config.js";
import {
  askMembers,
  correctedMembership,
  joinedAs,
  lostDataExit,
  type Membership,
  otherEndpoints,
} from "./replacement.js";

/** Says why the start does not go on, also in /readyz, and resolves when it is time to look again. */
export type Wait = (why: string) => Promise<void>;

const ASK_WITHIN_MS = 5_000;

/** The check of /readyz that fails while a joiner has no state. The initial members look for it. */
export const JOINED_CHECK = "joined";

const isEmpty = (name: string) => `${name} has no data, and waits to join`;

/** For one of `cluster.joiners` without state: asks to become a member, and returns the members with the id that it has got. */
export async function askToJoin(config: NodeConfig, wait: Wait): Promise<Membership> {
  const { name, grpc, http } = config.member;
  for (;;) {
    const members = await askMembers(config);
    const own = newestOf(members, name);
    if (own?.learner) return joinedAs(config, members, own.raftId);
    if (own !== undefined) throw lostDataExit(own, config.data);
    if (members.length === 0) {
      await wait(`${isEmpty(name)}: no member of cluster ${config.cluster.id} knows a leader`);
      continue;
    }
    const member = { name, incarnation: 1, grpcAddress: grpc, httpAddress: http, awaitsVote: true };
    const cluster = { endpoints: otherEndpoints(config), timeoutMs: ASK_WITHIN_MS };
    await askInTurn(cluster, "ChangeMembers", { action: "add-learner", member }).catch((thrown: unknown) =>
      wait(
        `${isEmpty(name)}: ${HoldfastError.from(thrown).message}. Next: if that lasts, holdfast members add ${name} --grpc ${grpc} --http ${http}`,
      ),
    );
  }
}

/**
 * For an initial member without state: how it takes part; null if the configuration holds. The initial members would bootstrap a second
 * cluster if all of them had lost their disks, so none goes on before a leader is known or every joiner has said that it is empty too.
 */
export async function placeOfInitialMember(config: NodeConfig, wait: Wait): Promise<Membership | null> {
  const joiners = config.cluster.joiners ?? [];
  for (;;) {
    const members = await askMembers(config);
    const corrected = correctedMembership(config, members);
    if (corrected instanceof NodeExitError) throw corrected;
    if (members.length > 0) return corrected;
    const empty = await Promise.all(joiners.map(saysEmpty));
    const missing = joiners.filter((_, index) => !empty[index]).map(({ name }) => name);
    if (missing.length === 0) return null;
    await wait(
      `waits for ${missing.join(" and ")}: bootstrap requires that all joiners run and have no data; if the cluster was bootstrapped before, is the data disk of ${config.name} mounted?`,
    );
  }
}

function saysEmpty({ http }: { readonly http: string }): Promise<boolean> {
  return fetch(`http://${http}/readyz`, { signal: AbortSignal.timeout(ASK_WITHIN_MS) })
    .then((response) => response.text())
    .then(
      (text) => text.includes(`[-]${JOINED_CHECK} `),
      () => false,
    );
}
