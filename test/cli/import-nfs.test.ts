import assert from "node:assert/strict";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { parse } from "yaml";
import { Exposure } from "../../src/access/exposure.js";
import type { CliContext } from "../../src/cli/context.js";
import { importNfs } from "../../src/cli/import/nfs/command.js";
import { parseExports } from "../../src/cli/import/nfs/exports-file.js";
import { translateExports } from "../../src/cli/import/nfs/shares.js";
import { checkConfig } from "../../src/node/config.js";
import { HoldfastError } from "../../src/wire/errors.js";
import { exportText } from "../../src/wire/export-entries.js";
import { seedOr } from "../soak.js";

const EXPORTS = String.raw`# A comment
/site/home  192.0.2.0/255.255.255.0(rw,sync,no_subtree_check) \
            192.0.2.5(rw,no_root_squash)  # the host comes first
"/site/old plans" -rw,insecure 2001:db8::/32 198.51.100.7(ro)
/site/caf\303\251/ *(all_squash,anonuid=150,anongid=100)
/site/home 198.51.100.0/24(sec=krb5,rw,sec=sys)
`;
const GANESHA = `EXPORT_DEFAULTS { Squash = No_Root_Squash; CLIENT { Clients = 198.51.100.7; Access_Type = RO; } }
EXPORT {
  Export_Id = 1; Path = "/site/a"; Pseudo = /data; PrivilegedPort = true;  # a comment
  FSAL { Name = VFS; }
  CLIENT { Clients = 192.0.2.0/25; Access_Type = None; }
  client { clients = 192.0.2.0/24, 2001:db8::1; access_type = "RW"; Squash = Root; Anonymous_Gid = 010; }
}
EXPORT { Path = /site/b; FSAL { Name = XFS; } }
`;

const ganeshaExport = (id: string, name: string, clients: string) =>
  `EXPORT { Export_Id = ${id}; Path = /site/${name}; PrivilegedPort = true; Anonymous_Uid = 65534; Anonymous_Gid = 65534;
    FSAL { Name = VFS; } CLIENT { Clients = ${clients}; Access_Type = RW; } }\n`;

