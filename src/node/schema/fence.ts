import { z } from "zod";

/** The section `fence`. */
export const fenceSchema = z.strictObject({
  command: z
    .array(z.string().min(1))
    .min(1)
    .optional()
    .describe(
      "Run before a node is declared down; `{node}` and `{incarnation}` are replaced. Exit code 0 confirms its death.",
    ),
  commandTimeoutMs: z
    .number()
    .int()
    .min(100)
    .max(600_000)
    .default(10_000)
    .describe("How long the command may take."),
  copyOnTakeover: z
    .boolean()
    .default(false)
    .describe(
      "Files that the dead owner had open for writing go on as copies. Not covered: files that several sessions have open, and " +
        "files with several hard links.",
    ),
});
