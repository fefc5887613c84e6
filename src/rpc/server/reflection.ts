/** gRPC server reflection, from descriptors that the build has made: no .proto file is parsed in a running node. */
import { type ServerDuplexStream, status, type UntypedServiceImplementation } from "@grpc/grpc-js";
import { type ProtoFile, protoFiles, type reflection } from "../../wire/standard-services.js";

type Request = reflection.ServerReflectionRequest;
type Response = reflection.IServerReflectionResponse;

export function reflectionHandlers(services: () => readonly string[]): UntypedServiceImplementation {
  return {
    ServerReflectionInfo: (stream: ServerDuplexStream<Request, Response>) => {
      stream.on("data", (request: Request) => {
        stream.write({
          validHost: request.host,
          originalRequest: request,
          ...respond(request, services()),
        });
      });
      stream.on("end", () => stream.end());
    },
  };
}

function respond(request: Request, services: readonly string[]): Response {
  switch (request.messageRequest) {
    case "listServices":
      return { listServicesResponse: { service: services.map((name) => ({ name })) } };
    case "fileByFilename":
      return withImports(fileNamed(request.fileByFilename));
    case "fileContainingSymbol":
      return withImports(fileDeclaring(request.fileContainingSymbol));
    case "allExtensionNumbersOfType": {
      const baseTypeName = request.allExtensionNumbersOfType ?? "";
      if (fileDeclaring(baseTypeName) !== undefined) return { allExtensionNumbersResponse: { baseTypeName } };
      return failure(status.NOT_FOUND, "there is no such type");
    }
    case "fileContainingExtension":
      return failure(status.NOT_FOUND, "no type has extensions");
    default:
      return failure(status.UNIMPLEMENTED, "the request is of an unknown kind");
  }
}

const fileNamed = (wanted?: string | null) => protoFiles().find(({ name }) => name === wanted);
const fileDeclaring = (symbol?: string | null) =>
  protoFiles().find(({ symbols }) => symbols.includes(symbol ?? ""));
const failure = (errorCode: status, errorMessage: string): Response => ({
  errorResponse: { errorCode, errorMessage },
});

function withImports(file: ProtoFile | undefined): Response {
  if (file === undefined) return failure(status.NOT_FOUND, "there is no such file or symbol");
  const reached = new Set([file]);
  for (const { imports } of reached)
    for (const imported of protoFiles()) if (imports.includes(imported.name)) reached.add(imported);
  const fileDescriptorProto = [...reached].map(({ base64 }) => Buffer.from(base64, "base64"));
  return { fileDescriptorResponse: { fileDescriptorProto } };
}