describe("holdfast import nfs", () => {
  let directory: string;
  let seed: number;
  const below = (n: number) => (seed = (seed * 48_271) % 2_147_483_647) % n;
  const oneOf = <T>(items: readonly T[]) => items[below(items.length)] as T;
  beforeEach(() => {
    directory = mkdtempSync(join(tmpdir(), "holdfast-import-"));
    seed = seedOr(2049);
  });
  afterEach(() => rmSync(directory, { recursive: true }));

  /** The shares are those that a node makes of the output. */
  async function imported(text: string) {
    const file = join(directory, "config");
    writeFileSync(file, text);
    let [printed, said] = ["", ""];
    const context: Partial<CliContext> = {
      output: "table",
      out: (line) => (printed += line),
      say: (line) => (said += `${line}\n`),
    };
    const code = await importNfs(context as CliContext, [file]);
    const members = [{ name: "n1", raftId: 1, grpc: "127.0.0.1:7401", http: "127.0.0.1:7501" }];
    const { shares } = checkConfig(
      { name: "n1", data: "data", cluster: { id: "c", members }, ...(parse(printed) as object) },
      "/",
    );
    const lines = shares.map(({ name, nfs = [] }) => `${name}: ${nfs.map(exportText).join(" ")}`);
    return { code, said, shares, lines };
  }

  it("reads exports(5), with its defaults and its order", async () => {
    for (const text of [EXPORTS, `\ufeff${EXPORTS.replaceAll("\n", "\r\n")}`]) {
      const { code, lines, shares, said } = await imported(text);
      assert.deepEqual(lines, [
        "café: 0.0.0.0/0(ro,all_squash,anonuid=150,anongid=100) ::/0(ro,all_squash,anonuid=150,anongid=100)",
        "home: 192.0.2.5(rw,no_root_squash) 192.0.2.0/24(rw) 198.51.100.0/24(ro)",
        "old plans: 198.51.100.7(ro,insecure) 2001:db8::/32(rw,insecure)",
      ]);
      assert.deepEqual([code, shares[0]?.users], [0, ["nfs:sys"]]);
      assert.match(said, /clients mount \/home in place of \/site\/home/);
    }
  });

  it("reads a ganesha.conf, with what it includes", async () => {
    writeFileSync(join(directory, "more.conf"), GANESHA);
    const { code, lines } = await imported('%include "more.conf"\n');
    const options = "(rw,anonuid=4294967294,anongid=8)";
    assert.deepEqual(
      [code, lines],
      [
        0,
        [
          `data: 192.0.2.128/25${options} 2001:db8::1${options}`,
          "b: 198.51.100.7(ro,no_root_squash,insecure)",
        ],
      ],
    );
  });

  it("names what it leaves out", async () => {
    const ganesha = (more: string) => `EXPORT { Path = /site/a; Access_Type = RW; ${more} }`;
    for (const [text, lines, reason] of [
      ["/site/a ::/126(rw) ::1(sec=krb5p)", ["a: ::(rw) ::2/127(rw)"], /for ::1 is left out: .*Kerberos/],
      ["/site/a ::/64(rw) kiosk(ro)", [], /for ::\/64 is left out: it may include kiosk/],
      ["/site/a ::/64 admin(rw)", ["a: ::/64(ro)"], /for admin is left out: names/],
      [
        "/site ::1(fsid=0x0)\n/site/a ::1(rw,fsid=0x10)",
        ["a: ::1(rw)"],
        /\/site is left out: it is the root/,
      ],
      [
        ganeshaExport("1", "a", "192.0.2.*, 198.51.*.*, 203.0.113.*.*"),
        ["a: 192.0.2.0/24(rw) 198.51.0.0/16(rw)"],
        /for 203.0.113.\*.\* is left out/,
      ],
      [
        ganeshaExport("16", "b", "::1") + ganeshaExport("0x10", "a", "::1"),
        ["b: ::1(rw)"],
        /\/site\/a is left out: .*config:1 has the same Export_Id/,
      ],
      ["/site ::1(fsid=0)\n/site/a ::1(rw)", ["a: ::1(rw)"], /\/site is left out: it is the root/],
      ["/site ::1\n/site/a ::1(rw)", ["site: ::1(ro)"], /\/site\/a is left out: it overlaps/],
      ["/site ::/64(rw)\n/site/a ::1", ["a: ::1(ro)"], /\/site is left out: it contains \/site\/a/],
      [ganesha("FSAL { Name = CEPH; }"), [], /add --mount cephfs=/],
      [ganesha("FSAL { Name = RGW; }"), [], /FSAL \(rgw\)/],
      [ganesha("FSAL { Name = VFS; } SecType = krb5, krb5i;"), [], /Kerberos/],
    ] as const) {
      const result = await imported(text);
      assert.deepEqual([result.code, result.lines], [3, lines], text);
      assert.match(result.said, reason);
    }
    const { leftOut } = await translateExports(
      parseExports([{ name: "", text: "/site *" }]),
      [],
      ["/site/disk"],
    );
    assert.match(leftOut[0]?.reason ?? "", /mounted in it, at \/site\/disk/);
  });

  it("names the line of an error", async () => {
    for (const text of [
      "/a *(rw, sync)",
      "/a *(r0)",
      "a *",
      '"/a *',
      "/a *(anonuid=x)",
      "EXPORT {",
      "EXPORT { Path = /a }",
      "%url rados://a/b",
      "%include config",
    ])
      await assert.rejects(imported(`# first\n${text}`), /config:2: /, text);
  });

  it("gives no client more than its first match in Linux's order, and the same if all have addresses", async () => {
    const hosts = [0, 1, 2, 3, 4, 5, 6, 7];
    for (let round = 0; round < 200; round++) {
      const rules = Array.from({ length: 1 + below(4) }, (_, i) => {
        const [host, free] = [below(8), below(4)];
        const kind = oneOf([
          { rank: 0, name: `192.0.2.${host}`, has: [host] },
          { rank: 0, name: `host${i}`, has: [host] },
          {
            rank: 1,
            name: `192.0.2.${host}/${32 - free}`,
            has: hosts.filter((each) => each >> free === host >> free),
          },
          { rank: 2, name: `*.lab${i}`, has: hosts.filter(() => below(2)) },
          { rank: 3, name: `@group${i}`, has: hosts.filter(() => below(2)) },
          { rank: 4, name: "*", has: hosts },
        ]);
        return {
          ...kind,
          options: [
            below(4) ? "sec=sys" : "sec=krb5",
            ...["rw", "no_root_squash", "insecure"].filter(() => below(2)),
          ],
        };
      });
      const text = `/site/a ${rules.map(({ name, options }) => `${name}(${options.join()})`).join(" ")}`;
      const exposure = new Exposure((await imported(text)).shares[0] ?? { name: "a" });
      for (const host of hosts) {
        const { options = [] } =
          rules.toSorted((a, b) => a.rank - b.rank).find(({ has }) => has.includes(host)) ?? {};
        const before = options.includes("sec=sys") ? options : [];
        const got = exposure.nfsExport(`192.0.2.${host}`);
        const rights = got && {
          "sec=sys": true,
          rw: !got.readOnly,
          no_root_squash: got.authSys?.squash === "none",
          insecure: !got.secure,
        };
        const after = Object.entries(rights ?? {}).flatMap(([right, has]) => (has ? [right] : []));
        const hasNames = /host|lab|group/.test(text);
        assert.deepEqual(
          after,
          hasNames ? before.filter((right) => after.includes(right)) : before,
          `${host} of ${text}`,
        );
      }
    }
  });

  it("rejects a damaged file with a next step, or prints what a node accepts", async () => {
    const insertions = [
      "",
      " ",
      "\n",
      "\\",
      '"',
      "(",
      ")",
      "{",
      "}",
      ";",
      ",",
      "=",
      "#",
      "/",
      "*",
      "-",
      "\\000",
      "\\377",
    ];
    let taken = 0;
    for (let round = 0; round < 400; round++) {
      const whole = oneOf([EXPORTS, GANESHA]);
      const at = below(whole.length);
      const text = whole.slice(0, at) + oneOf(insertions) + whole.slice(at + below(4));
      await imported(text).then(
        () => taken++,
        (error: unknown) =>
          assert.ok(error instanceof HoldfastError && error.extras.next, `${String(error)}: ${text}`),
      );
    }
    assert.ok(taken > 50 && taken < 350, `${taken} were taken`);
  });
});
