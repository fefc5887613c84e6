import { folded } from "../wire/folded.js";
import { fileOfStream } from "../wire/paths.js";

/** One line of the audit log. */
export interface AuditEntry {
  /** grpc, smb, nfs, webdav or console. */
  readonly protocol: string;
  /** The principal; of a rejected login, the name that the client gave. */
  readonly user: string;
  /** The account's name, where the principal is a SID. */
  readonly userName?: string | undefined;
  /** The uid of an NFS request, after squashing. */
  readonly uid?: number | undefined;
  /** The call had an operator's rights to all files. */
  readonly asOperator?: boolean | undefined;
  readonly address: string;
  readonly action: string;
  readonly share?: string | undefined;
  readonly path?: string | undefined;
  /** The path that the client named, if that led here through a symbolic link. */
  readonly via?: string | undefined;
  /** Of a rename, link or copy: the new `share:/path`. */
  readonly to?: string | undefined;
  /** Of an operator's action: what it names. */
  readonly details?: Readonly<Record<string, string>> | undefined;
  /** unknown: it may have happened. */
  readonly result: "ok" | "refused" | "failed" | "unknown";
  readonly error?: string | undefined;
}

/** Who did what. */
export interface Audit {
  /** Never throws, never blocks. */
  note(entry: AuditEntry): void;
  /** As the function `noteBelow`, at the log's own pace. Optional, since a program's own audit may lack it. */
  noteBelow?(entry: AuditEntry, paths: readonly string[]): void;
}

/** The entry for a path that is relative to this entry's. */
export function entryBelow(entry: AuditEntry, path: string): AuditEntry {
  return { ...entry, path: `${entry.path}/${path}`, via: entry.via && `${entry.via}/${path}` };
}

/** Notes an entry once for each of these paths below it. */
export function noteBelow(audit: Audit, entry: AuditEntry, paths: readonly string[]): void {
  if (audit.noteBelow !== undefined) audit.noteBelow(entry, paths);
  else for (const path of paths) audit.note(entryBelow(entry, path));
}

/** A SID tells nothing once its account is deleted. */
export function auditedUser(user: string, name?: string): Pick<AuditEntry, "user" | "userName"> {
  return user.startsWith("sid:") && name !== undefined ? { user, userName: name } : { user };
}

/** What the file node finds out during calls, and neither request nor response tells. */
export class Trail {
  /** What a directory held when it was removed or created, relative to it. */
  below: readonly string[] = [];
  /** Of a call on many files: the message for each name that was denied. */
  denied: ReadonlyMap<string, string> | undefined;
  private realPaths: Map<string, string> | undefined;

  resolved(share: string, asked: string, real: string): void {
    if (asked === real) this.realPaths?.delete(`${share}:${asked}`);
    else (this.realPaths ??= new Map()).set(`${share}:${asked}`, real);
  }

  /** The file that a path has led to. `real`: where the response names it. */
  fileAt(share: string, asked: string, real = this.realPath(share, asked)): { path: string; via?: string } {
    const path = absolute(real);
    return real === asked || folded(real) === folded(asked) ? { path } : { path, via: absolute(asked) };
  }

  private realPath(share: string, asked: string): string {
    const file = fileOfStream(asked) ?? asked;
    return (this.realPaths?.get(`${share}:${file}`) ?? file) + asked.slice(file.length);
  }
}

function absolute(path: string): string {
  return `/${path.replace(/^\/+/, "")}`;
}
