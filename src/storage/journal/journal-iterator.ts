import type { KvIterator } from "../../runtime/api.js";
import { asBuffer } from "../../wire/same-bytes.js";
import { viewIterator } from "../view-iterator.js";
import { pairsOf } from "./entries.js";
import type { TablesLink } from "./tables-link.js";

/** Reads a view of the tables forward. `opened` resolves once the view is there; `check` throws when nothing can be read. */
export function journalIterator(
  tables: TablesLink,
  view: number,
  opened: Promise<void>,
  check: () => void,
): KvIterator {
  // Without a reader the outcome of opening does not matter.
  opened.catch(() => undefined);
  return viewIterator(
    async (countMax, bytesMax) => {
      check();
      await opened;
      return pairsOf(asBuffer(await tables.next(view, countMax, bytesMax)));
    },
    () => opened.then(() => tables.closeView(view)).catch(() => undefined),
  );
}
