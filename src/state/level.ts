/**
 * The newest cluster level that this program can apply. Whatever makes an entry of the log do something that older programs
 * do not know (a new command, a new field, another effect) belongs to a level, and waits until the cluster has it. 1 is all that
 * the first program knew; what came with 2 to 9 says so in state.proto. 10 changes no entry: from then on every member finds
 * the temporary names of an effect in another node's directory.
 */
export const NEWEST_LEVEL = 10;

/** The level that a cluster has, or a member's program: one that says none is from before there were any. */
export function levelOf(said: { readonly level?: number | null }): number {
  return said.level || 1;
}
