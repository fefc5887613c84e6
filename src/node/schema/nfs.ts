import { z } from "zod";
import { address } from "./fields.js";

/** The section `nfs`. */
export const nfsSchema = z.strictObject({
  listen: address.describe("The NFS listen address. Clients use port 2049 unless they are told another."),
});
