import { isDeepStrictEqual } from "node:util";
import { parse } from "yaml";

interface Written {
  readonly cluster: { readonly members: readonly { readonly name: string; readonly raftId: number }[] };
}

/** Whether a node must restart for a new node.yaml. It need not for members that came or went: it learns those from the cluster. */
export function needsRestart(before: Buffer | undefined, after: Buffer): boolean {
  try {
    const [old, next] = [before, after].map((text) => parse(String(text)) as Written) as [Written, Written];
    return !isDeepStrictEqual(withMembersOf(old, next), withMembersOf(next, old));
  } catch {
    // The present file is missing, or is no configuration.
    return true;
  }
}

function withMembersOf(config: Written, other: Written): Written {
  const members = config.cluster.members.filter(({ name, raftId }) =>
    other.cluster.members.some((each) => each.name === name && each.raftId === raftId),
  );
  return { ...config, cluster: { ...config.cluster, members } };
}
