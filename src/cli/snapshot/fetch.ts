import type { ServiceError } from "@grpc/grpc-js";
import { SnapshotFileWriter } from "../../recovery/snapshot-file.js";
import { ErrorCode, HoldfastError } from "../../wire/errors.js";
import { fromServiceError } from "../../wire/grpc-errors.js";
import type { v1 } from "../../wire/index.js";
import { AdminEndpoint, plain } from "../../admin/endpoint.js";
import { askEach, ELSEWHERE, nobody } from "../../admin/ask.js";
import type { CliContext } from "../context.js";

const READ_FIRST_MS = 200;

/** A snapshot that lies in its file. */
export interface Fetched {
  readonly head: v1.ISnapshotHead;
  readonly bytes: number;
  readonly records: number;
}

/** Gets a snapshot from the first endpoint that can give one. Nothing is left behind where none can. */
export async function fetchSnapshot(context: CliContext, file: string, stale: boolean): Promise<Fetched> {
  const errors: { address: string; error: HoldfastError }[] = [];
  for (const address of stale ? await newestFirst(context) : context.endpoints) {
    try {
      return await fetchFrom(address, context, file, stale);
    } catch (thrown) {
      const error = HoldfastError.from(thrown);
      if (!ELSEWHERE.has(error.code)) throw error;
      errors.push({ address, error });
    }
  }
  throw nobody(errors);
}

/** Without a quorum, the nodes may have very different states. */
async function newestFirst(context: CliContext): Promise<string[]> {
  const applied = (await askEach(context, "GetStatus", {})).map((each) => ({
    address: each.address,
    index: "value" in each ? (each.value.applied ?? 0) : -1,
  }));
  return applied.sort((a, b) => b.index - a.index).map(({ address }) => address);
}

async function fetchFrom(
  address: string,
  context: CliContext,
  file: string,
  stale: boolean,
): Promise<Fetched> {
  const endpoint = new AdminEndpoint(address);
  const stream = endpoint.stream("SaveSnapshot", { stale }, Number.POSITIVE_INFINITY);
  // However large the state is: only silence is too long.
  let silent = false;
  const giveUp = () => {
    silent = true;
    stream.cancel();
  };
  const listen = () =>
    setTimeout(() => {
      // What came while this process itself was held, as beside a busy node, is read first.
      silence = setTimeout(giveUp, READ_FIRST_MS);
    }, context.timeoutMs);
  let silence = listen();
  let writer: SnapshotFileWriter | null = null;
  try {
    let head: v1.ISnapshotHead = {};
    let records = 0;
    let whole = false;
    for await (const piece of stream as AsyncIterable<v1.ISnapshotPiece>) {
      clearTimeout(silence);
      silence = listen();
      head = piece.head ?? head;
      records += piece.records?.length ?? 0;
      whole = piece.last === true && Number(piece.totalRecords ?? 0) === records;
      writer ??= await SnapshotFileWriter.create(file);
      await writer.write(piece);
    }
    if (writer === null || !whole) throw new Error(`${address} closed the stream early`);
    const bytes = await writer.finish();
    writer = null;
    return { head, bytes, records };
  } catch (thrown) {
    if (silent) throw new HoldfastError(ErrorCode.DEADLINE_EXCEEDED, "no response in time");
    throw isServiceError(thrown) ? plain(fromServiceError(thrown)) : thrown;
  } finally {
    clearTimeout(silence);
    endpoint.close();
    await writer?.abandon();
  }
}

function isServiceError(thrown: unknown): thrown is ServiceError {
  return thrown instanceof Error && "details" in thrown && "metadata" in thrown;
}
