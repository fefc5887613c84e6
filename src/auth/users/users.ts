import { createHmac } from "node:crypto";
import type { Runtime } from "../../runtime/api.js";
import { BoundedMap } from "../../runtime/bounded-map.js";
import { Subscribers } from "../../runtime/subscribers.js";
import { every } from "../../runtime/wait.js";
import { HoldfastError } from "../../wire/errors.js";
import { GuessGuard } from "./guess-guard.js";
import { byPassword, byToken, type LoggedIn, loginsOf, parseLoginRecord, loginRecord } from "./logins.js";
import { isPassword, parseHash, tokenDigest } from "./passwords.js";
import { type ReadUsers, readUsersFile } from "./read-file.js";
import { membershipOf, NO_RECORDS, userOf, type UserRecords } from "./records.js";
import { RejectionLog } from "./rejection-log.js";
import { POLL_INTERVAL_MS, Settling } from "./settled.js";
import { type Membership, plainName, type User } from "./users-file.js";

export type { LoggedIn } from "./logins.js";
export type { User } from "./users-file.js";

const NO_FILE: ReadUsers = { users: new Map(), digest: "", version: "", latin1: false };
/** WebDAV sends the password with each request, and hashing it each time would cost too much. */
const CACHE_MS = 5 * 60_000;
const CACHED_MAX = 10_000;
/** Concurrent hashes: they take threads that file I/O needs too. */
const HASHES_MAX = 2;
const PASSWORD_LENGTH_MAX = 1024;
/** A dummy hash, so that an unknown name takes as long to reject as a known one. */
const DUMMY_HASH = parseHash(`$scrypt$ln=14,r=8,p=1$${"A".repeat(22)}$${"A".repeat(43)}`);

/** The local users, of the cluster and of a users file, for all protocols. */
export class Users {
  /** One for all protocols, so that guessing passwords through several of them gives no more tries. */
  readonly guard: GuessGuard;
  readonly rejections: RejectionLog;
  private readonly key: Uint8Array;
  private readonly cache = new BoundedMap<
    string,
    { readonly user: Promise<LoggedIn | null>; readonly until: number }
  >(CACHED_MAX);
  /** Stops polling the file. */
  readonly close: () => void;
  private hashing = 0;
  private readonly waiting: (() => void)[] = [];
  private fileProblem = "";
  private records = NO_RECORDS;
  private readonly settling = new Settling();
  private readonly subscribers = new Subscribers();

  private constructor(
    private readonly file: string | undefined,
    private readonly runtime: Runtime,
    private read: ReadUsers,
  ) {
    this.guard = new GuessGuard(runtime);
    this.rejections = new RejectionLog(runtime);
    this.key = runtime.random.bytes(32);
    this.close =
      file === undefined ? () => {} : every(runtime.scheduler, POLL_INTERVAL_MS, () => this.poll());
  }

  /** Reads the file, if there is one, and again whenever it changes. Throws HoldfastError when it cannot be used. */
  static async open(file: string | undefined, runtime: Runtime): Promise<Users> {
    return new Users(
      file,
      runtime,
      file === undefined ? NO_FILE : ((await readUsersFile(file)) as ReadUsers),
    );
  }

  /** The cluster's users, at the start and after each change of them. Each hides a user of the same name in the file. */
  ofCluster(records: UserRecords): void {
    this.records = records;
    this.changed();
  }

  /** Calls the listener after each change; the returned function unsubscribes. */
  onChange(listener: () => void): () => void {
    return this.subscribers.add(listener);
  }

  /** Reads the file now, even if it seems unchanged. Never rejects. */
  reload(): Promise<void> {
    return this.poll(true);
  }

  /** The same at nodes with the same file; empty without one. */
  get digest(): string {
    return this.read.digest;
  }

  /** Why the current file is not in use; empty if it is. */
  get problem(): string {
    return this.fileProblem;
  }

  /** By `plainName`, hidden or not. */
  get inFile(): ReadonlyMap<string, User> {
    return this.read.users;
  }

