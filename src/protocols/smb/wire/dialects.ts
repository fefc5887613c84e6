/** DialectRevision (MS-SMB2 2.2.4). */
export const Dialect = {
  SMB_2_0_2: 0x0202,
  SMB_2_1: 0x0210,
  SMB_3_0: 0x0300,
  SMB_3_0_2: 0x0302,
  SMB_3_1_1: 0x0311,
  /** In response to a multi-protocol negotiate: an SMB2 NEGOTIATE has to follow. */
  WILDCARD: 0x02ff,
} as const;

/** The dialects that are served, the newest first, by their names in the configuration. */
export const DIALECTS = {
  "3.1.1": Dialect.SMB_3_1_1,
  "3.0.2": Dialect.SMB_3_0_2,
  "3.0": Dialect.SMB_3_0,
  "2.1": Dialect.SMB_2_1,
  "2.0.2": Dialect.SMB_2_0_2,
} as const;

export function dialectName(dialect: number): string {
  return Object.entries(DIALECTS).find(([, each]) => each === dialect)?.[0] ?? `0x${dialect.toString(16)}`;
}
