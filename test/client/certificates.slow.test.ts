import assert from "node:assert/strict";
import { once } from "node:events";
import { copyFileSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import type { AddressInfo } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { createServer, type Server } from "node:tls";
import { clientSecurity, GrpcClientNetwork } from "../../src/client/connection/grpc-network.js";
import { PREFACE } from "../../src/rpc/tcp-stream.js";
import { realClock } from "../../src/runtime/clock.js";
import { type CertificateFiles, TestAuthority } from "../integration/certificates.js";

describe("a client's certificate files", function () {
  this.timeout(60_000);
  let directory = "";
  let authority: TestAuthority;
  const undo: (() => void)[] = [];
  before(() => {
    directory = mkdtempSync(join(tmpdir(), "holdfast-client-tls-"));
    authority = new TestAuthority(directory);
  });
  after(() => {
    for (const step of undo) step();
    rmSync(directory, { recursive: true });
  });

  /** Notes the name of each client that it lets in. */
  async function serve({ ca, cert, key }: CertificateFiles, names: unknown[]): Promise<string> {
    const pem = { ca: readFileSync(ca), cert: readFileSync(cert), key: readFileSync(key) };
    const server: Server = createServer({ ...pem, requestCert: true }, (socket) => {
      names.push(socket.getPeerCertificate().subject.CN);
      socket
        .on("error", () => {})
        .resume()
        .write(PREFACE);
    }).listen(0, "127.0.0.1");
    undo.push(() => server.close());
    await once(server, "listening");
    return `127.0.0.1:${(server.address() as AddressInfo).port}`;
  }

  it("are read for each connection, and an expired one is named", async () => {
    const names: unknown[] = [];
    const address = await serve(authority.issue("node"), names);
    const { ca: caFile, cert: certFile, key: keyFile } = authority.issue("expired", undefined, -1);
    const network = new GrpcClientNetwork(realClock, clientSecurity({ caFile, certFile, keyFile }));
    undo.push(() => network.close());
    const dial = (to: string) => network.openFileStream(to, 10_000, { onMessage() {}, onClosed() {} });
    await assert.rejects(dial(address), /this client's certificate expired at 20/);

    const renewed = authority.issue("renewed");
    copyFileSync(renewed.cert, certFile);
    copyFileSync(renewed.key, keyFile);
    await dial(address);
    writeFileSync(keyFile, "half of the next key");
    await dial(address);
    assert.deepEqual(names, ["renewed", "renewed"]);

    await assert.rejects(
      dial(await serve(authority.issue("old", undefined, -1), [])),
      /the node's certificate.* has expired/,
    );
    assert.throws(() => clientSecurity({ caFile: join(directory, "none") }), /tls: .*none cannot be read/);
  });
});
