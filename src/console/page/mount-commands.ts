import type { ShareView } from "../picture.js";

type Command = readonly [client: string, command: string];

const SMB_PORT = "445";
const NFS_PORT = "2049";
const CIFS_OPTIONS = "username=USER,vers=3.1.1,persistenthandles,hard,echo_interval=5,nosuid,nodev";
/** cmd or PowerShell reads these also within quotes, and no quoting suits both. */
const EXPANDED_BY_WINDOWS = /[%`"“”„]|\$./;

/** How each kind of client mounts a share. `server` replaces the host of the node's addresses, unless it is empty. */
export function mountCommands(
  { name, smbAddress, nfsAddress, webdavUrl }: ShareView,
  server: string,
): Command[] {
  return [
    ...(smbAddress === "" ? [] : smbCommands(name, smbAddress, server)),
    ...(nfsAddress === "" ? [] : [nfsCommand(name, nfsAddress, server)]),
    ...(webdavUrl === "" ? [] : [webdavCommand(name, webdavUrl, server)]),
    ["Command line", `holdfast files ls ${name.startsWith("-") ? "-- " : ""}${forShell(`${name}:/`)}`],
  ];
}

function smbCommands(share: string, address: string, server: string): Command[] {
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
    ["Linux", `mount -t cifs ${unc} /mnt -o ${unlessDefault(`port=${port},`)}${CIFS_OPTIONS}`],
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

function webdavCommand(share: string, root: string, server: string): Command {
  const url = new URL(encodeURIComponent(share), root);
  if (server !== "") url.hostname = server;
  return ["WebDAV", url.href];
}

function forShell(word: string): string {
  return /^[\w./:-]+$/.test(word) ? word : `'${word.replaceAll("'", "'\\''")}'`;
}
