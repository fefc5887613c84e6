import { ErrorCode, HoldfastError } from "../../wire/errors.js";
import type { NodeCore } from "../core.js";

/**
 * A new entry has its name before it has its owner and mode, and its own user may meet it in between: two hosts that append to one
 * new log do. So a denial by modes counts only if it is repeated once no create is pending on the path.
 */
export async function afterCreates<T>(
  core: NodeCore,
  { share, path }: { readonly share?: string | null | undefined; readonly path?: string | null | undefined },
  attempt: () => Promise<T>,
): Promise<T> {
  try {
    return await attempt();
  } catch (error) {
    if (HoldfastError.from(error).code !== ErrorCode.ACCESS_DENIED) throw error;
  }
  const { error, effects } = await core.options.coordinator.query({
    effects: { share: share ?? "", directory: path ?? "" },
  });
  if (error) throw HoldfastError.fromDetail(error);
  if (effects?.some((effect) => effect.labels?.length && `${path}/`.startsWith(`${effect.path}/`)))
    throw new HoldfastError(ErrorCode.NOT_READY, `${path} is being created`, { retryAfterMs: 10 });
  return attempt();
}
