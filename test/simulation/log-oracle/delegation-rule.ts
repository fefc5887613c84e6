import { ErrorCode } from "../../../src/wire/errors.js";
import { directoryOf } from "../../../src/wire/paths.js";
import { type Entry, type Finish, grantsOf, type Rule, violated } from "./rule.js";

/** No other session opens a file in a delegated directory, so what the owner has granted there can be recorded (deferred-commits.md C9). */
export class DelegationRule implements Rule {
  begin(entry: Entry): Finish {
    return (applied) => {
      const use = entry.command.useDelegation;
      if (use && applied.result.error?.code === ErrorCode.SHARING_VIOLATION)
        violated("delegation", entry, `${use.path} was opened under a delegation, and is in use`);
      for (const { handle } of grantsOf(entry, applied)) {
        const directory = directoryOf(handle.path ?? "");
        for (const { id, delegations } of entry.view.sessions()) {
          const isDelegated = delegations.some(
            ({ share, path }) => share === handle.share && path === directory,
          );
          if (isDelegated && id !== handle.sessionId && handle.path !== "")
            violated("delegation", entry, `${handle.path} was opened while session ${id} has its directory`);
        }
      }
    };
  }
}
