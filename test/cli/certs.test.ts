import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { X509Certificate } from "node:crypto";
import { mkdtempSync, readFileSync, rmSync, statSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { Authority } from "../../src/cli/certs/authority.js";

describe("certificates of one's own", () => {
  const directory = mkdtempSync(join(tmpdir(), "holdfast-certs-"));
  const authority = new Authority(directory);
  const certificate = (name: string) => new X509Certificate(readFileSync(join(directory, `${name}.crt`)));
  after(() => rmSync(directory, { recursive: true, force: true }));

  it("are signed by their authority, for nodes with their hosts, and keys are for their owner alone", () => {
    assert.throws(() => authority.issue("n1", ["n1.example"], 10), /has no CA/);
    authority.create(100);
    assert.throws(() => authority.create(100), /already has a CA/);
    const { hosts } = authority.issue("n1", ["n1.example", "10.0.0.1", "fd00::1"], 10);
    assert.deepEqual(hosts, ["n1.example", "10.0.0.1", "FD00:0:0:0:0:0:0:1"]);
    assert.ok(certificate("n1").verify(certificate("ca").publicKey));
    assert.ok(certificate("n1").checkHost("n1.example") && certificate("n1").checkIP("fd00::1"));
    assert.equal(statSync(join(directory, "n1.key")).mode & 0o777, 0o600);
  });

  it("are for every form of an IPv6 address, and may expire after 2049", () => {
    const other = new Authority(join(directory, "long"));
    other.create(20_000);
    const hosts = ["::1", "fd00::", "1:2:3:4:5:6:7:8", "::ffff:10.0.0.1", "a:b::c:d"];
    const { file, until } = other.issue("n1", hosts, 15_000);
    for (const host of hosts) assert.ok(new X509Certificate(readFileSync(file)).checkIP(host), host);
    assert.equal(Math.round((until.getTime() - Date.now()) / 86_400_000), 15_000);
  });

  for (const key of ["ec -pkeyopt ec_paramgen_curve:secp384r1", "rsa:2048", "ed25519"])
    it(`pass OpenSSL's strict check when a CA that it made signs them (${key.split(" ")[0]})`, function () {
      const cwd = mkdtempSync(join(directory, "ca-"));
      const openssl = (line: string) => spawnSync("openssl", line.split(" "), { cwd, encoding: "utf8" });
      const usage = "-addext keyUsage=critical,keyCertSign";
      const made = openssl(
        `req -x509 -newkey ${key} -nodes -subj /O=Example/CN=CA ${usage} -keyout ca.key -out ca.crt`,
      );
      if (made.error) this.skip();
      new Authority(cwd).issue("n1", ["10.0.0.1"], 1);
      const { stdout, stderr } = openssl("verify -x509_strict -purpose sslserver -CAfile ca.crt n1.crt");
      assert.equal(stdout, "n1.crt: OK\n", stderr);
    });

  it("are renewed with the same key and hosts, and listed with their ends", () => {
    const before = certificate("n1");
    authority.issue("n1", [], 50);
    assert.ok(certificate("n1").publicKey.equals(before.publicKey));
    assert.ok(Date.parse(certificate("n1").validTo) > Date.parse(before.validTo));
    authority.issue("alice", [], 10);
    assert.deepEqual(
      authority.list().map(({ name, hosts }) => [name, hosts.length]),
      [
        ["ca", 0],
        ["alice", 0],
        ["n1", 3],
      ],
    );
  });
});
