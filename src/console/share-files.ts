import type { IncomingMessage, ServerResponse } from "node:http";
import type { Session, v1 } from "../client/index.js";
import { num } from "../wire/format.js";
import { download } from "./download.js";
import { Names } from "./names.js";
import type { DirectoryListing, EntryView } from "./picture.js";
import { ReopenedFile } from "./reopened-file.js";

export const ENTRIES_SHOWN = 1_000;

/** Opens a session with the cluster for a person whose browser is at `address`. */
export type OpenSession = (person: string, address: string, asOperator?: boolean) => Promise<Session>;

/** Told when a transfer went on at another node. */
export type OnPause = (pause: { readonly node: string; readonly pauseMs: number }) => void;

/** The files of the cluster for the page, through one session of the client library, which sees failovers through. */
export class ShareFiles {
  readonly names = new Names(() => this.connected());
  private session: Promise<Session> | null = null;
  private reconnects = 0;

  constructor(
    private readonly open: () => Promise<Session>,
    private readonly onPause: OnPause,
  ) {}

  async list(path: string): Promise<DirectoryListing> {
    if (path === "") return this.listShares();
    const session = await this.connected();
    const entries: EntryView[] = [];
    for await (const info of session.list(path)) {
      if (entries.length === ENTRIES_SHOWN) return { entries, more: true };
      entries.push(entryView(info));
    }
    return { entries, more: false };
  }

  /** A session knows the shares of the moment at which it was opened. */
  private async listShares(): Promise<DirectoryListing> {
    const session = await this.open();
    const entries = session.shares.map((name) => ({ name, folder: true, size: 0, changedMs: 0 }));
    await session.close();
    return { entries, more: false };
  }

  /** Throws what the beginning of a download would. */
  async checkDownload(path: string): Promise<void> {
    const file = new ReopenedFile(await this.connected(), path, () => this.reconnects);
    try {
      await file.stat();
    } finally {
      await file.close();
    }
  }

  async download(path: string, request: IncomingMessage, response: ServerResponse): Promise<void> {
    const file = new ReopenedFile(await this.connected(), path, () => this.reconnects);
    try {
      await download(file, request, response);
    } finally {
      await file.close();
    }
  }

  /** The file stands there whole at the end, or not at all. It replaces another only with `confirm`, which throws to prevent that. */
  async upload(
    path: string,
    confirm: (() => Promise<void>) | null,
    modifiedMs: number,
    body: IncomingMessage,
  ): Promise<void> {
    const session = await this.connected();
    await confirm?.();
    // An upload may take hours, in which the file can change.
    async function* content() {
      yield* body as AsyncIterable<Uint8Array>;
      await confirm?.();
    }
    await session.writeFile(path, content(), {
      disposition: confirm ? "overwrite-if" : "create",
      ...(Number.isFinite(modifiedMs) && modifiedMs !== 0 ? { modifiedMs } : {}),
    });
  }

  async close(): Promise<void> {
    const session = await this.session?.catch(() => null);
    await session?.close({ deadlineMs: 2_000 }).catch(() => undefined);
  }

  /** The session, opened at its first use and after it was lost. */
  connected(): Promise<Session> {
    this.session ??= this.connect().catch((error: unknown) => {
      this.session = null;
      throw error;
    });
    return this.session;
  }

  private async connect(): Promise<Session> {
    const session = await this.open();
    session.on("reconnected", ({ node, pauseMs }) => {
      this.reconnects += 1;
      this.onPause({ node, pauseMs });
    });
    session.on("lost", () => {
      this.session = null;
    });
    return session;
  }
}

export function entryView(info: v1.IFileInfo): EntryView {
  return {
    name: info.name ?? "",
    folder: info.directory === true,
    size: num(info.size),
    changedMs: num(info.modifiedMs) - num(info.beforeEpochMs),
  };
}
