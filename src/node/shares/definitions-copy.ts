/** A copy of the cluster's share definitions in the data directory, for `holdfast node --check`, which asks no node. No node reads it. */
import { rename, rm, writeFile } from "node:fs/promises";
import { join } from "node:path";
import type { v1 } from "../../wire/index.js";

export const definitionsFile = (data: string): string => join(data, "share-definitions.json");

export async function copyDefinitions(data: string, records: readonly v1.IShareRecord[]): Promise<void> {
  const file = definitionsFile(data);
  const defined = records.flatMap(({ name, definition }) => (definition ? [{ name, definition }] : []));
  if (defined.length === 0) return rm(file, { force: true });
  await writeFile(`${file}.new`, JSON.stringify(defined), { mode: 0o640 });
  await rename(`${file}.new`, file);
}
