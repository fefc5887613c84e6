import assert from "node:assert/strict";
import { mkdirSync, readdirSync, readFileSync, readlinkSync, symlinkSync, writeFileSync } from "node:fs";
import { LINK_COMPONENTS_MAX } from "../../src/vfs/symlinks.js";
import { access } from "../../src/wire/access.js";
import { ErrorCode } from "../../src/wire/errors.js";
import { v1 } from "../../src/wire/index.js";
import { useDiskShare } from "./disk-share.js";

const plain = { createGuid: null, kind: v1.HandleKind.PLAIN, disposition: v1.Disposition.OPEN };

describe("symbolic links", () => {
  const share = useDiskShare({ followSymlinks: true });
  const outside = { up: "../..", absolute: "/etc", reserved: "../.holdfast", loop: "loop", dangling: "gone" };
  beforeEach(() => {
    for (const name of ["2026", "links", ".holdfast"]) mkdirSync(share.at(name));
    writeFileSync(share.at("2026/plan"), "plan");
    const inside = { current: "../2026", plan: "current/plan", whole: share.at("2026/plan") };
    for (const [name, target] of Object.entries({ ...inside, ...outside }))
      symlinkSync(target, share.at("links", name));
  });

  it("are listed and opened as what they lead to, under one name in the table of open files", async () => {
    const { alice, bob } = await share.start();
    const { list } = await alice.must({ list: { share: "demo", path: "links" } });
    assert.deepEqual(
      list?.entries?.map(({ name, directory, size }) => [name, directory ? "directory" : size]),
      [
        ["current", "directory"],
        ["plan", 4],
        ["whole", 4],
      ],
    );
    const open = await alice.openFile("LINKS/Current/PLAN", { ...plain, ignoreCase: true, shareMode: {} });
    assert.equal(await alice.read(open), "plan");
    for (const path of ["2026/plan", "links/plan", "links/whole"])
      await bob.refused(ErrorCode.SHARING_VIOLATION, bob.openRequest(path, plain));
    await bob.openFile("links/current/new");
    assert.deepEqual(readdirSync(share.at("2026")), ["new", "plan"]);
  });

  it("are followed through a limited number of components", async () => {
    const { alice } = await share.start();
    const padded = (components: number) => `${"./".repeat(components - 2)}2026/plan`;
    symlinkSync(padded(LINK_COMPONENTS_MAX), share.at("longest"));
    symlinkSync(padded(LINK_COMPONENTS_MAX + 1), share.at("longer"));
    assert.equal(await alice.read(await alice.openFile("longest", plain)), "plan");
    await alice.refused(ErrorCode.ACCESS_DENIED, alice.openRequest("longer", plain));
  });

  it("lead nowhere else", async () => {
    const { alice } = await share.start();
    for (const name of Object.keys(outside))
      for (const path of [`links/${name}`, `links/${name}/hostname`])
        await alice.refused(ErrorCode.ACCESS_DENIED, alice.openRequest(path));
  });

  it("are renamed and deleted themselves, never their target", async () => {
    const { alice } = await share.start();
    await alice.refused(
      ErrorCode.ACCESS_DENIED,
      alice.openRequest("links/plan", { ...plain, deleteOnClose: true }),
    );
    const through = await alice.openFile("links/plan", plain);
    await alice.refused(ErrorCode.ACCESS_DENIED, {
      setInfo: { handle: through.handle ?? null, deleteOnClose: true },
    });
    await alice.must({ close: { handle: through.handle ?? null } });
    const ontoTarget = { share: "demo", path: "links/whole", targetPath: "2026/plan", replace: true };
    await alice.refused(ErrorCode.ACCESS_DENIED, { rename: ontoTarget });
    await alice.must({ rename: { share: "demo", path: "links/whole", targetPath: "moved" } });
    assert.equal(readlinkSync(share.at("moved")), share.at("2026/plan"));
    await alice.must({ remove: { share: "demo", path: "links/plan" } });
    const link = await alice.openFile("links/current", {
      ...plain,
      desiredAccess: access.delete,
      wantDirectory: true,
    });
    await alice.must({ setInfo: { handle: link.handle ?? null, deleteOnClose: true } });
    await alice.must({ close: { handle: link.handle ?? null } });
    assert.deepEqual(readdirSync(share.at("links")), Object.keys(outside).sort());

    mkdirSync(share.at("tree"));
    symlinkSync("../2026", share.at("tree/link"));
    await alice.must({ remove: { share: "demo", path: "tree", directory: true, tree: true } });
    assert.equal(readFileSync(share.at("2026/plan"), "utf8"), "plan");
  });
});
