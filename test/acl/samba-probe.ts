// Asks an SMB server what each user may do. Runs as root beside the server, to put back the files that it deletes.
import { encodeDescriptor } from "../../src/acl/descriptor.js";
import { access } from "../../src/wire/access.js";
import { outputOf, PASSWORD, runProgram } from "./acl-node.js";

export interface ProbedShare {
  readonly name: string;
  readonly path: string;
  /** Relative to the share; the root is "". */
  readonly directories: readonly string[];
  readonly files: readonly string[];
}

/** By "SHARE|USER|ACTION|PATH". What is missing was not allowed. */
export type Allowed = ReadonlySet<string>;

const CLIENT = `
import hmac, json, os, socket, struct, sys, time
from impacket.smbconnection import SMBConnection, SessionError
from impacket.nmb import NetBIOSError
plan = json.load(sys.stdin)
class Bound(socket.socket):
    source = "127.0.0.1"
    def connect(self, address):
        self.bind((Bound.source, 0))
        super().connect(address)
socket.socket = Bound
def attempt(call):
    try:
        return call()
    except SessionError as error:
        status = error.getErrorString()[0]
        # Any other status is a failure of the server or of this script, not an answer.
        if not any(word in status for word in ["DENIED", "NOT_FOUND", "NO_SUCH_FILE", "LOGON", "ACCOUNT", "PASSWORD", "WORKSTATION", "BAD_NETWORK_NAME", "CANNOT_DELETE", "WRITE_PROTECTED", "NO_SUCH_USER", "_GROUP"]):
            raise
def login(user, source="127.0.0.1"):
    Bound.source = source
    # With SMB 3 and directory leases, impacket fails on paths near the root.
    server = SMBConnection("files", "127.0.0.1", sess_port=plan["port"], preferredDialect=0x210, timeout=120)
    return attempt(lambda: server.login(user, plan["password"]) and server)
def request(server, tree, command, body):
    # Signed SMB 2.1, by hand: impacket's own structures take most of a run's time.
    client = server.getSMBServer()
    number = client._Connection["SequenceWindow"]
    client._Connection["SequenceWindow"] += 1
    head = struct.pack("<4sHHIHHIIQIIQ", b"\\xfeSMB", 64, 1, 0, command, 1, 8, 0, number, 0, tree, client._Session["SessionID"])
    client._NetBIOSSession.send_packet(head + hmac.digest(client._Session["SessionKey"], head + bytes(16) + body, "sha256")[:16] + body)
    while True:
        response = client._NetBIOSSession.recv_packet(120).get_trailer()
        status, = struct.unpack_from("<I", response, 8)
        if status == 0:
            return response[64:]
        if status != 0x103:
            raise SessionError(status)
def opens(server, tree, path, access, options=0, disposition=1, then=lambda file: None):
    def call():
        name = path.replace("/", "\\\\").encode("utf-16le")
        create = struct.pack("<HHI16xIIIIIHH8x", 57, 0, 2, access, 0, 7, disposition, options, 120, len(name))
        file = request(server, tree, 5, create + (name or b"0"))[64:80]
        try:
            then(file)
        finally:
            request(server, tree, 6, struct.pack("<H6x", 24) + file)
        return True
    return attempt(call)
def sets_acl(server, tree, path, descriptor):
    head = struct.pack("<HBBIHHI", 33, 3, 0, len(descriptor) // 2, 96, 0, 4)
    return opens(server, tree, path, 0x60000, then=lambda file: request(server, tree, 17, head + file + bytes.fromhex(descriptor)))
`;

