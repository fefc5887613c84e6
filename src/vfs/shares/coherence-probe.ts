import { closing } from "../../runtime/closing.js";
import { ErrorCode, HoldfastError } from "../../wire/errors.js";
import type { Vfs } from "../api.js";
import { EFFECTS_DIRECTORY } from "../paths.js";
import { ProbeCounts, openOwn } from "./probe-counts.js";

/** What a node says in its own file of the share's directory. */
export interface Statement {
  /** Of the process: probes are counted again in each. */
  readonly life: string;
  readonly look: number;
  /** The directory's inode number as this node sees it. */
  readonly folder: string;
  /** This node is told when files were made. */
  readonly births: boolean;
  /** Each other node's probe count, as the file system tells it. */
  readonly saw: Readonly<Record<string, readonly [life: string, look: number]>>;
  /** Nodes that were found to see this one's changes late. */
  readonly late: readonly string[];
  /** Nodes that have been seeing them in time for long. */
  readonly timely: readonly string[];
  /** This node knows that its mount is not coherent. */
  readonly incoherent: boolean;
  /** It also counts by overwriting, as earlier releases do not. */
  readonly overwrites: boolean;
  /** This node tests its mount in this share, and needs the others to respond here. Null: an earlier release, which does so in every share. */
  readonly asks: boolean | null;
}

/** What this node knows of another one. */
interface Peer {
  statement: Statement;
  /** Probes of ours since it moved last. */
  silent: number;
  /** It has moved since we watch it: its process lives, and writes to this very directory. */
  moved: boolean;
  /** Our probe that it has to have seen in its statement after the next. */
  question: { readonly mine: number; readonly theirs: number } | null;
  /** Responses, and how many of the latest were late. */
  responses: number;
  late: number;
  /** Timely responses since the last late one. */
  inTime: number;
}

/** The same for each statement: a reader must not depend on a length that may come from a cache. */
const TEXT_BYTES = 2048;
const PROBES_MAX = 100_000;
const SILENT_MAX = 20;
/** A mount that caches is late again and again; so many timely responses clear the verdict. */
const LATE_MIN = 2;
const IN_TIME_MIN = 60;
/** Responses from one process of another node after which its mount and ours are known well enough. */
const RESPONSES_WANTED = 10;
/** A node of an earlier release probes quickly until it has so many. Slow responses would keep it busy for minutes. */
const EARLIER_RESPONSES_WANTED = 40;
const PEERS_MAX = 8;

/**
 * The coherence probe: whether this node sees at once what the others change in a share. They find out, and tell it. Each node
 * counts its probes on the storage (`ProbeCounts`), and says in a statement which counts it saw of the others. After a change of
 * its own, a node lets two statements of a peer pass: the next one was made later, and has to tell of that change. However slow
 * a machine is, an older count there can only come from a cache.
 */
export class CoherenceProbe {
  private readonly peers = new Map<string, Peer>();
  private look = 0;
  private life: string;
  private directory = "";
  /** False while this node only greets: it has written no count that another could have seen. */
  private isCounting = true;
  private readonly counts = new ProbeCounts();
  /** Kept while those nodes are away: the mount is no better when they come back. */
  private seenLate: string[] = [];

  constructor(
    private readonly node: string,
    private readonly newLife: () => string,
  ) {
    this.life = newLife();
  }

  /** Starts again, as another process would: what the others have found out was of another mount. */
  begin(): void {
    this.life = this.newLife();
    this.look = 0;
    for (const peer of this.peers.values()) peer.question = null;
    this.counts.close();
  }

  /** The share is on another mount now. */
  remounted(): void {
    this.seenLate = [];
    this.begin();
  }

  close(): void {
    this.counts.close();
  }

  /** Ends the exchanges for now. Who is present has to be found out again. */
  pause(): void {
    for (const peer of this.peers.values()) peer.moved = false;
    this.begin();
  }

