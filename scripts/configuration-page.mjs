// Prints docs/reference/configuration.md, made from the schema by which a node reads its configuration:
// node scripts/configuration-page.mjs > docs/reference/configuration.md, after a build.
import { z } from "zod";
import { configSchema } from "../dist/src/node/config-schema.js";
import { wrapProse } from "./wrap-prose.mjs";

const root = z.toJSONSchema(configSchema, { io: "input", unrepresentable: "any" });

const page = `# Configuration of a node

A YAML file, given with \`holdfast node --config FILE\`. [deploy/n1.yaml](../../deploy/n1.yaml) is one to begin with. \`--check\` says
whether a file is right, and starts nothing. A field that is not in this table is rejected.

A field can also be set by the environment (\`HOLDFAST_NODE_OPTIONS_LEASEMS=2000\`) and, above both, on the command line (\`--set
options.leaseMs=2000\`): \`name\`, \`data\`, \`store\`, \`audit.file\`, \`deferCommits\`, \`insecure\`, \`logLevel\`, \`users\`, \`cluster.id\`, \`smb.listen\`, \`nfs.listen\`, and what stands
below \`dav\`, \`listen\`, \`advertise\`, \`tls\` and \`options\`, but for \`tls.operators\`.

A field with \`Ms\` in its name is in milliseconds, one with \`Bytes\` in bytes. A required field of a section such as \`smb\`, \`nfs\` or \`tls\`
is needed only if that section is set. A switch that is unset is off, unless its row names another default. This page is made from the program: \`scripts/configuration-page.mjs\`.

| field | default, and what it may be | |
| --- | --- | --- |
${rows("", root).join("\n")}
`;
process.stdout.write(wrapProse(page));

/** The fields of an object by their whole names, those of objects within it right behind it. */
function rows(path, schema) {
  return Object.entries(schema.properties).flatMap(([name, field]) => {
    const inner = field.items?.properties ? field.items : field;
    const full = `${path}${name}`;
    const says = cell(field.description ?? "");
    if (!inner.properties)
      return [`| \`${full}\` | ${cell(value(field, schema.required?.includes(name)))} | ${says} |`];
    const within = rows(`${full}${field.items ? "[]" : ""}.`, inner);
    return says === "" ? within : [`| \`${full}\` | ${field.items ? "a list" : ""} | ${says} |`, ...within];
  });
}

function value(field, required) {
  const given = field.default === undefined ? (required ? "required" : "unset") : written(field.default);
  const bounds =
    field.enum !== undefined
      ? field.enum.map(written).join(", ")
      : field.items?.enum !== undefined
        ? `of ${field.items.enum.map(written).join(", ")}`
        : field.minimum !== undefined
          ? `${field.minimum} to ${field.maximum}`
          : "";
  return bounds === "" ? given : `${given}; ${bounds}`;
}

function written(each) {
  return `\`${typeof each === "string" ? each : JSON.stringify(each)}\``;
}

function cell(text) {
  return text.replaceAll("|", "\\|");
}
