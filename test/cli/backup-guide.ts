import { commandsOf } from "../acl/manual.js";

export const PAGE = "operating/backup.md";

/** The guide's command lines that match, as a script. */
export const guide = (matching: RegExp): string =>
  commandsOf(PAGE, matching)
    .map((words) => words.join(" "))
    .join("\n");

/** Matches the lines that back up and unpack with this program. */
export const linesOf = (tool: string): RegExp => new RegExp(`^(env .* )?${tool} `);