  /** Only reads what the others say, to learn whether one of them asks. */
  async listen(vfs: Vfs, names: readonly string[]): Promise<void> {
    for (const name of this.keepNeighbours(names)) {
      const statement = await readStatement(vfs, name);
      if (statement !== null) this.heard(name, statement);
    }
  }

  /** Another node needs this one's responses in this share. */
  get isAsked(): boolean {
    return this.present().some((name) => this.peers.get(name)?.statement.asks !== false);
  }

  /** Reads what the others say, then says what was seen of them, and whether this node's mount is `incoherent`. */
  async exchange(vfs: Vfs, names: readonly string[], incoherent = false, asks = true): Promise<void> {
    this.setCounting(true);
    const saw: Record<string, readonly [string, number]> = {};
    for (const name of this.keepNeighbours(names)) {
      const count = await this.counts.read(vfs, name, this.peers.get(name)?.statement.overwrites ?? false);
      const statement = await readStatement(vfs, name);
      if (statement === null) continue;
      // Its files may be new ones. And the count is from before it was known which process they belong to.
      const isNew = statement.life !== this.peers.get(name)?.statement.life;
      if (isNew) this.counts.close(name);
      this.heard(name, statement);
      if (!isNew) saw[name] = [statement.life, count];
    }
    this.judge();
    await this.say(vfs, { saw, incoherent, asks });
  }

  /** Shows the others that this node is in this directory, and tests nothing. */
  async greet(vfs: Vfs, names: readonly string[], incoherent: boolean): Promise<void> {
    this.setCounting(false);
    await this.listen(vfs, names);
    await this.say(vfs, { saw: {}, incoherent, asks: false });
  }

  private setCounting(isCounting: boolean): void {
    if (isCounting !== this.isCounting) this.begin();
    this.isCounting = isCounting;
  }

  private async say(
    vfs: Vfs,
    { saw, incoherent, asks }: Pick<Statement, "saw" | "incoherent" | "asks">,
  ): Promise<void> {
    if (this.look === PROBES_MAX) this.begin();
    const own = await vfs.stat(EFFECTS_DIRECTORY);
    this.directory = own?.fileId.split("-")[0] ?? "";
    const those = (are: (peer: Peer) => boolean) =>
      [...this.peers].filter(([, peer]) => are(peer)).map(([name]) => name);
    const late = those((peer) => peer.late >= LATE_MIN);
    const timely = those((peer) => peer.inTime >= IN_TIME_MIN);
    const births = (own?.createdMs ?? 0) > 0;
    const { life, directory } = this;
    const statement: Statement = {
      life,
      look: this.look + 1,
      folder: directory,
      births,
      saw,
      late,
      timely,
      incoherent,
      overwrites: this.isCounting,
      asks,
    };
    const text = Buffer.from(JSON.stringify(statement).padEnd(TEXT_BYTES));
    if (this.isCounting) await this.counts.write(vfs, this.node, statement.look);
    await closing(await openOwn(vfs, said(this.node)), (file) => file.write(0, text));
    this.look += 1;
  }

  /** The nodes that write to this very directory at present. */
  present(): string[] {
    return [...this.peers].filter(([, peer]) => peer.moved && peer.silent < SILENT_MAX).map(([name]) => name);
  }

  /** The same, each with its process. */
  lives(): Map<string, string> {
    return new Map(this.present().map((name) => [name, this.peers.get(name)?.statement.life ?? ""]));
  }

  /** Nodes that say that this one sees their changes late. */
  lateFor(): string[] {
    return this.seenLate;
  }

  /** Whether another node says that its own mount is not coherent. */
  isIncoherent(name: string): boolean {
    return this.peers.get(name)?.statement.incoherent ?? false;
  }

  /** Nodes for which the very same directory has another inode number: they know no file by the identity that it has here. */
  otherNumbers(): string[] {
    return this.present().filter((name) => this.peers.get(name)?.statement.folder !== this.directory);
  }

  /** Whether any other node is told when files were made. */
  othersSeeBirths(): boolean {
    return this.present().some((name) => this.peers.get(name)?.statement.births);
  }

