import assert from "node:assert/strict";
import { ErrorCode } from "../../src/wire/errors.js";
import { World } from "./harness.js";

describe("the directory of a share on record", () => {
  const share = (world: World, name = "ca") =>
    (world.machine.cluster().shares ?? []).find((each) => each.name === name);
  const put = (uid: string, replaces = "", name = "ca") => ({
    defineShare: { share: { name, uid }, replaces },
  });

  it("is set where none is, and changed only by who knows the present one", () => {
    const world = new World();
    const before = share(world);
    world.ok(put("one"));
    assert.deepEqual(share(world), { ...before, uid: "one" });
    world.ok(put("one"));
    assert.equal(world.run(put("two")).error?.code, ErrorCode.PRECONDITION_FAILED);
    assert.equal(world.run(put("two", "three")).error?.code, ErrorCode.PRECONDITION_FAILED);
    world.ok(put("two", "one"));
    assert.equal(share(world)?.uid, "two");
  });

  it("stays when the share's settings change", () => {
    const world = new World();
    world.ok(put("one"));
    world.ok({ defineShare: { share: { name: "ca", scaleOut: true } } });
    const { uid, scaleOut, continuouslyAvailable } = share(world) ?? {};
    assert.deepEqual(
      { uid, scaleOut, continuouslyAvailable },
      { uid: "one", scaleOut: true, continuouslyAvailable: false },
    );
  });

  it("defines a share that the configuration got later, with its settings", () => {
    const world = new World();
    world.ok({ defineShare: { share: { name: "late", continuouslyAvailable: true, uid: "one" } } });
    assert.equal(share(world, "late")?.continuouslyAvailable, true);
    assert.equal(world.run(put("two", "one", "never")).error?.code, ErrorCode.PRECONDITION_FAILED);
  });

  it("is told as defined by those who choose its settings, not by what nodes find out about it", () => {
    const world = new World();
    const told = (command: Parameters<World["ok"]>[0]) => {
      world.ok(command);
      return world.eventsOf("share").map(({ text }) => text);
    };
    assert.deepEqual(told(put("one")), []);
    assert.deepEqual(told({ defineShare: { share: { name: "ca", scaleOut: true } } }), ["share ca defined"]);
    assert.deepEqual(told(put("one", "", "late")), ["share late defined"]);
  });
});

describe("an operator's definition of a share", () => {
  const define = (definition: string, replaces = "", isNew = false) => ({
    defineShare: { share: { name: "ca", scaleOut: true, definition }, replaces, isNew },
  });
  const record = (world: World) => {
    const { definition, scaleOut, uid } =
      world.machine.cluster().shares?.find(({ name }) => name === "ca") ?? {};
    return [definition || "", scaleOut, uid || ""];
  };

  it("is replaced only by a caller that knows it, and wins over the files of nodes", () => {
    const world = new World({ level: 5 });
    world.ok(define("{}"));
    assert.equal(world.run(define("null")).error?.code, ErrorCode.PRECONDITION_FAILED);
    world.ok({ defineShare: { share: { name: "ca", scaleOut: false } } });
    world.ok({ defineShare: { share: { name: "ca", uid: "one" } } });
    assert.deepEqual(record(world), ["{}", true, "one"]);
    world.ok(define("null", "{}"));
    world.ok(define("{}", "null", true));
    assert.deepEqual(record(world), ["{}", true, ""]);
  });

  it("is dropped from version 11 on, by a caller that knows it, and the files of nodes count again", () => {
    const drop = (replaces: string) => ({
      defineShare: { share: { name: "ca" }, replaces, dropsDefinition: true },
    });
    for (const level of [10, 11]) {
      const world = new World({ level });
      world.ok({ defineShare: { share: { name: "ca", uid: "one" } } });
      world.ok(define("{}"));
      assert.equal(
        world.run(drop("other")).error?.code,
        level === 11 ? ErrorCode.PRECONDITION_FAILED : undefined,
      );
      world.ok(drop("{}"));
      assert.deepEqual(record(world), level === 11 ? ["", false, "one"] : ["{}", true, "one"]);
    }
  });

  it("is ignored below level 5, as older programs ignore it", () => {
    const world = new World({ level: 4 });
    world.ok({ defineShare: { share: { name: "ca", uid: "one" } } });
    world.ok(define("{}", "other", true));
    assert.deepEqual(record(world), ["", true, "one"]);
  });
});
