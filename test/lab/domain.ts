import type { ChildProcess } from "node:child_process";
import { cpSync, mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { SERVICE_ID } from "../service-user.js";
import { until } from "../until.js";
import { cached, sh } from "./cache.js";
import type { Host } from "./host.js";
import type { Network } from "./network.js";
import { end, isAlive, WITHIN_MS } from "./processes.js";

export const DOMAIN_PROGRAMS = {
  samba: "samba samba-ad-provision samba-dsdb-modules samba-vfs-modules",
  winbindd: "winbind",
  ldbmodify: "ldb-tools",
  kinit: "krb5-user",
};
export const REALM = "OFFICE.TEST";
/** Resolves to n1, or to `serverAddress`, on every host. */
export const SERVER_NAME = "files.office.test";
/** Of Administrator, anna and ben. */
export const DOMAIN_PASSWORD = "Office-2026-pw";
const IN_FOREGROUND = ["--foreground", "--no-process-group", "--debug-stdout"];
const NSS_LIBRARY = "libnss_winbind.so.2";
const CONTROLLER_ADDRESS = "10.77.0.30";

/** Those of the krb5.conf that Debian's krb5-config writes. Its list of other sites' realms is left out. */
const KRB5_SETTINGS = [
  ...[`default_realm = ${REALM}`, "kdc_timesync = 1", "ccache_type = 4"],
  ...["forwardable = true", "proxiable = true", "rdns = false"],
];

/** Gives a host an /etc and Samba directories of its own. Arguments: its directory, the hosts file. */
const ISOLATE = `set -e
mkdir /run/samba /run/etc /run/etc-work
mount -t overlay overlay -o lowerdir=/etc,upperdir=/run/etc,workdir=/run/etc-work /etc
for path in /var/lib/samba /var/cache/samba /var/log/samba /var/cache/ldconfig; do mkdir -p "$path" "$1$path"; mount --bind "$1$path" "$path"; done
mkdir -p /var/lib/samba/private /etc/holdfast
install -d -m 750 -g winbindd_priv /var/lib/samba/winbindd_privileged
rm -f /etc/hosts /etc/resolv.conf /etc/krb5.conf /etc/samba/smb.conf
cp "$2" /etc/hosts
printf 'nameserver ${CONTROLLER_ADDRESS}\\nsearch office.test\\noptions timeout:1 attempts:2\\n' >/etc/resolv.conf
printf '%s\\n' '[libdefaults]' '${KRB5_SETTINGS.join("' '")}' >/etc/krb5.conf
printf '[global]\\nworkgroup = OFFICE\\nrealm = ${REALM}\\n' >/etc/samba/smb.conf
echo 'holdfast:x:${SERVICE_ID}:${SERVICE_ID}::/:/bin/sh' >>/etc/passwd
echo 'holdfast:x:${SERVICE_ID}:' >>/etc/group`;

const POPULATE = `
from samba.auth import system_session
from samba.param import LoadParm
from samba.samdb import SamDB
settings = LoadParm()
settings.load_default()
db = SamDB(session_info=system_session(), lp=settings)
db.newuser("anna", "${DOMAIN_PASSWORD}")
db.newuser("ben", "${DOMAIN_PASSWORD}")
db.newgroup("planners")
db.newgroup("staff")
db.add_remove_group_members("planners", ["anna"])
db.add_remove_group_members("staff", ["planners"])
`;

/** Samba's client: prints its token and reads the server's. Prints the session key or, given a MIC, checks it and prints its own. */
const INITIATOR = `
import sys
from samba import credentials, gensec, param
settings = param.LoadParm()
settings.load_default()
user = credentials.Credentials()
user.guess(settings)
user.set_kerberos_state(credentials.MUST_USE_KERBEROS)
user.set_named_ccache(sys.argv[1], credentials.SPECIFIED, settings)
context = gensec.Security.start_client({"lp_ctx": settings, "target_hostname": "${SERVER_NAME}"})
context.set_credentials(user)
context.set_target_service("cifs")
context.set_target_hostname("${SERVER_NAME}")
context.want_feature(gensec.FEATURE_SESSION_KEY)
context.want_feature(gensec.FEATURE_SIGN)
context.start_mech_by_name(sys.argv[2])
print(context.update(b"")[1].hex(), flush=True)
reply, *signed = map(bytes.fromhex, input().split(","))
context.update(reply)
if signed:
    data, mic = signed
    context.check_packet(data, data, mic)
    print(context.sign_packet(data, data).hex(), flush=True)
else:
    print(context.session_key().hex(), flush=True)
`;

/** What a domain needs of a lab. */
export interface DomainSite {
  readonly network: Network;
  readonly directory: string;
  readonly client: Host;
  readonly nodes: readonly { readonly host: Host }[];
  readonly serverAddress?: string;
}

/** The client's side of a Kerberos exchange. Either method ends it. */
export interface Exchange {
  readonly token: Buffer;
  /** Returns the session key. */
  finish(reply: Buffer): Promise<Buffer>;
  /** Rejects unless `mic` is the server's over `data`. Returns the client's. */
  confirm(reply: Buffer, data: Buffer, mic: Buffer): Promise<Buffer>;
}

/** The Active Directory domain OFFICE.TEST on a further host of a lab. anna is in planners, planners in staff; ben is in neither. */
export class LabDomain {
  #samba: ChildProcess | undefined;

  private constructor(
    private readonly lab: DomainSite,
    readonly controller: Host,
  ) {}

  /** For a lab's `prepare`. The lab's hosts resolve names at the controller from now on. */
  static async start(lab: DomainSite): Promise<LabDomain> {
    const controller = await lab.network.add("dc", CONTROLLER_ADDRESS);
    const hosts = join(lab.directory, "domain-hosts");
    const members = lab.nodes.map(
      ({ host: { address, name } }) => `${address} ${name}.office.test ${name}\n`,
    );
    const names = [
      `${CONTROLLER_ADDRESS} dc.office.test dc\n`,
      ...members,
      `${lab.serverAddress ?? lab.nodes[0]?.host.address} ${SERVER_NAME}\n`,
    ];
    writeFileSync(hosts, names.join("") + readFileSync(join(lab.directory, "hosts"), "utf8"));
    for (const host of [controller, lab.client, ...lab.nodes.map((node) => node.host)]) {
      const own = join(lab.directory, `samba-${host.name}`);
      mkdirSync(own);
      await host.must(["sh", "-c", ISOLATE, "isolate", own, hosts]);
    }
    await controller.must(["rm", "/etc/samba/smb.conf"]);
    const options = [
      "disable netbios = yes",
      "server services = s3fs, rpc, ldap, cldap, kdc, winbindd, dns",
      "load printers = no",
    ];
    await controller.must(
      [
        ...[
          "samba-tool",
          "domain",
          "provision",
          `--realm=${REALM}`,
          "--domain=OFFICE",
          "--server-role=dc",
          "--host-name=dc",
        ],
        ...[
          `--host-ip=${CONTROLLER_ADDRESS}`,
          `--adminpass=${DOMAIN_PASSWORD}`,
          ...options.map((option) => `--option=${option}`),
        ],
      ],
      { timeoutMs: 3 * WITHIN_MS },
    );
    // Provisioning takes the name server of resolv.conf for a forwarder, and that is the controller itself.
    await controller.must(["sed", "-i", "/dns forwarder/d", "/etc/samba/smb.conf"]);
    await controller.must(["/usr/bin/python3", "-c", POPULATE]);
    const domain = new LabDomain(lab, controller);
    domain.#samba = controller.daemon("samba", ["samba", ...IN_FOREGROUND, "--model=single"]);
    await until("the domain controller issues tickets", WITHIN_MS, () => domain.kinit("anna"));
    await until("it accepts SMB", WITHIN_MS, () =>
      lab.client.must(["smbclient", "-L", "dc", "-U", `anna%${DOMAIN_PASSWORD}`]),
    );
    return domain;
  }

  /** The controller's services end. Its host stays up and rejects connections, so that clients need not time out. */
  stop(): Promise<void> {
    return end(this.#samba, "SIGTERM");
  }

  /** Logs a user in on the client host; returns the name of a new credential cache. */
  async kinit(user: string): Promise<string> {
    const cache = `FILE:${join(this.lab.directory, "tmp", `tickets-${LabDomain.#caches++}`)}`;
    await this.lab.client.must(["kinit", "-c", cache, user], { input: `${DOMAIN_PASSWORD}\n` });
    return cache;
  }

  static #caches = 0;

  /** Gives one host the library of libnss-winbind. Installing that package would change the machine's nsswitch.conf. */
  async addNssLibrary(host: Host): Promise<void> {
    const download = `apt-get -qq -o APT::Sandbox::User=root download libnss-winbind; dpkg-deb -x ./*.deb package
      cp "$(find package -name ${NSS_LIBRARY})" .; rm -r package ./*.deb`;
    const directory = await cached("libnss-winbind", (empty) => sh(empty, download));
    cpSync(join(directory, NSS_LIBRARY), host.path(`/run/nss/${NSS_LIBRARY}`));
    await host.must(["sh", "-ec", "echo /run/nss >/etc/ld.so.conf.d/nss.conf; ldconfig -X"]);
  }

  /** Starts winbind on a host that has joined. */
  async startWinbind(host: Host): Promise<void> {
    const winbind = host.daemon("winbind", ["winbindd", ...IN_FOREGROUND]);
    await until(
      "winbind reaches the controller",
      WITHIN_MS,
      async () => !isAlive(winbind) || (await host.must(["wbinfo", "--ping-dc"])),
    );
    if (!isAlive(winbind))
      throw new Error(`winbind has ended: ${readFileSync(host.logFile("winbind"), "utf8")}`);
  }

  /** Begins an exchange with the SMB server. */
  async initiate(cache: string, mechanism: "spnego" | "gssapi_krb5" = "spnego"): Promise<Exchange> {
    const python = this.lab.client.spawn(["/usr/bin/python3", "-c", INITIATOR, cache, mechanism], {
      stdio: ["pipe", "pipe", "inherit"],
    });
    const lines = createInterface({ input: python.stdout as NodeJS.ReadableStream })[Symbol.asyncIterator]();
    const next = async () => {
      const { value, done } = await lines.next();
      if (done === true) throw new Error("the Kerberos client has failed");
      return Buffer.from(value, "hex");
    };
    const send = (...parts: Buffer[]) => {
      python.stdin?.end(`${parts.map((part) => part.toString("hex")).join(",")}\n`);
      return next();
    };
    return { token: await next(), finish: send, confirm: send };
  }
}
