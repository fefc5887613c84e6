import { readdirSync } from "node:fs";
import { fileURLToPath } from "node:url";
import { loadSync, type MessageTypeDefinition, type MethodDefinition } from "@grpc/proto-loader";

const directory = fileURLToPath(new URL("../../../proto/", import.meta.url));
const files = readdirSync(`${directory}holdfast/v1`).map((name) => `holdfast/v1/${name}`);
const contracts = loadSync(files, { includeDirs: [directory] });

/** Every RPC of the .proto files. */
export const PROTO_RPCS = Object.values(contracts).flatMap((each) =>
  "format" in each ? [] : (Object.values(each) as MethodDefinition<object, object>[]),
);

interface Descriptor {
  readonly field: readonly { readonly name: string }[];
}

/** The fields of a message, as the generated code calls them. */
export function fieldsOf(message: string): string[] {
  const { type } = contracts[`holdfast.v1.${message}`] as MessageTypeDefinition<object, object>;
  return (type as Descriptor).field.map(({ name }) => name.replace("securityDescriptor", "descriptor"));
}
