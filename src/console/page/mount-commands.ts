import type { ShareView } from "../picture.js";

/** Without a command, the note says why there is none. */
type Command = readonly [client: string, command: string, note?: string];

const SMB_PORT = "445";
const NFS_PORT = "2049";
const CIFS_OPTIONS = "username=USER,vers=3.1.1,persistenthandles,hard,echo_interval=5,nosuid,nodev";
/** cmd or PowerShell reads these also within quotes, and no quoting suits both. */
const EXPANDED_BY_WINDOWS = /[%`"“”„]|\$./;

/** How each kind of client mounts a share. `server` replaces the host of the node's addresses, unless it is empty. */
export function mountCommands(share: ShareView, server: string): Command[] {
  const { name, smbAddress, nfsAddress, webdavUrl, encrypt } = share;
  return [
    ...(smbAddress === "" ? [] : smbCommands(name, smbAddress, server, encrypt)),
    ...(nfsAddress === "" ? [] : [nfsCommand(name, nfsAddress, server)]),
    ...(webdavUrl === "" ? [] : [webdavCommand(name, webdavUrl, server, encrypt)]),
    ownCommand(share),
  ];
}

function ownCommand({ name, endpoints, hasTls, encrypt }: ShareView): Command {
  if (encrypt && !hasTls)
    return ["Command line", "", "The share requires encryption, and the nodes have no TLS."];
  const tls = hasTls ? " --tls-ca CA --tls-cert CERT --tls-key KEY" : "";
  const file = `${name.startsWith("-") ? "-- " : ""}${forShell(`${name}:/`)}`;
  return [
    "Command line",
    `holdfast --endpoints ${endpoints.map(forShell).join(",")}${tls} files ls ${file}`,
    hasTls
      ? "It needs a client certificate that may use the share. CA, CERT and KEY are its files."
      : "Without TLS the command has no login, so the share must admit anonymous.",
  ];
}

function smbCommands(share: string, address: string, server: string, encrypt: boolean): Command[] {
  const colon = address.lastIndexOf(":");
  const host = server || address.slice(0, colon);
  const port = address.slice(colon + 1);
  const unlessDefault = (text: string) => (port === SMB_PORT ? "" : text);
  const unc = forShell(`//${host}/${share}`);
  // File Explorer connects to port 445 only.
  const path = `\\\\${host}\\${share}`;
  const windows: Command = EXPANDED_BY_WINDOWS.test(path)
    ? ["File Explorer", path]
    : ["Windows", `net use Z: "${path}" /user:USER *`];
  return [
    ...(port === SMB_PORT ? [windows] : []),
    ["macOS", `smb://USER@${host}${unlessDefault(`:${port}`)}/${encodeURIComponent(share)}`],
    [
      "Linux",
      `mount -t cifs ${unc} /mnt -o ${unlessDefault(`port=${port},`)}${CIFS_OPTIONS}${encrypt ? ",seal" : ""}`,
    ],
    ["smbclient", `smbclient ${unlessDefault(`-p ${port} `)}-U USER ${unc}`],
  ];
}

function nfsCommand(share: string, address: string, server: string): Command {
  const colon = address.lastIndexOf(":");
  const port = address.slice(colon + 1);
  const source = forShell(`${server || address.slice(0, colon)}:/${share}`);
  return [
    "NFS",
    `mount -t nfs -o vers=4.1,nosuid,nodev${port === NFS_PORT ? "" : `,port=${port}`} ${source} /mnt`,
  ];
}

function webdavCommand(share: string, root: string, server: string, encrypt: boolean): Command {
  const url = new URL(encodeURIComponent(share), root);
  if (encrypt && url.protocol === "http:")
    return ["WebDAV", "", "The share requires encryption, and the nodes serve WebDAV without HTTPS."];
  if (server !== "") url.hostname = server;
  return ["WebDAV", url.href];
}

function forShell(word: string): string {
  return /^[\w./:-]+$/.test(word) ? word : `'${word.replaceAll("'", "'\\''")}'`;
}
