/** The mode of a handle, with the values of SMB's CreateOptions (MS-FSCC, FileModeInformation). */
export const OpenMode = { writeThrough: 0x2, sequential: 0x4, unbuffered: 0x8, all: 0xe } as const;

/** An unbuffered write must not stay in the server's memory either. */
export function asksWriteThrough(mode: number | null | undefined): boolean {
  return ((mode ?? 0) & (OpenMode.writeThrough | OpenMode.unbuffered)) !== 0;
}
