/** The schemas know one spelling of each value, which is what nodes store and compare. This gives it to what people have written. */
import { z } from "zod";
import { accountOf, exportsOf } from "../../wire/export-entries.js";
import { booleanOf, entriesOf, expandNetwork, listOf, numberOf, wordsOf } from "../../wire/typed-values.js";
import { network, principalEntry } from "./fields.js";
import { exportSchema } from "./nfs.js";
import { bare, fieldsOf, isMapping } from "./structure.js";

/** What cannot be read stays as it is, for the schema to reject. Throws INVALID_ARGUMENT for an export in one word that is wrong. */
export function respelled(wrapped: z.core.$ZodType, value: unknown, field = ""): unknown {
  const schema = bare(wrapped);
  if (schema instanceof z.ZodArray) return respelledList(schema.element, value, field);
  if (schema instanceof z.ZodBoolean && (typeof value === "string" || typeof value === "number"))
    return booleanOf(String(value)) ?? value;
  if (schema instanceof z.ZodNumber && typeof value === "string") return numberOf(field, value) ?? value;
  if (!(schema instanceof z.ZodObject)) return value;
  // All lines of the section are commented out.
  if (value === null && field !== "") return {};
  if (!isMapping(value)) return value;
  const fields = fieldsOf(schema);
  return Object.fromEntries(
    Object.entries(value).flatMap(([key, given]) => {
      const inner = fields.get(key);
      const result = inner === undefined ? given : respelled(inner, given, key);
      return result === undefined && given !== undefined ? [] : [[key, result]];
    }),
  );
}

function respelledList(element: z.core.$ZodType, value: unknown, field: string): unknown {
  const items = typeof value === "string" ? itemsOf(element, value, field) : value;
  if (!Array.isArray(items)) return items;
  return items.flatMap((item: unknown): unknown[] => {
    if (element === network && typeof item === "string") return expandNetwork(item);
    if (element === exportSchema && typeof item === "string") return exportsOf(item, field);
    const result = respelled(element, item);
    if (element !== exportSchema || !isMapping(result)) return [result];
    const { from, as } = result;
    if (typeof from !== "string") return [result];
    const account = typeof as === "string" ? { as: accountOf(as) } : {};
    return expandNetwork(from).map((each) => ({ ...result, from: each, ...account }));
  });
}

/** A list that is written as one text. Only a share's lists mean "all" when they are unset. */
function itemsOf(element: z.core.$ZodType, text: string, field: string): unknown {
  if (element === exportSchema) return [text];
  if (field === "users" || field === "writers") return listOf(text, entriesOf);
  if (field === "networks") return listOf(text, wordsOf);
  if (element === principalEntry) return entriesOf(text);
  return element === network || field === "corsOrigins" ? wordsOf(text) : text;
}
