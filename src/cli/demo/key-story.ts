import { askAny } from "../../admin/ask.js";
import { connectKeys, NOT_DONE, type ResumeKeys } from "../../client/index.js";
import { pollUntil } from "../check/wait.js";
import type { Claims } from "./claims.js";

const KEY = "uploads/alice";
const WITHIN_MS = 30_000;
/** The demonstration's nodes restart on the same machine, which may keep this process waiting. */
const LEASE_MS = 3_000;

/** A resume key of two file servers: it is transferred from one to the other, and comes back when that one dies. */
export async function playKeyStory(endpoints: readonly string[], claims: Claims): Promise<void> {
  const cluster = { endpoints, timeoutMs: WITHIN_MS };
  let effects = 0;
  const effect = () => ({ upload: ++effects });
  const start = (server: string) =>
    connectKeys({ nodes: endpoints, server, group: "uploads", leaseMs: LEASE_MS, resolve: () => NOT_DONE });
  const [first, second] = [start("upload-a"), start("upload-b")];
  const request = (keys: ResumeKeys) => keys.once(KEY, 1, { intent: () => "upload", effect });
  const repeatAt = async (keys: ResumeKeys, name: string) => {
    const { epoch } = await pollUntil(`${name} owns the key`, WITHIN_MS, "holdfast keys", async () => {
      const key = await keys.get(KEY);
      return key?.owner === name ? key : undefined;
    });
    const { upload } = await request(keys);
    const seen = `epoch ${epoch}, upload ${upload}`;
    claims.check(`${name} has the key, and gives alice's repeat the first response`, upload === 1, seen);
  };
  try {
    await Promise.all([request(first), second.register()]);
    claims.tell(`the file server upload-a runs alice's request under the resume key ${KEY}`);
    claims.tell(`holdfast transfer --key ${KEY} --to upload-b`);
    await askAny(cluster, "Transfer", { key: KEY, to: "upload-b", operationId: "demo" });
    await repeatAt(second, "upload-b");
    claims.tell("upload-b stops without a word");
    second.close();
    await repeatAt(first, "upload-a");
    claims.check("the request has taken effect once", effects === 1);
  } finally {
    first.close();
    second.close();
  }
}