  /** Every user who is not hidden. */
  *members(): Iterable<Membership> {
    for (const record of this.records.users()) yield membershipOf(record);
    for (const [key, user] of this.read.users) if (this.records.user(key) === undefined) yield user;
  }

  /** Case-insensitive; also takes `DOMAIN\name` and `name@domain`. */
  find(name: string): User | null {
    const key = plainName(name);
    const record = this.records.user(key);
    return record === undefined ? (this.read.users.get(key) ?? null) : userOf(record);
  }

  /** True while the user exists with the same principal and credential. */
  honours({ name, principal, credential }: LoggedIn): boolean {
    const user = this.find(name);
    return user?.principal === principal && loginsOf(user).some((each) => each.credential === credential);
  }

  /** The same for the login in a session record. A node without a file cannot tell what became of a file's user. */
  isLoginRecordValid(recorded: string, resumeToken: Uint8Array): boolean {
    const { ofFile, name, mac } = parseLoginRecord(recorded);
    const user = this.find(name);
    if (user === null) return ofFile && this.file === undefined;
    return loginsOf(user).some((login) => parseLoginRecord(loginRecord(login, resumeToken)).mac === mac);
  }

  /** Verifies a password, or a token in its place. Call it through the `guard`. */
  login(name: string, password: string): Promise<LoggedIn | null> {
    if (password.length > PASSWORD_LENGTH_MAX) return Promise.resolve(null);
    const { clock } = this.runtime;
    const key = createHmac("sha256", this.key)
      .update(`${plainName(name)}\0${password}`)
      .digest("base64");
    const known = this.cache.get(key);
    if (known !== undefined && known.until > clock.monotonicMs()) return known.user;
    const user = this.verify(name, password);
    this.cache.set(key, { user, until: clock.monotonicMs() + CACHE_MS });
    const forget = () => this.cache.delete(key);
    user.then((found) => found ?? forget(), forget);
    return user;
  }

  /** The user who has this token. */
  byToken(token: string): LoggedIn | null {
    const digest = tokenDigest(token);
    for (const users of [this.records.users(), this.read.users.values()])
      for (const { name, tokens } of users)
        if (tokens?.some((each) => each.digest === digest)) return withToken(this.find(name ?? ""), digest);
    return null;
  }

  private async verify(name: string, password: string): Promise<LoggedIn | null> {
    const user = this.find(name);
    const holder = withToken(user, tokenDigest(password));
    if (holder !== null) return holder;
    const kept = user?.password ?? DUMMY_HASH;
    if (kept === null) return null;
    const isValid = await this.limitHashing(() => isPassword(password, kept));
    if (!isValid || !user?.password) return null;
    const login = byPassword(user, user.password);
    // It may have been revoked while the hash was computed.
    return this.honours(login) ? login : null;
  }

  private async limitHashing<T>(run: () => Promise<T>): Promise<T> {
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

  private changed(): void {
    this.cache.clear();
    this.subscribers.tell();
  }

  private async poll(force = false): Promise<void> {
    if (this.file === undefined) return;
    const { log } = this.runtime;
    try {
      const fresh = await readUsersFile(this.file, force ? "" : this.read.version);
      if (fresh !== undefined) {
        if (!force && !this.settling.isAtRest(fresh.version)) return;
        this.read = fresh;
        this.changed();
        log.info({ users: fresh.users.size }, "the users file was read again");
      }
      this.fileProblem = "";
    } catch (thrown) {
      const { message } = HoldfastError.from(thrown);
      const fileProblem = `${message}; the users from before stay`;
      if (fileProblem !== this.fileProblem)
        log.warn({ next: HoldfastError.from(thrown).extras.next }, fileProblem);
      this.fileProblem = fileProblem;
    }
  }
}

function withToken(user: User | null, digest: string): LoggedIn | null {
  const token = user?.tokens.find((each) => each.digest === digest);
  return user && token ? byToken(user, token) : null;
}
