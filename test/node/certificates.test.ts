import assert from "node:assert/strict";
import { copyFileSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { connect, type TLSSocket } from "node:tls";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { Certificates } from "../../src/node/certificates.js";
import { checkConfig } from "../../src/node/config.js";
import { NodeExitError } from "../../src/runtime/exit-codes.js";
import { GrpcServer } from "../../src/rpc/server/server.js";
import { memoryLog } from "../../src/testing/memory-runtime.js";
import { openChannel, whenConnected } from "../../src/wire/channels.js";
import { type CertificateFiles, TestAuthority } from "../integration/certificates.js";

describe("a node's certificates", () => {
  let directory: string;
  let authority: TestAuthority;
  /** The files that the configuration names. */
  let files: CertificateFiles;
  let log: ReturnType<typeof memoryLog>;

  before(() => {
    directory = mkdtempSync(join(tmpdir(), "holdfast-certificates-"));
    authority = new TestAuthority(directory);
    files = {
      ca: join(directory, "tls.ca"),
      cert: join(directory, "tls.crt"),
      key: join(directory, "tls.key"),
    };
  });
  after(() => rmSync(directory, { recursive: true, force: true }));
  beforeEach(() => {
    log = memoryLog();
  });

  function put(from: CertificateFiles): void {
    for (const field of ["ca", "cert", "key"] as const) copyFileSync(from[field], files[field]);
  }

  async function serve(certificates: Certificates) {
    const member = { name: "n1", raftId: 1, grpc: "127.0.0.1:0", http: "127.0.0.1:0" };
    const config = checkConfig({ name: "n1", cluster: { id: "c", members: [member] }, data: "d" }, "/");
    const server = new GrpcServer(config, certificates.server());
    return { server, port: await server.listen() };
  }

  /** The name in the certificate that the server shows to who connects now. */
  async function shown(port: number): Promise<[string, TLSSocket]> {
    const pem = { ca: readFileSync(files.ca), cert: readFileSync(files.cert), key: readFileSync(files.key) };
    const socket = connect({ port, host: "127.0.0.1", ALPNProtocols: ["h2"], ...pem });
    await once(socket, "secureConnect");
    return [String(socket.getPeerCertificate().subject.CN), socket];
  }

  it("are shown on new connections once they are renewed, while those that stand go on", async () => {
    put(authority.issue("old"));
    const certificates = new Certificates(files, log);
    const { server, port } = await serve(certificates);
    const [before, standing] = await shown(port);
    assert.equal(before, "old");
    // Another authority, too: what is shown, and what is asked of others, change together.
    const other = mkdtempSync(join(directory, "other-"));
    put(new TestAuthority(other).issue("new"));
    await certificates.look();
    const [after, fresh] = await shown(port);
    assert.equal(after, "new");
    const client = openChannel(`127.0.0.1:${port}`, certificates.channel);
    await whenConnected(client, Date.now() + 20_000);
    client.close();
    assert.equal(standing.destroyed, false);
    assert.ok(log.lines.some(({ message }) => message === "renewed certificates are in use"));
    standing.destroy();
    fresh.destroy();
    await server.close(0);
  });

  it("are left as they are while the new ones do not fit together, and that is told", async () => {
    put(authority.issue("old"));
    const certificates = new Certificates(files, log);
    const { server, port } = await serve(certificates);
    const old = readFileSync(files.cert);
    const next = authority.issue("next");
    copyFileSync(next.cert, files.cert);
    await certificates.look();
    await certificates.look();
    assert.match(certificates.problem(), /cannot be used: .*tls\.key is not the key of .*tls\.crt/);
    assert.equal(log.lines.filter(({ level }) => level === "warn").length, 1);
    writeFileSync(files.cert, old);
    const [name, socket] = await shown(port);
    assert.equal(name, "old");
    socket.destroy();
    put(next);
    await certificates.look();
    assert.equal(certificates.problem(), "");
    await server.close(0);
  });

  it("are told of before they end", () => {
    put(authority.issue("long", "DNS:x", 1));
    const fine = new Certificates(files, log);
    assert.equal(fine.problem(), "");
    assert.ok(fine.daysLeft() > 0.9 && fine.daysLeft() <= 1, String(fine.daysLeft()));
    assert.deepEqual(log.lines, []);
    put(authority.issue("over", "DNS:x", 0));
    const over = new Certificates(files, log);
    assert.match(over.problem(), /^the certificate expire/);
    assert.equal(log.lines.length, 1);
  });

  it("are refused at the start when they are none, with the way out", () => {
    put(authority.issue("x"));
    writeFileSync(files.key, "no key");
    const rejected = (error: unknown) => error instanceof NodeExitError && error.exitCode === 2;
    assert.throws(() => new Certificates(files, log), rejected);
    assert.throws(
      () => new Certificates({ ...files, ca: join(directory, "none") }, log),
      /tls\.ca is .*none/,
    );
  });
});
