import { access } from "../../../src/wire/access.js";
import { ErrorCode, HoldfastError } from "../../../src/wire/errors.js";
import { v1 } from "../../../src/wire/index.js";
import { Violation } from "../../../src/testing/sim/simulation.js";
import { PosixClient } from "./posix-client.js";

const share = "ca";
const NAMES = ["a", "b", "c"];
const HANDLES_MAX = 3;
/** What a call for something that exists never gets. */
const MISSES: ReadonlySet<ErrorCode> = new Set([
  ErrorCode.OBJECT_NAME_NOT_FOUND,
  ErrorCode.OBJECT_PATH_NOT_FOUND,
  ErrorCode.STALE_FILE_ID,
]);

/** A directory that no other client uses, as its client knows it. */
interface Own {
  path: string;
  readonly fileId: string;
  /** File ids by name. */
  readonly names: Map<string, string>;
  readonly handles: { readonly handle: v1.IHandleId | null; readonly fileId: string }[];
}

/** Removes and replaces files that it has open, and renames the directory above them (semantics.md P6 to P9). */
export class PosixNamesClient extends PosixClient {
  private own: Own | null = null;
  private directories = 0;

  protected override async startOver(): Promise<void> {
    this.own = null;
    await super.startOver();
  }

  protected override async step(): Promise<void> {
    const own = (this.own ??= await this.makeDirectory());
    const [from, to] = [this.prng.pick(NAMES), this.prng.pick(NAMES)];
    const [path, fileId] = [`${own.path}/${from}`, own.names.get(from)];
    const dice = this.prng.below(100);
    if (own.handles.length === HANDLES_MAX && (fileId === undefined || dice < 30))
      await this.change({ close: { handle: own.handles.shift()?.handle ?? null } });
    else if (fileId === undefined || dice < 30) await this.openName(own, from);
    else if (dice < 50) {
      await this.change({ remove: { share, path } });
      own.names.delete(from);
    } else if (dice < 80) {
      await this.change({ rename: { share, path, targetPath: `${own.path}/${to}`, replace: true } });
      own.names.delete(from);
      own.names.set(to, fileId);
    } else {
      const targetPath = this.newPath();
      await this.change({ rename: { share, path: own.path, targetPath } });
      own.path = targetPath;
    }
    await this.compare(own);
  }

  private newPath(): string {
    return `${this.client.identity.name}-${++this.directories}`;
  }

  private async makeDirectory(): Promise<Own> {
    const path = this.newPath();
    await this.change({ makeDirectory: { share, path, posix: { mode: 0o750 } } });
    const { stat } = await this.query({ stat: { share, path } });
    return { path, fileId: stat?.info?.fileId ?? "", names: new Map(), handles: [] };
  }

  private async openName(own: Own, name: string): Promise<void> {
    const { open } = await this.change({
      open: {
        share,
        path: `${own.path}/${name}`,
        desiredAccess: access.readData,
        shareMode: { read: true, write: true, delete: true },
        disposition: own.names.has(name) ? v1.Disposition.OPEN : v1.Disposition.CREATE,
        kind: v1.HandleKind.PERSISTENT,
        handleId: this.prng.bytes(16),
        openOwner: this.prng.bytes(8),
      },
    });
    const handle = open?.handle ?? null;
    const fileId = own.names.get(name) ?? (await this.query({ stat: { handle } })).stat?.info?.fileId ?? "";
    own.names.set(name, fileId);
    own.handles.push({ handle, fileId });
  }

  private async compare({ path, fileId, names, handles }: Own): Promise<void> {
    const { locate } = await this.query({ locate: { share, fileId } });
    this.expect(`the place of ${path}`, locate?.path, path);
    const { list } = await this.query({ list: { share, path } });
    const listed = list?.entries?.map((entry) => [entry.name, entry.fileId]);
    const wanted = NAMES.filter((name) => names.has(name)).map((name) => [name, names.get(name)]);
    this.expect(`the entries of ${path}`, listed?.join() ?? "", wanted.join());
    if (handles.length === 0) return;
    const held = this.prng.pick(handles);
    const info = (await this.query({ stat: { handle: held.handle } })).stat?.info;
    const links = [...names.values()].includes(held.fileId) ? 1 : 0;
    this.expect(
      "an open file and its links",
      `${info?.fileId} ${info?.linkCount}`,
      `${held.fileId} ${links}`,
    );
    if (links === 0) this.world.sim.tally.situation("POSIX: an open file had no name");
  }

  private expect(what: string, found: string | null | undefined, wanted: string): void {
    if (found !== wanted)
      throw new Violation("POSIX names", `${this.client.identity.name}: ${what}: ${found}, not ${wanted}`);
  }

  /** After a failure of the storage it starts over. */
  private async change(body: v1.IFileRequest): Promise<v1.IFileResponse> {
    const response = this.unlessMissed(await this.once(body));
    if (response.error) throw HoldfastError.fromDetail(response.error);
    return response;
  }

  private async query(body: v1.IFileRequest): Promise<v1.IFileResponse> {
    for (;;) {
      await this.attach();
      const response = this.unlessMissed(await this.ask(body));
      if (!response.error) return response;
      this.client.leave();
      await this.world.pause(20_000);
    }
  }

  private unlessMissed(response: v1.IFileResponse): v1.IFileResponse {
    const { code, message } = response.error ?? {};
    if (code && MISSES.has(code)) this.expect("a call", message, "done");
    return response;
  }
}
