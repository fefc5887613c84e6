import assert from "node:assert/strict";
import { mkdtempSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { Authority } from "../../../src/cli/certs/authority.js";
import { until } from "../../until.js";
import { ask, lock } from "./ask.js";
import { DavWorld } from "./dav-world.js";

describe("a WebDAV request that a node forwards over TLS", () => {
  let directory: string;
  let world: DavWorld;

  before(() => {
    directory = mkdtempSync(join(tmpdir(), "holdfast-dav-tls-"));
    for (const name of ["cluster", "company"]) {
      const authority = new Authority(join(directory, name));
      authority.create(1);
      for (const node of ["n1", "n2"]) authority.issue(node, [`${node}.example`, "127.0.0.1"], 1);
      authority.issue("files", ["files.example"], 1);
    }
  });
  afterEach(() => world.destroy());
  after(() => rmSync(directory, { recursive: true }));

  /** Takes a lock at the node with the first certificate, and puts at the node with the second. */
  async function startPut(...certificates: [string, string]) {
    const tlsOf = (node: string) => {
      const file = join(directory, certificates[node === "n1" ? 0 : 1]);
      return { certificate: `${file}.crt`, key: `${file}.key`, authority: join(directory, "cluster/ca.crt") };
    };
    world = await DavWorld.startWith({ tlsOf }, "n1", "n2");
    const [owner = assert.fail(), other = assert.fail()] = world.nodes;
    const headers = { if: `(<${await lock(`${owner.url}/demo/plan`)}>)` };
    return { response: ask("PUT", `${other.url}/demo/plan`, { body: "new", headers }) };
  }
  const stored = () => readFileSync(join(world.share, "plan"), "utf8");

  for (const [what, owner, other] of [
    ["its own certificate from the cluster's CA", "cluster/n1", "cluster/n2"],
    ["the same certificate, from a CA that no node knows", "company/files", "company/files"],
  ] as const)
    it(`reaches a node with ${what}`, async () => {
      const { response } = await startPut(owner, other);
      assert.deepEqual([(await response).status, stored()], [204, "new"]);
    });

  for (const [what, owner] of [
    ["from an unknown CA", "company/n1"],
    ["for another host", "cluster/files"],
  ] as const)
    it(`is not sent to a node with a certificate ${what}`, async () => {
      const { response } = await startPut(owner, "cluster/n2");
      await until("the node warns", 20_000, () => JSON.stringify(world.log.lines).includes("is not trusted"));
      world.skip(60_000);
      assert.deepEqual([(await response).status, stored()], [503, ""]);
    });
});
