import { isDeepStrictEqual } from "node:util";
import { type Document, isMap, isScalar, isSeq } from "yaml";
import { isMapping } from "../../node/schema/structure.js";

/** Makes `document` say `after` where it said `before`. What has not changed keeps its comments, anchors and layout. */
export function updateDocument(
  document: Document,
  before: unknown,
  after: unknown,
  path: readonly unknown[] = [],
): void {
  if (isDeepStrictEqual(before, after)) return;
  const node = document.getIn(path, true);
  if (after === undefined) document.deleteIn(path);
  else if (isMap(node) && isMapping(before) && isMapping(after))
    for (const key of new Set([...Object.keys(before), ...Object.keys(after)]))
      updateDocument(document, before[key], after[key], [...path, key]);
  else if (isSeq(node) && Array.isArray(before) && Array.isArray(after)) {
    const { items } = node;
    node.items = after.map(
      (item) => items[before.findIndex((each) => isDeepStrictEqual(each, item))] ?? document.createNode(item),
    );
  } else if (isScalar(node) && typeof after !== "object") node.value = after;
  else document.setIn(path, document.createNode(after));
}
