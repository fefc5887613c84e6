import assert from "node:assert/strict";
import { type FileCall, type FileOperation, type FileResult, problemOfHistory } from "./file-system-model.js";

type Step = readonly [call: FileCall, result?: FileResult | null, overlapsPrevious?: boolean];

function isAccepted(tree: string, ...steps: Step[]): boolean {
  const history = steps.map(([input, output = {}, overlaps], i): FileOperation => {
    const returnUs = output === null ? Infinity : 10 * i + 5;
    return { client: i, input, output, callUs: 10 * i - (overlaps ? 9 : 0), returnUs };
  });
  return problemOfHistory(history, tree) === null;
}

const put = (path: string, data: string): FileCall => ({ op: "put", path, id: data, data });
const open = (path: string, id: string): Step => [{ op: "open", path, id, how: "open" }, { value: "opened" }];
const mkdir = (path: string): FileCall => ({ op: "make", path, id: path, kind: "directory" });
const REMOVE: FileCall = { op: "remove", path: "a", what: "file" };
const MISSING = { error: "OBJECT_NAME_NOT_FOUND" };

describe("the model of a file system", () => {
  it("lets only one of two removals succeed", () => {
    assert.ok(isAccepted("", [put("a", "1")], [REMOVE, MISSING], [REMOVE, {}, true]));
    assert.ok(!isAccepted("", [put("a", "1")], [REMOVE], [REMOVE, {}, true]));
  });

  it("excuses the denied removal of a tree only for a file that is open in it", () => {
    const tree: Step[] = [[mkdir("a")], [put("a/x", "1")]];
    const denied: Step = [{ op: "remove", path: "a", what: "tree" }, { error: "ACCESS_DENIED" }];
    assert.ok(isAccepted('a/x="1" a=directory', ...tree, open("a/x", "h"), denied));
    assert.ok(!isAccepted('a/x="1" a=directory', ...tree, denied));
  });

  it("rejects a call that has failed and had an effect", () => {
    for (const error of ["DISK_FULL", "OBJECT_NAME_COLLISION"])
      assert.ok(!isAccepted("a=directory", [mkdir("a"), { error }]));
  });

  it("lets a call with an unknown outcome happen once or never", () => {
    for (const tree of ["", 'a="1"']) assert.ok(isAccepted(tree, [put("a", "1")], [REMOVE, null]));
    const stat: Step = [{ op: "stat", path: "a" }, MISSING];
    assert.ok(!isAccepted("", [put("a", "1")], [REMOVE, null], stat, [put("a", "2")]));
  });

  it("moves a directory with its entries, and removes it only when it is empty", () => {
    const made: Step[] = [[mkdir("a")], [put("a/x", "1")]];
    const rename: FileCall = { op: "rename", path: "a", to: "b", replace: false, posix: true };
    assert.ok(isAccepted('b/x="1" b=directory', ...made, [rename]));
    assert.ok(!isAccepted("", ...made, [{ op: "remove", path: "a", what: "directory" }]));
  });

  it("gives two links one content and one lock", () => {
    const opened: Step[] = [
      [put("a", "1")],
      [{ op: "link", path: "a", to: "b" }],
      open("a", "h"),
      open("b", "i"),
    ];
    const append: Step = [{ op: "append", handle: "i", data: "2" }, { value: 1 }];
    assert.ok(isAccepted('a="12" b="12"', ...opened, append));
    assert.ok(!isAccepted('a="122" b="122"', ...opened, append));
    const locks: [Step, Step] = [[{ op: "lock", handle: "h" }], [{ op: "lock", handle: "i" }]];
    assert.ok(!isAccepted('a="1" b="1"', ...opened, ...locks));
    assert.ok(isAccepted('a="1" b="1"', ...opened, locks[0], [{ op: "close", handle: "h" }], locks[1]));
  });
});
