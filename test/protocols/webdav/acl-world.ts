import assert from "node:assert/strict";
import { lstatSync, mkdirSync, readdirSync, readFileSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { INHERITABLE } from "../../../src/acl/inheritance.js";
import { encodeNtacl } from "../../../src/acl/ntacl.js";
import { localSid } from "../../../src/auth/identity.js";
import { extendedAttributes, NTACL } from "../../../src/vfs/extended-attributes.js";
import { v1 } from "../../../src/wire/index.js";
import { type Response, ask } from "./ask.js";
import { type DavNode, type DavOptions, DavWorld } from "./dav-world.js";

export const patchOf = (text: string) =>
  `<propertyupdate xmlns="DAV:"><set><prop><note xmlns="urn:x">${text}</note></prop></set></propertyupdate>`;

/** One node with the shares demo, other and archive. Paths begin with the share, as in URLs. */
export class AclWorld {
  private clients = 0;

  private constructor(readonly world: DavWorld) {}

  static async start(options: DavOptions = {}): Promise<AclWorld> {
    const usual: DavOptions = {
      aclMode: "on",
      otherShares: ["other", "archive"],
      features: { followSymlinks: true },
    };
    return new AclWorld(await DavWorld.startWith({ ...usual, ...options }, "n1"));
  }

  get node(): DavNode {
    return this.world.nodes[0] as DavNode;
  }

  at(path: string): string {
    return join(this.world.folder, path.replace(/^\/demo/, "/share"));
  }

  /** As a local program would. Each file holds its path. */
  write(...paths: string[]): void {
    for (const path of paths) {
      mkdirSync(dirname(this.at(path)), { recursive: true });
      writeFileSync(this.at(path), path);
    }
  }

  /** Gives these users these rights, and all others none. */
  async allow(path: string, rights: Readonly<Record<string, number>>): Promise<void> {
    const sidOf = (name: string) => localSid("", `user:${name}`);
    const dacl = Object.entries(rights).map(([name, mask]) => ({
      allow: true,
      flags: INHERITABLE,
      mask,
      sid: sidOf(name),
    }));
    const value = encodeNtacl({ control: 0, owner: sidOf("anna"), group: null, dacl });
    await ((await extendedAttributes()) ?? assert.fail("koffi is missing")).set(
      this.at(path),
      NTACL,
      Buffer.from(value),
    );
  }

  ask(
    user: string,
    method: string,
    path: string,
    headers: Record<string, string> = {},
    body?: string,
  ): Promise<Response> {
    return ask(method, this.node.url + path, { user, headers, ...(body === undefined ? {} : { body }) });
  }

  /** A session of a user over another protocol. */
  async session(user: string): Promise<(request: v1.IFileRequest) => Promise<v1.IFileResponse>> {
    const channel = this.node.node.connect({ principal: `user:${user}`, address: "" }, () => {});
    const clientGuid = new Uint8Array(16).fill(++this.clients);
    await channel.call({ id: 0, attach: { open: { clientGuid, protocolVersion: 1 } } });
    let id = 0;
    return async (request) => {
      const response = await channel.call({ ...request, id: ++id });
      assert.equal(response.error?.message, undefined);
      return response;
    };
  }

  /** anna has a file open over another protocol. */
  async hold(url: string, shareMode: v1.IShareMode): Promise<void> {
    const [, share = "", ...names] = url.split("/");
    const open = {
      share,
      path: names.join("/"),
      desiredAccess: 1,
      shareMode,
      disposition: v1.Disposition.OPEN,
    };
    await (await this.session("anna"))({ open });
  }

  /** Every file with its inode and content, every property, and every handle. */
  snapshot(): unknown {
    const files: Record<string, unknown> = {};
    const visit = (path: string): void => {
      const stats = lstatSync(path);
      if (!stats.isDirectory()) files[path] = [stats.ino, stats.isFile() && readFileSync(path, "utf8")];
      else {
        if (!path.includes(".holdfast-dav")) files[path] = stats.ino;
        for (const name of readdirSync(path))
          if (name !== ".holdfast" || path.includes(".holdfast-dav")) visit(join(path, name));
      }
    };
    visit(this.world.folder);
    const open = [...this.world.coordinator.state.handles()].filter(
      ({ state }) => state === v1.HandleState.HANDLE_OPEN,
    );
    return { files, handles: open.map(({ path, principal }) => `${principal} ${path}`).sort() };
  }

  /** Sends a request that has to be rejected with this status, and to change nothing. */
  async rejected(status: number, ...request: Parameters<AclWorld["ask"]>): Promise<Response> {
    const before = this.snapshot();
    const response = await this.ask(...request);
    assert.equal(
      response.status,
      status,
      `${JSON.stringify(request.slice(0, 4))}: ${response.status} ${response.body}`,
    );
    assert.deepEqual(this.snapshot(), before);
    return response;
  }
}
