import { copyOf } from "../wire/copy.js";
import type { OpenDirectory, StatOptions, Vfs } from "./api.js";
import { openDirectory } from "./directory.js";
import { type CallKind, ForwardingVfs, type Use } from "./forwarding.js";

const POSIX = { posix: true } as const;

/** The share as a POSIX session sees it: every stat and listing has `StatOptions.posix`. */
export function asPosix(vfs: Vfs): Vfs {
  return vfs instanceof PosixView ? vfs : new PosixView(vfs);
}

class PosixView extends ForwardingVfs {
  constructor(private readonly inner: Vfs) {
    super();
  }

  protected at<T>(path: string, _: CallKind, use: Use<T>): Promise<T> {
    return use(this.inner, path);
  }

  override stat(path: string, options: StatOptions = POSIX) {
    return this.inner.stat(path, options.posix ? options : copyOf(options, POSIX));
  }

  override statAll(path: string, names: readonly string[]) {
    return this.inner.statAll(path, names, POSIX);
  }

  override names(path: string) {
    return this.inner.names(path, POSIX);
  }

  override list(path: string, after: string, limit: number) {
    return this.inner.list(path, after, limit, POSIX);
  }

  openDirectory(path: string): Promise<OpenDirectory> {
    return openDirectory(this.inner, path).then(({ vfs, close }) => ({ vfs: asPosix(vfs), close }));
  }
}
