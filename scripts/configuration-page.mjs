// Prints the reference of a configuration file, made from the schema by which the program reads it. After a build:
//   node scripts/configuration-page.mjs > docs/reference/configuration.md
//   node scripts/configuration-page.mjs cluster > docs/reference/cluster-yaml.md
// command-reference.mjs makes manual pages of the same.
import { fileURLToPath } from "node:url";
import { z } from "zod";
import { planSchema } from "../dist/src/cli/deploy/plan.js";
import { configSchema, reloaded } from "../dist/src/node/config-schema.js";
import { settablePaths } from "../dist/src/node/config.js";
import { EFFECTS, fieldsWith } from "../dist/src/node/schema/share.js";
import { fieldsOf } from "../dist/src/node/schema/structure.js";
import { wrapProse } from "./wrap-prose.mjs";

const code = (names) => names.map((name) => `\`${name}\``).join(", ");
const jsonOf = (schema) => z.toJSONSchema(schema, { io: "input", unrepresentable: "any" });
const reloadedIn = (schema, path = []) =>
  reloaded.has(schema)
    ? [path.join(".")]
    : [...fieldsOf(schema)].flatMap(([key, inner]) => reloadedIn(inner, [...path, key]));
const settable = settablePaths().filter((path) => !path.startsWith("options."));

const CLUSTER_EXAMPLE = `name: office
storage: ceph
mount: /srv/holdfast
uid: 10077
virtualIp: 192.0.2.10
vrrp: { id: 10, unicast: true }
hosts:
  - { name: n1, address: 192.0.2.1, raftId: 1 }
  - { name: n2, address: 192.0.2.2, raftId: 2 }
  - { name: n3, address: 192.0.2.3, raftId: 3 }
lastRaftId: 3
ports: { grpc: 7401, http: 7501, smb: 445, dav: 443, console: 7801, nfs: 2049 }
settings:
  smb: { encrypt: true }
  dav: null
  fence:
    ceph: { keyring: /etc/holdfast/fence.keyring }
  shares:
    - name: plans
      path: /srv/holdfast/plans
      users: [user:anna, user:backup]
      sizeBytes: 500G
      nfs: ["192.0.2.0/24(ro)=backup"]`;

/** Each section has a heading and blocks: a paragraph in Markdown, `{ example }`, or `{ head, rows }`. */
export const PAGES = {
  node: {
    title: "Configuration of a node",
    file: "node.yaml",
    does: "The configuration of a Holdfast node",
    intro: [
      "A YAML file, given with `holdfast node --config FILE`. [deploy/n1.yaml](../../deploy/n1.yaml) is one to begin with; `holdfast init` writes " +
        "it from [cluster.yaml](cluster-yaml.md). `--check` says whether a file is right, and starts nothing. An unknown field is rejected.",
      "The environment (`HOLDFAST_NODE_OPTIONS_LEASEMS=2s`) and, above both, the command line (`--set options.leaseMs=2s`) can set " +
        `all \`options\` and these fields: ${code(settable)}.`,
    ],
    sections: {
      Values: [
        "The same spellings work in the file, the environment, flags and the console.",
        {
          head: ["kind", "spellings"],
          rows: [
            [
              "a switch",
              "`true`, `yes`, `on`, `false`, `no`, `off`. One that is unset is off, unless its row names another default.",
            ],
            ["`Ms` in the name", "Milliseconds, or `500ms`, `2s`, `1 min 30 s`, `1h`."],
            [
              "`Bytes` in the name",
              "Bytes, or `64M`, `500G`, `1.5 TiB`, in powers of 1024. `500GB` is in powers of 1000.",
            ],
            [
              "a network",
              '`192.0.2.7`, `192.0.2.0/24`, `192.0.2.0/255.255.255.0`, `192.0.2.*`, `2001:db8::/32`, or `"*"` for all. Host names are not looked up.',
            ],
            [
              "`users`, `writers`, `networks`",
              "A list, or one text as `holdfast shares list` prints it: `user:anna user:ben`, `all`, `none`. In `users` and `writers`, `nfs:sys` stands for all clients of exports without an account.",
            ],
            [
              "an NFS export without an account",
              "`{ from: 192.0.2.0/24, squash: none }`, or `192.0.2.0/24(rw,no_root_squash)` with [the options of exports(5)](../operating/shares.md#export-a-share-over-nfs). The share needs `modes`.",
            ],
            [
              "an NFS export as one account",
              "`{ from: 192.0.2.0/24, as: user:anna }`, or `192.0.2.0/24=anna`. Read-only: `192.0.2.0/24(ro)=anna`.",
            ],
          ],
        },
      ],
      "When a change takes effect": [
        `A running node follows ${code(reloadedIn(configSchema))} in its file, and the fields of a share as below. Other fields count from its next start, and \`holdfast status\` says so.`,
        {
          head: ["fields of a share", "when"],
          rows: Object.entries(EFFECTS).map(([effect, when]) => [code(fieldsWith(effect)), when]),
        },
        "After `holdfast shares set` or `remove`, the cluster stores all settings of that share, and they hide its entry in the file. " +
          "`holdfast shares reset NAME` gives the share back to the file. `holdfast status` warns of each field that is hidden or waits for a restart. So does `--check`, as root or as the node's user.",
      ],
      Fields: [
        "A required field of a section such as `smb`, `nfs` or `tls` is needed only if that section is set.",
        fieldTable(configSchema),
      ],
    },
  },
  cluster: {
    title: "cluster.yaml",
    file: "cluster.yaml",
    does: "The description of a Holdfast cluster, from which its hosts' bundles are made",
    intro: [
      "`holdfast init` writes this file into the cluster's directory, and makes each host's bundle from it, with its [node.yaml](configuration.md). " +
        "After a change, run `holdfast deploy`. It warns of each section that it turns off. An unknown field is rejected.",
    ],
    sections: { Example: [{ example: CLUSTER_EXAMPLE }], Fields: [fieldTable(planSchema)] },
  },
};

