// Prints the schema of the Helm chart's values. That of `config` is made from the node's own. After a build:
//   node scripts/chart-schema.mjs > deploy/helm/values.schema.json
import { readFileSync } from "node:fs";
import { parse } from "yaml";
import { z } from "zod";
import { configSchema } from "../dist/src/node/config-schema.js";
import { isMapping } from "../dist/src/node/schema/structure.js";

const mapValues = (object, change) =>
  Object.fromEntries(Object.entries(object).map(([key, value]) => [key, change(value, key)]));

/** The texts that `numberOf` reads for a field. Whether such a text is within the field's bounds, only a node can tell. */
function numberPattern(field) {
  const amount = String.raw`\d+(\.\d+)?\s*`;
  if (field.includes("Bytes")) return String.raw`^(\d+\s*[bB]?|${amount}[kmgtpKMGTP][iI]?[bB]?)$`;
  const units = "ms|milliseconds?|s|secs?|seconds?|m|mins?|minutes?|h|hours?|d|days?";
  return /Ms(?![a-z])/.test(field) ? String.raw`^(\d+|(${amount}(${units})\s*)+)$` : String.raw`^\d+$`;
}

/** The lists that `respelled` also takes as one text. */
const LISTS_AS_TEXT = [
  "nfs",
  "users",
  "writers",
  "networks",
  "administrators",
  "trustedProxies",
  "corsOrigins",
];

/** A part of the node's schema, with the other spellings that a node takes. The chart fills in what a section requires. */
function setting(given, field, isInList = false) {
  const schema = { ...given, description: undefined, default: undefined, format: undefined };
  const { type, properties, items, anyOf, required } = schema;
  // Helm's regular expressions cannot look ahead.
  if (schema.pattern?.includes("(?!")) return { ...schema, pattern: undefined };
  if (anyOf) return { anyOf: anyOf.map((each) => setting(each, field, isInList)) };
  if (type === "integer" || type === "number")
    return { ...schema, type: [type, "string"], pattern: numberPattern(field) };
  if (type === "boolean") return { enum: [true, false, "true", "false", "yes", "no", "on", "off"] };
  if (items) {
    const isText = LISTS_AS_TEXT.includes(field);
    const item = setting(items, field, true);
    return {
      ...schema,
      ...(isText && { type: ["array", "string"] }),
      items: isText ? { ...item, type: [...new Set([item.type, "string"])] } : item,
    };
  }
  if (!properties) return schema;
  const isFilled = !isInList && ["", "cluster", "tls"].includes(field);
  return {
    ...schema,
    properties: mapValues(properties, (each, name) => setting(each, name, isInList)),
    required: isFilled ? undefined : required,
  };
}

/** JSON Schema has no place for a check that is a function. These two catch the common mistakes of such fields. */
function override({ zodSchema, jsonSchema }) {
  if (jsonSchema.type === "string" && !z.safeParse(zodSchema, "").success) jsonSchema.minLength ??= 1;
  if (
    jsonSchema.type === "string" &&
    z.safeParse(zodSchema, "a:1").success &&
    !z.safeParse(zodSchema, "a").success
  )
    jsonSchema.pattern ??= String.raw`:\d+$`;
}

// Each pod has its own name, and one volume.
const config = setting(
  z.toJSONSchema(configSchema.omit({ name: true, data: true }), { io: "input", target: "draft-7", override }),
  "",
);

const text = { type: "string" };
const word = { type: "string", minLength: 1 };
const flag = { type: "boolean" };
const anyObject = { type: "object" };
const count = (maximum) => ({ type: "integer", minimum: 0, maximum });
const listOf = (items) => ({ type: "array", items });
const mapOf = (additionalProperties) => ({ type: "object", additionalProperties });
const section = (properties) => ({ type: "object", additionalProperties: false, properties });
const amounts = mapOf({ type: ["string", "number"], minLength: 1 });
const resources = section({ requests: amounts, limits: amounts, claims: listOf(anyObject) });

const values = section({
  image: text,
  imagePullPolicy: { enum: ["Always", "IfNotPresent", "Never"] },
  imagePullSecrets: listOf({ ...section({ name: word }), required: ["name"] }),
  fullnameOverride: text,
  replicas: { enum: [3, 5, 7] },
  clusterDomain: word,
  tls: section({
    enabled: flag,
    secretName: text,
    issuerRef: {
      ...section({ name: word, kind: word, group: word }),
      dependencies: { kind: ["name"], group: ["name"] },
    },
  }),
  storage: section({ size: { type: "string", pattern: "^[0-9.]+[MGT]i?$" }, className: text }),
  config: { ...config, $schema: undefined },
  quorumWaitSeconds: count(config.properties.options.properties.stopQuorumWaitMs.maximum / 1000),
  restore: flag,
  resources,
  watchdog: section({ resources }),
  snapshots: section({ kept: count(10_000), resources }),
  jobs: section({ beforeUpgrade: flag, resources }),
  podMonitor: section({ enabled: flag, labels: mapOf(text) }),
  spreadOver: listOf(word),
  nodeSelector: mapOf(text),
  tolerations: listOf(anyObject),
  affinity: anyObject,
  priorityClassName: text,
  podLabels: mapOf(text),
  podAnnotations: mapOf(text),
  openShift: flag,
  podSecurityContext: anyObject,
  // A chart that depends on this one passes these two.
  enabled: flag,
  global: anyObject,
});

const isEmpty = (value) => value === "" || (typeof value === "object" && Object.keys(value).length === 0);

/** Helm deletes a key whose value is null, and with it the default. So each key is required whose default says something. */
function requiring(schema, defaults) {
  if (!isMapping(defaults) || isEmpty(defaults)) return schema;
  const inner = mapValues(defaults, (value, key) => {
    const known = schema.properties?.[key] ?? schema.additionalProperties;
    return requiring(
      known ?? (isMapping(value) ? anyObject : typeof value === "string" ? word : { type: typeof value }),
      value,
    );
  });
  const required = Object.keys(defaults).filter((key) => !isEmpty(defaults[key]) && defaults[key] !== false);
  return { ...schema, properties: { ...schema.properties, ...inner }, required };
}

const defaults = parse(readFileSync(new URL("../deploy/helm/values.yaml", import.meta.url), "utf8"));
const schema = { $schema: "http://json-schema.org/draft-07/schema#", ...requiring(values, defaults) };
console.log(JSON.stringify(schema, null, 2));
