/** The services that gRPC defines for every server: health and reflection. */
import { brotliDecompressSync } from "node:zlib";
import type { MethodDefinition, ServiceDefinition } from "@grpc/grpc-js";
import { packedDescriptors } from "../gen/descriptors.js";
import { grpc } from "../gen/grpc.js";
import { bounded } from "./bounded-decode.js";
import { asBuffer } from "./same-bytes.js";

export import health = grpc.health.v1;
export import reflection = grpc.reflection.v1;

/** A .proto file, as the build has described it. */
export interface ProtoFile {
  readonly name: string;
  readonly imports: readonly string[];
  /** The full names of all that it declares. */
  readonly symbols: readonly string[];
  /** Its FileDescriptorProto. */
  readonly base64: string;
}

let files: readonly ProtoFile[] | undefined;

export function protoFiles(): readonly ProtoFile[] {
  files ??= JSON.parse(
    brotliDecompressSync(Buffer.from(packedDescriptors, "base64")).toString(),
  ) as ProtoFile[];
  return files;
}

interface Codec {
  encode(message: never): { finish(): Uint8Array };
  decode(bytes: ReturnType<typeof bounded>): object;
}

function unary(path: string, request: Codec, response: Codec): MethodDefinition<unknown, unknown> {
  const write = (codec: Codec) => (message: unknown) => asBuffer(codec.encode(message as never).finish());
  return {
    path,
    requestStream: false,
    responseStream: false,
    requestSerialize: write(request),
    requestDeserialize: (bytes) => request.decode(bounded(bytes)),
    responseSerialize: write(response),
    responseDeserialize: (bytes) => response.decode(bytes),
  };
}

const HEALTH = "grpc.health.v1.Health";
/** Both have the same messages. */
const REFLECTION = ["v1", "v1alpha"].map((version) => `grpc.reflection.${version}.ServerReflection`);

export const STANDARD_SERVICE_NAMES: readonly string[] = [HEALTH, ...REFLECTION];

export const standardServices: { health: ServiceDefinition; reflection: ServiceDefinition[] } = {
  health: {
    Check: unary(`/${HEALTH}/Check`, health.HealthCheckRequest, health.HealthCheckResponse),
    List: unary(`/${HEALTH}/List`, health.HealthListRequest, health.HealthListResponse),
    Watch: {
      ...unary(`/${HEALTH}/Watch`, health.HealthCheckRequest, health.HealthCheckResponse),
      responseStream: true,
    },
  },
  reflection: REFLECTION.map((name) => ({
    ServerReflectionInfo: {
      ...unary(
        `/${name}/ServerReflectionInfo`,
        reflection.ServerReflectionRequest,
        reflection.ServerReflectionResponse,
      ),
      requestStream: true,
      responseStream: true,
    },
  })),
};
