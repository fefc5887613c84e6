// The descriptors that gRPC reflection serves, as protoc would write them. Those of protobufjs itself merge the files of a
// package and misname the entries of maps, which Go's protobuf rejects.
import { readFileSync } from "node:fs";
import protobuf from "protobufjs";
import descriptor from "protobufjs/ext/descriptor/index.js";

const { FieldDescriptorProto, FileDescriptorProto } = descriptor;
const KEEP_CASE = { keepCase: true };

/** `paths` has the path of each file by the name under which others import it. */
export function describe(paths) {
  const root = new protobuf.Root();
  const texts = Object.entries(paths).map(([name, path]) => [name, readFileSync(path, "utf8")]);
  for (const [, text] of texts) protobuf.parse(text, root, KEEP_CASE);
  root.resolveAll();
  return texts.map(([name, text]) => {
    const alone = protobuf.parse(text, KEEP_CASE);
    const namespace = alone.root.lookup(alone.package);
    const declared = namespace.nestedArray.map(({ fullName }) => root.lookup(fullName));
    const imports = alone.imports ?? [];
    const file = FileDescriptorProto.fromObject({
      name,
      package: alone.package,
      dependency: imports,
      messageType: only(protobuf.Type, declared).map(message),
      enumType: only(protobuf.Enum, declared).map(enumeration),
      service: only(protobuf.Service, declared).map(service),
      options: { goPackage: namespace.options?.go_package },
      syntax: "proto3",
    });
    const base64 = Buffer.from(FileDescriptorProto.encode(file).finish()).toString("base64");
    return { name, imports, symbols: declared.flatMap(symbolsOf), base64 };
  });
}

const only = (kind, objects) => objects.filter((object) => object instanceof kind);
const camelCase = (name) => name.replace(/_+(.?)/g, (_, letter) => letter.toUpperCase());
const entryName = ({ name }) => `${camelCase(`_${name}`)}Entry`;

function symbolsOf(object) {
  const members = [object.nestedArray, object.fieldsArray, object.methodsArray].flatMap((each) => each ?? []);
  return [object.fullName.slice(1), ...members.flatMap(symbolsOf)];
}

function message(type) {
  const maps = type.fieldsArray.filter(({ map }) => map);
  // Each `optional` field has a oneof of its own, and those have to come last.
  const oneofs = type.oneofsArray.toSorted((a, b) => a.isProto3Optional - b.isProto3Optional);
  return {
    name: type.name,
    field: type.fieldsArray.map((each) => ({
      ...field(each.map ? { ...each, repeated: true, resolvedType: entryType(each) } : each),
      oneofIndex: each.partOf ? oneofs.indexOf(each.partOf) : undefined,
      proto3Optional: each.partOf?.isProto3Optional || undefined,
    })),
    nestedType: [...only(protobuf.Type, type.nestedArray).map(message), ...maps.map(mapEntry)],
    enumType: only(protobuf.Enum, type.nestedArray).map(enumeration),
    oneofDecl: oneofs.map(({ name }) => ({ name })),
  };
}

function field({ name, id, repeated, type, resolvedType, options }) {
  const kind = resolvedType ? (resolvedType instanceof protobuf.Enum ? "enum" : "message") : type;
  return {
    name,
    number: id,
    jsonName: options?.json_name ?? camelCase(name),
    label: FieldDescriptorProto.Label[repeated ? "LABEL_REPEATED" : "LABEL_OPTIONAL"],
    type: FieldDescriptorProto.Type[`TYPE_${kind.toUpperCase()}`],
    typeName: resolvedType?.fullName,
  };
}

const entryType = (map) => ({ fullName: `${map.parent.fullName}.${entryName(map)}` });

function mapEntry(map) {
  const key = field({ name: "key", id: 1, type: map.keyType });
  const value = field({ name: "value", id: 2, type: map.type, resolvedType: map.resolvedType });
  return { name: entryName(map), field: [key, value], options: { mapEntry: true } };
}

function enumeration({ name, values }) {
  return { name, value: Object.entries(values).map(([each, number]) => ({ name: each, number })) };
}

function service({ name, methodsArray }) {
  const method = methodsArray.map((each) => ({
    name: each.name,
    inputType: each.resolvedRequestType.fullName,
    outputType: each.resolvedResponseType.fullName,
    clientStreaming: each.requestStream,
    serverStreaming: each.responseStream,
  }));
  return { name, method };
}
