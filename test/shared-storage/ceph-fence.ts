import assert from "node:assert/strict";
import { chownSync, mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { parse, stringify } from "yaml";
import { cephFence } from "../../src/fence/ceph.js";
import type { Run } from "../../src/fence/program.js";
import { CEPH_FS } from "../lab/ceph.js";
import type { Lab } from "../lab/lab.js";
import { WITHIN_MS } from "../lab/processes.js";
import { SERVICE_ID } from "../service-user.js";
import { until } from "../until.js";

const EARLIER_KEY = "earlier";
/** ceph-fuse reconnects at most once in 30 minutes, and counts the first of those from the machine's start. */
const LONG_AFTER_BOOT = ["unshare", "--time", "--monotonic=3600", "--fork", "--kill-child"];

/** The fence against a real Ceph that is not as by default. Its victims are further mounts, so the nodes go on. They change Ceph for good. */
export function cephFenceCases(lab: () => Lab): void {
  const ceph = (...words: string[]) => lab().storageHost.must(["ceph", ...words]);
  const run: Run = async (command) => {
    const { code, stdout, stderr } = await lab().client.run(command, { unprivileged: true });
    return { failure: code === 0 ? "" : `ended with exit code ${code}`, stdout, stderr };
  };
  const read = (path: string, name: string) =>
    lab().client.must(["getfattr", "--only-values", "-n", name, path]);
  const fenceOf = (user = "holdfast-fence") => cephFence({ user }, run, WITHIN_MS, read);

  async function mount(name: string, ...options: string[]) {
    const { client, directory } = lab();
    const path = join(directory, name);
    mkdirSync(path);
    client.daemon(name, [
      ...LONG_AFTER_BOOT,
      "ceph-fuse",
      "-f",
      "--id",
      "n1",
      `--client_fs=${CEPH_FS}`,
      ...options,
      path,
    ]);
    const write = () => client.run(["dd", "if=/dev/zero", `of=${path}/${name}`, "count=1", "conv=fsync"]);
    await until("it is mounted", WITHIN_MS, () => read(path, "ceph.client_id"));
    assert.equal((await write()).code, 0);
    // The lab's process ids are not this process's, so the fence here does not see the mount's command line.
    const identity = await fenceOf().identify(path, null);
    const [, , , ...address] = identity.split("/");
    /** For how many years the blocklist keeps it out. */
    const years = async () => {
      const line = (await ceph("osd", "blocklist", "ls"))
        .split("\n")
        .find((each) => each.includes(address.join("/")));
      return Math.round((Date.parse(line?.split(" ")[1] ?? "") - Date.now()) / (365 * 86_400_000));
    };
    return { path, identity, write, years };
  }

  describe("the fence", () => {
    it("makes the hour for which the MDS has evicted a client last", async () => {
      const { identity, years } = await mount("evicted");
      await ceph("tell", `mds.${CEPH_FS}:0`, "client", "evict", `id=${identity.split("/")[1]}`);
      assert.equal(await years(), 0);
      await fenceOf().evict([identity]);
      assert.equal(await years(), 10);
    });

    it("works with a key of an earlier release, and warns with a command that ends the warning", async () => {
      const keyring = `/etc/ceph/ceph.client.${EARLIER_KEY}.keyring`;
      await ceph(
        "auth",
        "get-or-create",
        `client.${EARLIER_KEY}`,
        "mon",
        "allow r",
        "mds",
        "allow *",
        "-o",
        keyring,
      );
      chownSync(lab().client.path(keyring), SERVICE_ID, SERVICE_ID);
      const [first, second] = [await mount("earlier"), await mount("unlisted")];
      const fence = fenceOf(EARLIER_KEY);
      const [warning = ""] = await fence.check(first.identity);
      await fence.evict([first.identity]);
      assert.notEqual((await first.write()).code, 0);

      await ceph("tell", `mds.${CEPH_FS}:0`, "config", "set", "mds_session_blocklist_on_evict", "false");
      for (const attempt of [() => fence.check(second.identity), () => fence.evict([second.identity])])
        await assert.rejects(attempt, /mds_session_blocklist_on_evict is off/);

      await lab().storageHost.must([
        "sh",
        "-c",
        /ceph auth caps .*/.exec(warning)?.[0] ?? assert.fail(warning),
      ]);
      assert.deepEqual(await fence.check(second.identity), []);
      await fence.evict([second.identity]);
      assert.equal(await second.years(), 10);
    });

    it("rejects a ceph-fuse that would reconnect after its eviction, wherever that is set", async () => {
      const { path, identity, write } = await mount("reconnects", "--client_reconnect_stale=true");
      const config = join(lab().directory, "reconnects.yaml");
      const own = parse(readFileSync(lab().nodes[0].configFile, "utf8")) as object;
      writeFileSync(config, stringify({ ...own, shares: [{ name: "demo", path: `${path}/demo` }] }));
      const command = [...lab().holdfast, "check", "host", "--config", config, "-o", "json"];
      const { stdout } = await lab().client.run(command, { unprivileged: true });
      assert.match(stdout, /"fail",\s*"text": ?"with client_reconnect_stale an evicted mount/);

      const rejected = () => assert.rejects(fenceOf().identify(path, null), /with client_reconnect_stale/);
      await ceph("config", "set", "client.n1", "client_reconnect_stale", "true");
      await rejected();
      await ceph("config", "rm", "client.n1", "client_reconnect_stale");
      const conf = lab().client.path("/etc/ceph/ceph.conf");
      const before = readFileSync(conf, "utf8");
      writeFileSync(conf, `${before}[client]\nclient reconnect stale = true\n`);
      await rejected();
      writeFileSync(conf, before);

      await ceph("osd", "blocklist", "add", identity.split("/").slice(3).join("/"));
      await until("the reason holds: it writes again", WITHIN_MS, async () => {
        const { code, stderr } = await write();
        return code === 0 || assert.fail(stderr);
      });
    });

    it("needs nothing of another file system that has no MDS", async () => {
      const { identity, write, years } = await mount("beside");
      await Promise.all(
        ["other-metadata", "other-data"].map((pool) => ceph("osd", "pool", "create", pool, "1")),
      );
      await ceph("fs", "new", "other", "other-metadata", "other-data");
      // As a node of an earlier release registers it.
      await fenceOf().evict([identity.split("/", 2).join("/")]);
      assert.equal(await years(), 10);
      assert.notEqual((await write()).code, 0);
    });
  });
}
