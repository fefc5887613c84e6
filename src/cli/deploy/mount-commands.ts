import { parseAddress } from "../../wire/address.js";
import { quoted } from "../../wire/shell.js";
import { NFS_PORT } from "./nfs-rule.js";

/** How clients reach a cluster. */
export interface Reach {
  /** `host:port`. */
  readonly smb: string;
  /** The same; absent: NFS is off. */
  readonly nfs?: string | undefined;
  /** The base URL. */
  readonly dav: string;
  readonly user: string;
  /** The CA that signed WebDAV's certificate. */
  readonly ca?: string;
}

/** As in docs/clients/smb.md. */
const CIFS_OPTIONS = "vers=3.1.1,persistenthandles,hard,echo_interval=5,nosuid,nodev";

/** Indented lines with the commands that mount or list each share. */
export function mountCommands(
  reach: Reach,
  shares: readonly { readonly name: string; readonly nfs?: readonly object[] | undefined }[],
): string[] {
  const { host, port } = parseAddress(reach.smb) ?? { host: "", port: 0 };
  const { user, dav, ca } = reach;
  const options = `username=${user},${CIFS_OPTIONS}${port === 445 ? "" : `,port=${port}`}`;
  return shares.flatMap(({ name, nfs }) => {
    const unc = quoted(`//${host}/${name}`);
    const url = quoted(`${dav}/${encodeURIComponent(name)}/`);
    return [
      `  sudo mount -t cifs ${unc} /mnt -o ${quoted(options)}`,
      ...(reach.nfs !== undefined && nfs?.length ? [nfsMountCommand(reach.nfs, name)] : []),
      `  smbclient ${port === 445 ? "" : `-p ${port} `}-U ${quoted(user)} ${unc}`,
      `  curl ${ca === undefined ? "" : `--cacert ${quoted(ca)} `}-u ${quoted(user)} -X PROPFIND -H 'Depth: 1' ${url}`,
    ];
  });
}

/** An indented line, as in docs/clients/nfs.md. `address` is `host:port`. */
export function nfsMountCommand(address: string, share: string): string {
  const port = parseAddress(address)?.port;
  const source = quoted(address.replace(/\d+$/, () => `/${share}`));
  return `  sudo mount -t nfs -o vers=4.1,nosuid,nodev${port === NFS_PORT ? "" : `,port=${port}`} ${source} /mnt`;
}
