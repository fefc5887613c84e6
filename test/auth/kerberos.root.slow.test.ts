/** The system's Kerberos library without a domain controller: no ticket here has a PAC, and most cannot be decrypted. */
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { closeSync, constants, mkdtempSync, openSync, renameSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setImmediate } from "node:timers/promises";
import { fileURLToPath } from "node:url";
import koffi from "koffi";
import { Domain } from "../../src/auth/domain/domain.js";
import { TURN_TIMEOUT_MS } from "../../src/auth/domain/turns.js";
import { AuthenticationError } from "../../src/auth/mechanism.js";
import { der } from "../../src/auth/spnego.js";
import { TestTime } from "../filenode/world.js";
import { missingPrograms } from "../lab/needs.js";
import { until } from "../until.js";
import { KRB5, oid } from "./spnego-client.js";
import { linesOf } from "../conditions.js";

const [REALM, NAME] = ["OFFICE.TEST", ["cifs", "files.office.test"]];
const AES256 = 18;

function keytab(name = NAME): Buffer {
  const counted = (text: string) => Buffer.concat([Buffer.of(0, text.length), Buffer.from(text)]);
  const entry = Buffer.concat([
    ...[Buffer.of(0, name.length), counted(REALM), ...name.map(counted)],
    ...[Buffer.alloc(8), Buffer.of(1, 0, AES256), counted("k".repeat(32))],
  ]);
  return Buffer.concat([Buffer.of(5, 2, 0, 0, 0, entry.length), entry]);
}

/** With the keytab's key, by the library itself. */
function encrypt(plain: Buffer, usage: number): Buffer {
  const krb5 = koffi.load("libkrb5.so.3");
  const data = koffi.struct({ magic: "int", length: "uint32_t", data: "void *" });
  const key = koffi.struct({ magic: "int", enctype: "int", length: "uint32_t", contents: "void *" });
  const sealed = koffi.struct({ magic: "int", enctype: "int", kvno: "uint32_t", ciphertext: data });
  const parameters = [
    "void *",
    koffi.pointer(key),
    "int",
    "void *",
    koffi.pointer(data),
    koffi.pointer(sealed),
  ];
  const dataOf = (bytes: Buffer) => ({ magic: 0, length: bytes.length, data: bytes });
  // A confounder and a checksum.
  const output = Buffer.alloc(plain.length + 16 + 12);
  const keyblock = { magic: 0, enctype: AES256, length: 32, contents: Buffer.alloc(32, "k") };
  const into = { magic: 0, enctype: AES256, kvno: 0, ciphertext: dataOf(output) };
  assert.equal(
    krb5.func("krb5_c_encrypt", "int", parameters)(null, keyblock, usage, null, dataOf(plain), into),
    0,
  );
  return output;
}

/** RFC 4120 5.5.1, with mutual authentication. A valid one has no PAC. */
function apRequest(isValid = false): Buffer {
  const sequence = (...fields: Buffer[]) => der(0x30, ...fields.map((each, i) => der(0xa0 + i, each)));
  const int = (value: number) => der(2, Buffer.of(value));
  const text = (value: string) => der(0x1b, Buffer.from(value));
  const encrypted = (plain: Buffer, usage: number) =>
    sequence(int(AES256), int(1), der(4, isValid ? encrypt(plain, usage) : Buffer.alloc(64)));
  const tagged = (fields: Record<number, Buffer>) =>
    der(0x30, ...Object.entries(fields).map(([tag, each]) => der(0xa0 + Number(tag), each)));
  const time = (ms: number) => der(0x18, Buffer.from(new Date(ms).toISOString().replace(/[-:T]|\.\d+/g, "")));
  const client = sequence(int(1), der(0x30, text("anna")));
  const secret = tagged({
    0: der(3, Buffer.alloc(5)),
    // The session key is the service's key too.
    1: sequence(int(AES256), der(4, Buffer.alloc(32, "k"))),
    2: text(REALM),
    3: client,
    4: sequence(int(1), der(4)),
    5: time(Date.now()),
    7: time(Date.now() + 3_600_000),
  });
  const authenticator = tagged({ 0: int(5), 1: text(REALM), 2: client, 4: int(0), 5: time(Date.now()) });
  const ticket = der(
    0x61,
    sequence(
      int(5),
      text(REALM),
      sequence(int(2), der(0x30, ...NAME.map(text))),
      encrypted(der(0x63, secret), 2),
    ),
  );
  const request = sequence(
    int(5),
    int(14),
    der(3, Buffer.of(0, 0x20, 0, 0, 0)),
    ticket,
    encrypted(der(0x62, authenticator), 11),
  );
  return der(0x60, oid(KRB5), Buffer.of(1, 0), der(0x6e, request));
}