  /** True until enough is known of every node that is present. */
  get curious(): boolean {
    return this.present().some((name) => {
      const peer = this.peers.get(name);
      const wanted = peer?.statement.asks === null ? EARLIER_RESPONSES_WANTED : RESPONSES_WANTED;
      return (peer?.responses ?? 0) < wanted;
    });
  }

  private keepNeighbours(names: readonly string[]): string[] {
    const others = neighbours(names, this.node);
    for (const name of this.peers.keys()) if (!others.includes(name)) this.peers.delete(name);
    return others;
  }

  private judge(): void {
    const saying = (list: "late" | "timely") =>
      this.present().filter((name) => {
        const { saw, [list]: names } = (this.peers.get(name) as Peer).statement;
        // What it says of an earlier mount of this node does not count.
        return names.includes(this.node) && saw[this.node]?.[0] === this.life;
      });
    const late = saying("late");
    if (late.length > 0 || saying("timely").length > 0) this.seenLate = late.sort();
  }

  private heard(name: string, statement: Statement): void {
    const known = this.peers.get(name);
    if (known === undefined || known.statement.life !== statement.life) {
      this.peers.set(name, {
        statement,
        silent: 0,
        moved: known !== undefined,
        question: null,
        responses: 0,
        late: 0,
        inTime: 0,
      });
      return;
    }
    known.silent = statement.look === known.statement.look ? known.silent + 1 : 0;
    known.moved ||= known.silent === 0;
    known.statement = statement;
    const { question } = known;
    if (question === null) {
      if (this.isCounting && this.look > 0) known.question = { mine: this.look, theirs: statement.look };
    } else if (statement.look >= question.theirs + 2) {
      known.question = null;
      const [life, seen] = statement.saw[this.node] ?? ["", 0];
      // It has not met this process yet: that is no response.
      if (life !== this.life) return;
      known.responses += 1;
      known.inTime = seen < question.mine ? 0 : known.inTime + 1;
      if (seen < question.mine) known.late += 1;
      else if (known.inTime >= IN_TIME_MIN) known.late = 0;
    }
  }
}

/** Of many nodes the next ones by name: each is probed by another one. */
function neighbours(names: readonly string[], self: string): string[] {
  const sorted = [...new Set(names)].filter((name) => name !== self).sort();
  const at = sorted.findIndex((name) => name > self);
  const turned = at < 0 ? sorted : [...sorted.slice(at), ...sorted.slice(0, at)];
  return turned.slice(0, PEERS_MAX);
}

function said(node: string): string {
  return `${EFFECTS_DIRECTORY}/look-${node}`;
}

/** What a node has said last; null: nothing that can be read. */
export async function readStatement(vfs: Vfs, node: string): Promise<Statement | null> {
  try {
    const file = await vfs.open(said(node), { write: false });
    return statementOf(Buffer.from(await closing(file, () => file.read(0, TEXT_BYTES))).toString());
  } catch (error) {
    if (HoldfastError.from(error).code === ErrorCode.OBJECT_NAME_NOT_FOUND) return null;
    throw error;
  }
}

/** Null for what is half written, or not ours. */
function statementOf(text: string): Statement | null {
  try {
    const said = JSON.parse(text) as Partial<Statement>;
    const { life, look, folder, saw, late } = said;
    if (typeof life !== "string" || !Number.isSafeInteger(look) || typeof folder !== "string") return null;
    if (typeof saw !== "object" || saw === null || !Array.isArray(late)) return null;
    if (!Object.values(saw).every(Array.isArray)) return null;
    return {
      ...{ life, look: look as number, folder, saw, late },
      timely: Array.isArray(said.timely) ? said.timely : [],
      births: said.births === true,
      incoherent: said.incoherent === true,
      overwrites: said.overwrites === true,
      asks: typeof said.asks === "boolean" ? said.asks : null,
    };
  } catch {
    return null;
  }
}
