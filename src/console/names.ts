import type { Session } from "../client/index.js";
import { BoundedMap } from "../runtime/bounded-map.js";
import { realScheduler } from "../runtime/scheduler.js";
import { within } from "../runtime/wait.js";
import { parseSid } from "../wire/sid.js";
import type { Named } from "./picture.js";

/** A domain controller that does not respond must not hold up a page. */
const LOOKUP_MS = 2_000;
const VALID_MS = 60_000;
const KEPT_MAX = 10_000;
/** For one response; the others follow with the next. */
const LOOKUPS_MAX = 500;

/** The SID in `S-1-...`, `sid:S-1-...` or `group:S-1-...`. */
const sidOf = (account: string) => parseSid(account.replace(/^(sid|group):/, ""));

/** Names for SIDs, as the nodes know them. */
export class Names {
  private readonly known = new BoundedMap<
    string,
    { name: string; readonly untilMs: number; lookup?: Promise<void> }
  >(KEPT_MAX);

  constructor(private readonly session: () => Promise<Pick<Session, "lookUpAccounts">>) {}

  /** Looks the accounts up, and returns how each is shown. A SID without a name stands for itself. */
  async of(accounts: readonly string[]): Promise<(account: string) => Named> {
    const sids = [...new Set(accounts.flatMap((account) => sidOf(account) ?? []))];
    const due = sids.filter((sid) => (this.known.get(sid)?.untilMs ?? 0) <= Date.now());
    for (const sid of due.slice(0, LOOKUPS_MAX)) this.lookUp(sid);
    await within(
      realScheduler,
      LOOKUP_MS,
      Promise.all(sids.flatMap((sid) => this.known.get(sid)?.lookup ?? [])),
    );
    return (account) => {
      const sid = sidOf(account);
      if (sid === null) return { name: account.replace(/^user:/, ""), sid: "" };
      return { name: this.known.get(sid)?.name || sid, sid };
    };
  }

  /** One by one: a lookup fails as a whole while the domain cannot be asked, and local users have names all the same. */
  private lookUp(sid: string): void {
    const entry = { name: this.known.get(sid)?.name ?? "", untilMs: Date.now() + VALID_MS };
    const lookup = this.session()
      .then((session) => session.lookUpAccounts([sid], { deadlineMs: 5 * LOOKUP_MS }))
      .then(([{ name, domain } = {}]) => {
        kept.name = name && domain ? `${domain}\\${name}` : (name ?? "");
      })
      .catch(() => undefined);
    const kept = { ...entry, lookup };
    this.known.set(sid, kept);
  }
}