describe("the Kerberos library", () => {
  let directory: string;
  let file: string;
  let time: TestTime;
  let domain: Domain;

  before(function () {
    if (missingPrograms({ kinit: "krb5-user" }) !== null) this.skip();
  });
  beforeEach(async () => {
    directory = mkdtempSync(join(tmpdir(), "holdfast-kerberos-"));
    file = join(directory, "keytab");
    writeFileSync(file, keytab(), { mode: 0o600 });
    time = new TestTime();
    domain = await Domain.open(
      { name: "OFFICE", keytab: file, winbind: false, services: ["cifs"] },
      time.runtime(1),
    );
  });
  afterEach(() => {
    domain.close();
    rmSync(directory, { recursive: true });
  });

  const stepper = () => {
    const kerberos = domain.kerberos("cifs") ?? assert.fail(linesOf(domain.conditions()).join());
    return (isValid = false) =>
      kerberos
        .begin("")
        .step(apRequest(isValid))
        .then(
          () => assert.fail("accepted"),
          (error: unknown) => (error instanceof AuthenticationError ? error : assert.fail(error as Error)),
        );
  };

  it("rejects a ticket with a KRB-ERROR", async () => {
    const { message, token } = await stepper()();
    assert.match(message, /the keytab lacks this ticket's key.*cannot decrypt ticket/);
    assert.match(token.toString("hex"), new RegExp(`^60.{2,4}0609${KRB5}03007e`));
  });

  it("tries only the service's keys, and only those that the file has now", async () => {
    const step = stepper();
    await step();
    writeFileSync(file, keytab(["HTTP", "files.office.test"]));
    assert.match((await step()).message, /is nonexistent or empty/);
  });

  it("decrypts a ticket for cifs/ with the key of host/, if the keytab has no other", async () => {
    assert.match((await stepper()(true)).message, /has no signed PAC/);
    domain.close();
    writeFileSync(file, keytab(["host", "files.office.test"]));
    domain = await Domain.open(
      { name: "OFFICE", keytab: file, winbind: false, services: ["cifs"] },
      time.runtime(1),
    );
    assert.match((await stepper()(true)).message, /has no signed PAC/);
  });

  it("asks no name server, with default settings on a host that is not in /etc/hosts", () => {
    writeFileSync(join(directory, "resolv.conf"), "nameserver 127.0.0.1\noptions timeout:1 attempts:1\n");
    const script = `ip link set lo up; echo unlisted >/proc/sys/kernel/hostname; mount --bind resolv.conf /etc/resolv.conf; exec "$@"`;
    const program = [process.execPath, fileURLToPath(new URL("silent-dns.js", import.meta.url))];
    const said = execFileSync(
      "unshare",
      ["--net", "--uts", "--mount", "sh", "-ec", script, "sh", ...program, file, apRequest().toString("hex")],
      { cwd: directory, env: { ...process.env, KRB5_CONFIG: "/dev/null" }, encoding: "utf8" },
    );
    assert.match(said, /cannot decrypt ticket\n0 queries\n$/);
  });

  it("leaves the event loop free while the keytab hangs, and recovers", async () => {
    const step = stepper();
    const pipe = join(directory, "pipe");
    renameSync(file, join(directory, "good"));
    execFileSync("mkfifo", [file]);
    // The library's open waits for a writer.
    const hung = step();
    await setImmediate();
    time.advance(TURN_TIMEOUT_MS);
    for (const { kind, message } of [await hung, await step()])
      assert.deepEqual(
        [kind, /no response in 10 s: check the file systems/.test(message)],
        ["unavailable", true],
      );
    renameSync(file, pipe);
    renameSync(join(directory, "good"), file);
    await until("tickets are read again", 10_000, async () => {
      closeSync(openSync(pipe, constants.O_RDWR));
      return (await step()).kind === "rejected";
    });
  });
});
