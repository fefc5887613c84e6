import { SNAPSHOTS } from "../../../wire/paths.js";
import type { Request } from "../request.js";
import { SmbError } from "../wire/errors.js";
import { SRV_SNAPSHOT_ARRAY } from "../wire/fsctl.js";
import { utf16 } from "../wire/layout.js";
import { STATUS_INVALID_PARAMETER } from "../wire/status.js";

const OUTPUT_MIN = 16;

/** FSCTL_SRV_ENUMERATE_SNAPSHOTS (MS-SMB2 3.3.5.15.1), newest first. A client first asks only for the size of the list. */
export async function enumerateSnapshots(
  request: Request,
  fileId: Buffer,
  _: Buffer,
  maxOutput: number,
): Promise<Buffer> {
  const share = request.file(fileId).tree.share?.name ?? "";
  if (maxOutput < OUTPUT_MIN) throw new SmbError(STATUS_INVALID_PARAMETER);
  if (request.connection.server.node.featuresOf(share).snapshots === undefined)
    return SRV_SNAPSHOT_ARRAY.write({});
  const tokens: string[] = [];
  for (let after = "", more = true; more; ) {
    const { list } = await request.call({ list: { share, path: SNAPSHOTS, after } });
    tokens.push(...(list?.entries ?? []).map(({ name }) => name ?? ""));
    [after, more] = [list?.after ?? "", list?.more ?? false];
  }
  const names = utf16(`${tokens.reverse().join("\0")}\0\0`);
  const fits = SRV_SNAPSHOT_ARRAY.length + names.length <= maxOutput;
  const head = SRV_SNAPSHOT_ARRAY.write({
    NumberOfSnapShots: tokens.length,
    NumberOfSnapShotsReturned: fits ? tokens.length : 0,
    SnapShotArraySize: names.length,
  });
  return Buffer.concat([head, fits ? names : Buffer.alloc(OUTPUT_MIN - head.length)]);
}
