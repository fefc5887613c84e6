import { ask, type Ask, lock, LOCK_BODY } from "../webdav/ask.js";
import type { ProtocolClient, Operation } from "./client.js";

/** A WebDAV client, at one node. */
export function webdavClient(url: string): ProtocolClient {
  const at = (file: string) => `${url}/demo/${file}`;
  const asks: Readonly<Record<Operation, (file: string) => readonly [string, Ask]>> = {
    read: () => ["GET", {}],
    write: () => ["PUT", { body: "new" }],
    lock: () => ["LOCK", { body: LOCK_BODY }],
    delete: () => ["DELETE", {}],
    rename: (file) => ["MOVE", { headers: { destination: `${at(file)}-moved` } }],
  };
  return {
    // A lock is the only thing that outlives a request.
    holds: ["writes, others read"],
    async hold(file) {
      const token = await lock(at(file));
      return () => ask("UNLOCK", at(file), { headers: { "lock-token": `<${token}>` } });
    },
    async want(file, operation) {
      const [method, more] = asks[operation](file);
      const response = await ask(method, at(file), { user: "ben", ...more }).catch(() => null);
      if (response === null) return "no answer";
      const { status, headers, body } = response;
      if (operation === "read" && status === 200) return body;
      const token = headers["lock-token"];
      if (token !== undefined)
        await ask("UNLOCK", at(file), { user: "ben", headers: { "lock-token": token } });
      return status < 300 ? "done" : String(status);
    },
  };
}
