import { RejectionLog } from "../../auth/users/rejection-log.js";
import type { Runtime } from "../../runtime/api.js";
import type { Exports } from "./exports.js";
import type { Connection } from "./model.js";

const SHARES_SHOWN_MAX = 4;

export const INSECURE_PORT =
  "its source port is above 1023, as with noresvport or behind NAT, and the export is not marked insecure";

/** Tells the operator why a mount cannot work: the client's user sees only an errno. */
export class MountFailures {
  private readonly lines: RejectionLog;
  /** A client tries several times, and with several versions. */
  private readonly noted = new WeakSet<Connection>();

  constructor({ clock, log }: Runtime) {
    this.lines = new RejectionLog({ clock, log });
  }

  note(connection: Connection, exports: Exports, reason: string): void {
    if (this.noted.has(connection)) return;
    this.noted.add(connection);
    const shares = exports.all().map(({ share }) => `/${share}`);
    const shown =
      shares.slice(0, SHARES_SHOWN_MAX).join(", ") + (shares.length > SHARES_SHOWN_MAX ? ", …" : "");
    const advice =
      shares.length === 0
        ? "export a share to its address"
        : `mount ${shown} with -o vers=4.1,sec=sys,nosuid,nodev`;
    const { address } = connection;
    this.lines.note({ protocol: "nfs", address, user: "", reason }, `an NFS client cannot mount: ${advice}`);
  }
}
