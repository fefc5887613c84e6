import assert from "node:assert/strict";
import { on } from "node:events";
import { createRequire } from "node:module";
import { dirname, join } from "node:path";
import { Client, credentials, type ServiceError, status } from "@grpc/grpc-js";
import { loadSync, type ServiceDefinition } from "@grpc/proto-loader";
import { service as healthContract } from "grpc-health-check";
import type { Type } from "protobufjs";
import { checkConfig } from "../../src/node/config.js";
import { GrpcServer } from "../../src/rpc/server/server.js";
import { services } from "../../src/wire/services.js";

const require = createRequire(import.meta.url);
const descriptor = require("protobufjs/ext/descriptor/index.js") as { FileDescriptorProto: Type };
const reflectionPackage = dirname(require.resolve("@grpc/reflection/package.json"));
const reflectionContract = loadSync(
  join(reflectionPackage, "build/proto/grpc/reflection/v1/reflection.proto"),
)["grpc.reflection.v1.ServerReflection"] as ServiceDefinition;

interface Reflected {
  readonly listServicesResponse?: { service: { name: string }[] };
  readonly fileDescriptorResponse?: { fileDescriptorProto: Buffer[] };
  readonly errorResponse?: { errorCode: number };
}

interface Message {
  readonly name: string;
  readonly field: { name: string; typeName: string }[];
  readonly nestedType: Message[];
  readonly options: { mapEntry: boolean } | null;
}

describe("gRPC's health and reflection, to clients that have gRPC's own contracts", () => {
  let server: GrpcServer;
  let client: Client;

  beforeEach(async () => {
    const member = { name: "n1", raftId: 1, grpc: "127.0.0.1:0", http: "127.0.0.1:0" };
    const options = { connectionSilenceMsMax: 60_000 };
    server = new GrpcServer(
      checkConfig({ name: "n1", cluster: { id: "c", members: [member] }, data: "d", options }, "/"),
    );
    for (const [name, definition] of Object.entries(services)) server.add({ name, definition, handlers: {} });
    client = new Client(`127.0.0.1:${await server.listen()}`, credentials.createInsecure());
  });
  afterEach(() => {
    client.close();
    return server.close(0);
  });

  function health(method: string, request: object): Promise<unknown> {
    const { path, requestSerialize, responseDeserialize } = healthContract[method]!;
    return new Promise((resolve) =>
      client.makeUnaryRequest(
        path,
        requestSerialize,
        responseDeserialize,
        request,
        (error: ServiceError | null, response) => resolve(error?.code ?? response),
      ),
    );
  }

  async function reflect(...requests: object[]): Promise<Reflected[]> {
    const { path, requestSerialize, responseDeserialize } = reflectionContract["ServerReflectionInfo"]!;
    const stream = client.makeBidiStreamRequest(path, requestSerialize, responseDeserialize);
    for (const request of requests) stream.write(request);
    return (await stream.end().toArray()) as Reflected[];
  }

  const filesOf = (response?: Reflected) =>
    (response?.fileDescriptorResponse?.fileDescriptorProto ?? []).map(
      (bytes) =>
        descriptor.FileDescriptorProto.decode(bytes) as unknown as {
          name: string;
          dependency: string[];
          messageType: Message[];
        },
    );

  it("checks, lists and watches the health of the node and its services", async () => {
    const { path, requestSerialize, responseDeserialize } = healthContract["Watch"]!;
    const watch = client.makeServerStreamRequest(path, requestSerialize, responseDeserialize, {
      service: "holdfast.v1.Admin",
    });
    const changes = on(
      watch.on("error", () => {}),
      "data",
    );
    assert.deepEqual((await changes.next()).value, [{ status: "NOT_SERVING" }]);
    server.setServing(true);
    assert.deepEqual((await changes.next()).value, [{ status: "SERVING" }]);
    assert.deepEqual(await health("Check", {}), { status: "SERVING" });
    assert.equal(await health("Check", { service: "other" }), status.NOT_FOUND);
    const { statuses } = (await health("List", {})) as { statuses: Record<string, unknown> };
    assert.deepEqual(
      [statuses[""], statuses["holdfast.v1.Peer"]],
      [{ status: "SERVING" }, { status: "SERVING" }],
    );
    watch.cancel();
  });

  it("describes each service that it lists, with all that its file imports", async () => {
    const [listed] = await reflect({ listServices: "" });
    const names = listed?.listServicesResponse?.service.map(({ name }) => name) ?? [];
    assert.ok(names.includes("grpc.health.v1.Health") && names.includes("holdfast.v1.Admin"), names.join());
    const responses = await reflect(...names.map((name) => ({ fileContainingSymbol: name })));
    assert.equal(responses.length, names.length);
    for (const files of responses.map(filesOf)) {
      assert.notEqual(files.length, 0);
      for (const imported of files.flatMap(({ dependency }) => dependency))
        assert.ok(
          files.some(({ name }) => name === imported),
          imported,
        );
    }
  });

  it("describes a map by an entry type with the name that protoc gives it", async () => {
    const [file] = filesOf((await reflect({ fileContainingSymbol: "holdfast.v1.NodeRecord.labels" }))[0]);
    const record = file?.messageType.find(({ name }) => name === "NodeRecord");
    assert.equal(
      record?.field.find(({ name }) => name === "labels")?.typeName,
      ".holdfast.v1.NodeRecord.LabelsEntry",
    );
    assert.equal(record?.nestedType.find(({ name }) => name === "LabelsEntry")?.options?.mapEntry, true);
  });

  it("rejects unknown names and requests, and goes on", async () => {
    const responses = await reflect(
      { fileContainingSymbol: "holdfast.v1.Other" },
      { fileByFilename: "../x" },
      {},
      { fileByFilename: "holdfast/v1/common.proto" },
    );
    assert.deepEqual(
      responses.map(({ errorResponse }) => errorResponse?.errorCode),
      [status.NOT_FOUND, status.NOT_FOUND, status.UNIMPLEMENTED, undefined],
    );
  });
});
