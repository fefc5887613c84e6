import { type Ace, AceFlag } from "./descriptor.js";

/** What an entry applies to, in words. */
export function scopeOf({ flags }: Ace, directory: boolean): string {
  const scopes = [
    ...(flags & AceFlag.INHERIT_ONLY ? [] : ["this"]),
    ...(directory && flags & AceFlag.CONTAINER_INHERIT ? ["subdirectories"] : []),
    ...(directory && flags & AceFlag.OBJECT_INHERIT ? ["files"] : []),
  ];
  const scope = scopes.length === 3 ? "all" : scopes.join(", ");
  return flags & AceFlag.NO_PROPAGATE_INHERIT ? `${scope}, one level` : scope;
}
