import { type Fuzzer, type Odd, Recent } from "./odd.js";
import type { Rig } from "./rig.js";

const METHODS =
  "GET HEAD PUT PUT DELETE MKCOL COPY MOVE PROPFIND PROPFIND PROPPATCH LOCK UNLOCK UNLOCK".split(" ");
const PROPERTIES = [
  ...["getlastmodified", "lastmodified", "displayname", "creationdate", "getetag", "lockdiscovery"].map(
    (name) => `D:${name}`,
  ),
  ...[
    "D:quota-used-bytes",
    "W:Win32LastModifiedTime",
    "W:Win32CreationTime",
    "own",
    "__proto__",
    "D:constructor",
  ],
];
const TIMES = [
  "0",
  "-1",
  "1.5",
  "253402300799",
  "-62135596800",
  "1e9",
  "Thu, 01 Jan 1601 00:00:00 GMT",
  "+275760-09-13T00:00:00Z",
  "-271821-04-20T00:00:00Z",
];

const urlOf = (odd: Odd) =>
  `/${odd.mostly("demo", () => odd.random.pick(["", "DEMO", "other"]))}/${odd.path().split("/").map(encodeURIComponent).join("/")}`;
const cdata = (text: string) => `<![CDATA[${text}]]>`;

function bodyOf(odd: Odd, method: string): string | Buffer {
  const { random } = odd;
  const root = (name: string, inner: string) =>
    `<D:${name} xmlns:D="DAV:" xmlns:W="urn:schemas-microsoft-com:">${inner}</D:${name}>`;
  const value = () =>
    random.pick([random.pick(TIMES), cdata(odd.text()), '<x xmlns="y" xml:lang="z" W:a="&#10;"><D:x/></x>']);
  const properties = () =>
    `<D:prop>${odd
      .some(4, () => random.pick(PROPERTIES))
      .map((name) => `<${name}>${value()}</${name}>`)
      .join("")}</D:prop>`;
  if (method === "PUT") return odd.bytes();
  if (method === "PROPFIND")
    return random.pick(["", root("propfind", random.pick([properties(), "<D:propname/>", "<D:allprop/>"]))]);
  if (method === "PROPPATCH") {
    const steps = odd.some(2, () => random.pick(["set", "set", "remove"]));
    return root("propertyupdate", steps.map((step) => `<D:${step}>${properties()}</D:${step}>`).join(""));
  }
  if (method !== "LOCK" || random.chance(0.2)) return "";
  const scope = `<D:lockscope><D:${random.pick(["shared", "exclusive"])}/></D:lockscope>`;
  return root("lockinfo", `${scope}<D:locktype><D:write/></D:locktype><D:owner>${value()}</D:owner>`);
}

export class DavFuzzer implements Fuzzer {
  private readonly locks = new Recent<{ url: string; token: string }>();
  private node = "";

  constructor(private readonly rig: Rig) {}

  async moveTo(node: string): Promise<void> {
    this.node = node;
  }

  async request(odd: Odd): Promise<string> {
    const { random } = odd;
    const method = random.pick(METHODS);
    const lock = method === "UNLOCK" || random.chance(0.25) ? this.locks.pick(odd) : undefined;
    const url = lock?.url ?? urlOf(odd);
    const body = bodyOf(odd, method);
    const from = odd.position();
    const oddHeaders = Object.entries({
      depth: random.pick(["infinity", "2", ""]),
      overwrite: random.pick(["F", "f", "?"]),
      range: `bytes=${random.pick([from, ""])}-${random.pick([odd.number(), ""])}`,
      "content-range": `bytes ${from}-${from + BigInt(body.length) - 1n}/*`,
      "x-oc-mtime": random.pick(TIMES),
      timeout: `Second-${odd.number()}`,
      if: `<${urlOf(odd)}> (Not <DAV:no-lock> ["x"]) (Not <${lock?.token ?? ""}>)`,
      [random.pick(["if-match", "if-none-match", "if-range"])]: random.pick(["*", '"x"', 'W/""']),
      [random.pick(["if-modified-since", "if-unmodified-since"])]: random.pick(TIMES),
    }).filter(() => random.chance(0.08));
    const headers = {
      ...(method === "PROPFIND" ? { depth: random.pick(["0", "1"]) } : {}),
      ...(method === "COPY" || method === "MOVE" ? { destination: urlOf(odd) } : {}),
      ...(lock ? { if: `(<${lock.token}>)`, "lock-token": `<${lock.token}>` } : {}),
      ...Object.fromEntries(oddHeaders),
    };
    const what = `${method} ${url} ${JSON.stringify(headers)} ${method === "PUT" ? "" : String(body)}`;
    try {
      const response = await this.rig.dav(this.node, method, url, { headers, body });
      const token = response.headers["lock-token"]?.slice(1, -1);
      if (token !== undefined) this.locks.add({ url, token });
      if (response.status === 500) return `FAULT ${response.body} ${what}`;
      return response.status < 300 ? "SUCCESS" : String(response.status);
    } catch {
      return "closed";
    }
  }
}
