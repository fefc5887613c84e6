import { createHmac } from "node:crypto";
import type { Runtime } from "../../runtime/api.js";
import { keepLast } from "../../runtime/keep-last.js";
import { every } from "../../runtime/wait.js";
import { HoldfastError } from "../../wire/errors.js";
import { GuessGuard } from "./guess-guard.js";
import { isPassword, parseHash, tokenDigest } from "./passwords.js";
import { type ReadUsers, readUsersFile } from "./read-file.js";
import { RefusalLog } from "./refusal-log.js";
import { plainName, type User } from "./users-file.js";

export type { User } from "./users-file.js";

const LOOK_EVERY_MS = 2_000;
/** A password comes with each request of WebDAV, and is too dear to be hashed each time. */
const REMEMBER_MS = 5 * 60_000;
const REMEMBERED_MAX = 10_000;
/** Hashes at a time: they take threads that the disk needs too. */
const HASHES_MAX = 2;
const LONGEST_PASSWORD = 1024;
/** Some hash: an unknown name takes as long to refuse as a known one. */
const NOBODY = parseHash(`$scrypt$ln=14,r=8,p=1$${"A".repeat(22)}$${"A".repeat(43)}`);

/** The people who may use the shares, for all protocols that know them by a name and a password. */
export class Users {
  /** One for all protocols, so that guessing passwords through several of them gives no more tries. */
  readonly guard: GuessGuard;
  readonly refusals: RefusalLog;
  private readonly key: Uint8Array;
  private readonly remembered = new Map<
    string,
    { readonly user: Promise<User | null>; readonly until: number }
  >();
  /** Ends the looks at the file. */
  readonly close: () => void;
  private hashing = 0;
  private readonly waiting: (() => void)[] = [];
  private trouble = "";

  private constructor(
    private readonly file: string,
    private readonly runtime: Runtime,
    private read: ReadUsers,
  ) {
    this.guard = new GuessGuard(runtime);
    this.refusals = new RefusalLog(runtime);
    this.key = runtime.random.bytes(32);
    this.close = every(runtime.scheduler, LOOK_EVERY_MS, () => this.look());
  }

  /** Reads the file, and again whenever it changes. Throws HoldfastError when it cannot be used. */
  static async open(file: string, runtime: Runtime): Promise<Users> {
    return new Users(file, runtime, (await readUsersFile(file)) as ReadUsers);
  }

  /** Reads the file now, also where it seems unchanged. Never rejects. */
  reload(): Promise<void> {
    return this.look("");
  }

  /** The same at nodes with the same file. */
  get digest(): string {
    return this.read.digest;
  }

  /** Why the file as it is now is not used, but the one before; empty when nothing is wrong. */
  get problem(): string {
    return this.trouble;
  }

  /** The person that a name means in any spelling: `DOMAIN\name`, `name@domain`, in any case. */
  find(spelling: string): User | null {
    return this.read.users.get(plainName(spelling)) ?? null;
  }

  /** The person whose password, or one of whose tokens, this is. Ask through the `guard`. */
  login(spelling: string, password: string): Promise<User | null> {
    if (password.length > LONGEST_PASSWORD) return Promise.resolve(null);
    const { clock } = this.runtime;
    const key = createHmac("sha256", this.key)
      .update(`${plainName(spelling)}\0${password}`)
      .digest("base64");
    const known = this.remembered.get(key);
    if (known !== undefined && known.until > clock.monotonicMs()) return known.user;
    const user = this.judge(spelling, password);
    this.remembered.set(key, { user, until: clock.monotonicMs() + REMEMBER_MS });
    const forget = () => this.remembered.delete(key);
    user.then((found) => found ?? forget(), forget);
    keepLast(this.remembered, REMEMBERED_MAX);
    return user;
  }

  /** The person to whom a token was given. */
  byToken(token: string): User | null {
    const digest = tokenDigest(token);
    for (const user of this.read.users.values())
      if (user.tokens.some((each) => each.digest === digest)) return user;
    return null;
  }

  private async judge(spelling: string, password: string): Promise<User | null> {
    const user = this.find(spelling);
    const digest = tokenDigest(password);
    if (user?.tokens.some((token) => token.digest === digest)) return user;
    const kept = user?.password ?? NOBODY;
    if (kept === null) return null;
    const right = await this.oneOfFew(() => isPassword(password, kept));
    return right && user?.password ? user : null;
  }

  private async oneOfFew<T>(run: () => Promise<T>): Promise<T> {
    if (this.hashing >= HASHES_MAX) await new Promise<void>((resolve) => this.waiting.push(resolve));
    else this.hashing += 1;
    try {
      return await run();
    } finally {
      const next = this.waiting.shift();
      if (next === undefined) this.hashing -= 1;
      else next();
    }
  }

  private async look(mark = this.read.mark): Promise<void> {
    const { log } = this.runtime;
    try {
      const fresh = await readUsersFile(this.file, mark);
      if (fresh !== undefined) {
        this.read = fresh;
        this.remembered.clear();
        log.info({ users: fresh.users.size }, "the users file was read again");
      }
      this.trouble = "";
    } catch (thrown) {
      const { message } = HoldfastError.from(thrown);
      const trouble = `${message}; the users from before stay`;
      if (trouble !== this.trouble) log.warn({ next: HoldfastError.from(thrown).extras.next }, trouble);
      this.trouble = trouble;
    }
  }
}
