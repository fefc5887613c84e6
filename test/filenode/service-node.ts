/** A file node on the directory at the first argument, with one client whose requests come from the parent process. */
import { PosixVfs } from "../../src/vfs/posix-vfs.js";
import { performEffect } from "../../src/filenode/effects/index.js";
import { HoldfastError } from "../../src/wire/errors.js";
import { v1 } from "../../src/wire/index.js";
import { TestClient, World } from "./world.js";

/** A request as protobuf, or the path of a file that is to go on as a copy. */
export type Question = { readonly request: Uint8Array } | { readonly fence: string };

/** `pending`: the effects that have no outcome afterwards. */
export interface Response {
  readonly response: Uint8Array;
  readonly pending: number;
}

const world = new World();
world.init();
const vfs = await PosixVfs.open(process.argv[2] ?? "");
const client = await TestClient.make(1).open(await world.start("n1", { vfs }));

async function respond(question: Question): Promise<v1.IFileResponse> {
  if ("request" in question)
    return client.ask(Object.assign({}, v1.FileRequest.decode(question.request)), {
      request: client.requestId(),
    });
  const fileId = (await vfs.stat(question.fence))?.fileId ?? "";
  return performEffect(vfs, { id: 999, kind: v1.EffectKind.EFFECT_FENCE, path: question.fence, fileId }).then(
    () => ({}),
    (error: unknown) => ({ error: HoldfastError.from(error).toDetail() }),
  );
}

async function reply(question: Question): Promise<void> {
  const response = v1.FileResponse.encode(await respond(question)).finish();
  const { effects } = await world.coordinator.client().query({ effects: {} });
  process.send?.({ response, pending: effects?.length ?? 0 } satisfies Response);
}

process.on("message", (question: Question) => void reply(question));
process.send?.("ready");
