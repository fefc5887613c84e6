import assert from "node:assert/strict";
import { connect } from "node:net";
import { text } from "node:stream/consumers";
import { Exposure } from "../../../src/access/exposure.js";
import type { NodeConfig } from "../../../src/node/config.js";
import { davLabels, forwarding as forwardingOf } from "../../../src/node/dav.js";
import { ask, lock } from "./ask.js";
import { DavWorld, PASSWORD } from "./dav-world.js";

describe("a WebDAV request that a node forwards", () => {
  it("is judged by how its client has come, not by the node's address", async () => {
    const forwarding = {
      secret: "s",
      isSecretOf: (node: string, secret: string) => node === "n2" && secret === "s",
    };
    const world = await DavWorld.startWith({ trustedProxies: ["127.0.0.1"], forwarding }, "n1", "n2");
    try {
      const [owner = assert.fail(), other = assert.fail()] = world.nodes;
      const token = await lock(`${owner.url}/demo/plan`);
      // At the owner alone, as while a change of the configuration spreads.
      owner.node.exposureOf = (name) => new Exposure({ name, networks: ["192.0.2.0/24"], encrypt: true });
      const put = async (address: string, scheme: string) => {
        const headers = { if: `(<${token}>)`, "x-forwarded-for": address, "x-forwarded-proto": scheme };
        return (await ask("PUT", `${other.url}/demo/plan`, { body: "new", headers })).status;
      };
      assert.equal(await put("192.0.2.9", "https"), 204);
      assert.equal(await put("192.0.2.9", "http"), 403);
      assert.equal(await put("198.51.100.9", "https"), 403);
    } finally {
      await world.destroy();
    }
  });

  it("may announce a trailer that it cannot have", async () => {
    const world = await DavWorld.start("n1", "n2");
    try {
      const [owner = assert.fail(), other = assert.fail()] = world.nodes;
      const head = [
        "PUT /demo/plan HTTP/1.1",
        `Authorization: Basic ${btoa(`anna:${PASSWORD}`)}`,
        `If: (<${await lock(`${owner.url}/demo/plan`)}>)`,
        ...["Host: files", "Connection: close", "Content-Length: 3", "Trailer: X"],
      ];
      const socket = connect(Number(new URL(other.url).port), "127.0.0.1");
      socket.write(`${head.join("\r\n")}\r\n\r\nnew`);
      assert.match(await text(socket), /^HTTP\/1.1 204 /);
    } finally {
      await world.destroy();
    }
  });

  it("is believed only with the secret of a node, whose labels do not give it away", () => {
    const labels = davLabels({ dav: { listen: "127.0.0.1:1" }, advertise: { grpc: "n2:2" } } as NodeConfig);
    const node = (name: string) => ({ labels, foreign: name !== "n2" });
    const own = forwardingOf({ state: { node } } as never);
    assert.ok(own.isSecretOf("n2", own.secret) && !own.isSecretOf("foreign", own.secret));
    for (const guess of ["", ...Object.values(labels)]) assert.ok(!own.isSecretOf("n2", guess));
  });
});