const PROBE = `${CLIENT}
allowed = []
servers = {user: server for user in plan["users"] for server in [login(user)] if server}
for share in plan["shares"]:
    name = share["name"]
    trees = {user: tree for user, server in servers.items() for tree in [attempt(lambda: server.connectTree(name))] if tree}
    def note(user, action, path, result):
        if result:
            allowed.append("|".join([name, user, action, path]))
        return result
    def may(user, *args, **more):
        return opens(servers[user], trees[user], *args, **more)
    def probe_file(user, path, prefix=""):
        note(user, prefix + "read", path, may(user, path, 0x1))
        note(user, prefix + "write", path, may(user, path, 0x2))
    for user, tree in trees.items():
        note(user, "connect", "", True)
        for directory in share["directories"]:
            entries = attempt(lambda: servers[user].listPath(name, directory + "/*" if directory else "*")) or []
            for entry in entries:
                note(user, "see", os.path.join(directory, entry.get_longname()), entry.get_longname()[0] != ".")
        for path in share["files"]:
            probe_file(user, path)
            note(user, "execute", path, may(user, path, 0x20, then=lambda file: request(servers[user], tree, 8, struct.pack("<HHIQ16s17x", 49, 0, 1, 0, file))))
            note(user, "change ACL", path, may(user, path, 0x40000))
    for directory in share["directories"]:
        created = []
        for user in trees:
            file, inner = [os.path.join(directory, kind + user) for kind in ["new-", "new-directory-"]]
            if note(user, "add", file, may(user, file, 0x2, 0x40, 2)):
                created.append(file)
            if note(user, "add", inner, may(user, inner, 0x80, 0x1, 2)) and note(user, "later add", inner + "/file", may(user, inner + "/file", 0x2, 0x40, 2)):
                created.append(inner + "/file")
        for path in created[:3]:
            note("", "sampled", path, True)
            for user in trees:
                probe_file(user, path, "later ")
    for path in share["files"]:
        stored, kept = os.path.join(share["path"], path), plan["spare"]
        os.link(stored, kept)
        for user in trees:
            # Samba may grant the open, and then fail to delete.
            if may(user, path, 0x10000, 0x1040) and note(user, "delete", path, not may(user, path, 0x10000)):
                deadline = time.time() + 60
                while os.path.exists(stored) and time.time() < deadline:
                    time.sleep(0.005)
                os.link(kept, stored)
        os.unlink(kept)
for source in plan["sources"]:
    for user in list(servers)[:2]:
        try:
            server = login(user, source)
        except Exception as error:
            # Samba rejects a host by a NetBIOS error, 0x81, which impacket cannot parse.
            if isinstance(error, (NetBIOSError, ConnectionError)) or "x81" in str(error):
                continue
            raise
        for share in plan["shares"]:
            if server and attempt(lambda: server.connectTree(share["name"])):
                allowed.append("|".join([share["name"], user, "connect from", source]))
json.dump(allowed + ["|" + user + "|log in|" for user in servers], sys.stdout)
`;

const SET_ACLS = `${CLIENT}
server = login(plan["user"])
for share, path, descriptor in plan["acls"]:
    assert sets_acl(server, server.connectTree(share), path, descriptor), path
`;

const SELF_GRANTS = `${CLIENT}
allowed = []
for key in plan["keys"]:
    share, user, action, path = key.split("|")
    server = login(user)
    tree = server.connectTree(share)
    if sets_acl(server, tree, path, plan["descriptor"]) and opens(server, tree, path, 0x1 if action == "later read" else 0x2):
        allowed.append(key)
    server.close()
json.dump(allowed, sys.stdout)
`;

const python = (script: string, plan: object) =>
  outputOf(runProgram(["/usr/bin/python3", "-c", script], JSON.stringify({ password: PASSWORD, ...plan })));

/** Leaves the entries that it has added, named new-*. `spare` is a free path on the shares' file system. */
export async function probe(plan: {
  readonly port: number;
  readonly users: readonly string[];
  readonly shares: readonly ProbedShare[];
  readonly sources: readonly string[];
  readonly spare: string;
}): Promise<Allowed> {
  return new Set(JSON.parse(await python(PROBE, plan)) as string[]);
}

/** Each of `acls` is a share, a path in it, and a descriptor in hexadecimal. */
export async function setAcls(
  port: number,
  user: string,
  acls: readonly (readonly string[])[],
): Promise<void> {
  await python(SET_ACLS, { port, user, acls });
}

/** What `probe` was denied on the new files of these shares, and the user gets by changing the file's ACL. Leaves those ACLs changed. */
export async function selfGrants(
  port: number,
  shares: readonly string[],
  uids: readonly number[],
  probed: Allowed,
): Promise<Allowed> {
  const answers = [...probed].map((key) => key.split("|"));
  const keys = shares.flatMap((share) => {
    const having = (wanted: string) =>
      answers.filter(([name, , action]) => name === share && action === wanted);
    return having("connect").flatMap(([, user]) =>
      having("sampled").flatMap(([, , , path]) =>
        ["later read", "later write"].map((action) => [share, user, action, path].join("|")),
      ),
    );
  });
  // Samba changes the owner's POSIX bits only by an entry that names the owner.
  const dacl = uids.map((uid) => ({ allow: true, flags: 0, mask: access.all, sid: `S-1-22-1-${uid}` }));
  const descriptor = encodeDescriptor({ control: 0, owner: null, group: null, dacl }).toString("hex");
  const plan = { port, descriptor, keys: keys.filter((key) => !probed.has(key)) };
  return new Set(JSON.parse(await python(SELF_GRANTS, plan)) as string[]);
}
