import { parseAddress } from "../../wire/address.js";
import { quoted } from "../../wire/shell.js";

/** How clients reach a cluster. */
export interface Reach {
  /** `host:port`. */
  readonly smb: string;
  /** The base URL. */
  readonly dav: string;
  readonly user: string;
  /** The CA that signed WebDAV's certificate. */
  readonly ca?: string;
}

/** As in docs/smb.md. */
const CIFS_OPTIONS = "vers=3.1.1,persistenthandles,hard,echo_interval=5";

/** Indented lines with the commands that mount or list each share. */
export function mountCommands(reach: Reach, shares: readonly { readonly name: string }[]): string[] {
  const { host, port } = parseAddress(reach.smb) ?? { host: "", port: 0 };
  const { user, dav, ca } = reach;
  const options = `username=${user},${CIFS_OPTIONS}${port === 445 ? "" : `,port=${port}`}`;
  return shares.flatMap(({ name }) => {
    const unc = quoted(`//${host}/${name}`);
    const url = quoted(`${dav}/${encodeURIComponent(name)}/`);
    return [
      `  sudo mount -t cifs ${unc} /mnt -o ${quoted(options)}`,
      `  smbclient ${port === 445 ? "" : `-p ${port} `}-U ${quoted(user)} ${unc}`,
      `  curl ${ca === undefined ? "" : `--cacert ${quoted(ca)} `}-u ${quoted(user)} -X PROPFIND -H 'Depth: 1' ${url}`,
    ];
  });
}