function fieldTable(schema) {
  return { head: ["field", "default, and what it may be", "meaning"], rows: rows("", jsonOf(schema)) };
}

/** The fields of an object by their whole names, those of objects within it right behind it. */
function rows(path, schema) {
  return Object.entries(schema.properties).flatMap(([name, field]) => {
    const inner = field.items?.properties ? field.items : field;
    const full = `${path}${name}`;
    const says = field.description ?? "";
    if (!inner.properties) return [[code([full]), value(field, schema.required?.includes(name)), says]];
    const within = rows(`${full}${field.items ? "[]" : ""}.`, inner);
    return says === "" ? within : [[code([full]), field.items ? "a list" : "", says], ...within];
  });
}

function value(field, required) {
  const given = field.default === undefined ? (required ? "required" : "unset") : written(field.default);
  const bounds = boundsOf(field);
  return bounds === "" ? given : `${given}; ${bounds}`;
}

function boundsOf({ enum: values, items, minimum = Number.MIN_SAFE_INTEGER, maximum }) {
  if (values !== undefined) return values.map(written).join(", ");
  if (items?.enum !== undefined) return `of ${items.enum.map(written).join(", ")}`;
  if (minimum === Number.MIN_SAFE_INTEGER) return "";
  return maximum === Number.MAX_SAFE_INTEGER ? `at least ${minimum}` : `${minimum} to ${maximum}`;
}

function written(each) {
  return `\`${typeof each === "string" ? each : JSON.stringify(each)}\``;
}

function markdown({ title, intro, sections }) {
  const line = (cells) => `| ${cells.map((cell) => cell.replaceAll("|", "\\|")).join(" | ")} |`;
  const block = (each) => {
    if (typeof each === "string") return each;
    if (each.example) return ["```yaml", each.example, "```"].join("\n");
    return [each.head, each.head.map(() => "---"), ...each.rows].map(line).join("\n");
  };
  const blocks = [
    `# ${title}`,
    ...intro,
    "This page is made from the program: `scripts/configuration-page.mjs`.",
    ...Object.entries(sections).flatMap(([heading, all]) => [`## ${heading}`, ...all.map(block)]),
  ];
  return wrapProse(`${blocks.join("\n\n")}\n`);
}

if (process.argv[1] === fileURLToPath(import.meta.url)) {
  const [name = "node"] = process.argv.slice(2);
  if (Object.hasOwn(PAGES, name)) process.stdout.write(markdown(PAGES[name]));
  else {
    process.stderr.write("usage: node scripts/configuration-page.mjs [node|cluster]\n");
    process.exitCode = 2;
  }
}
