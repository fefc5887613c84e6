import { decodeDescriptor, encodeDescriptor, Part } from "../../../src/acl/descriptor.js";
import type { Handle, Session } from "../../../src/client/index.js";
import { Violation } from "../../../src/testing/sim/index.js";
import { access } from "../../../src/wire/access.js";
import { WellKnownSid } from "../../../src/wire/sid.js";
import { whenSpace } from "./space.js";
import type { LeanWorld } from "./world.js";

const FILE = "demo:/guarded";

/** A file whose ACL one client changes. Another client must see the last change, and no late copy of an earlier one. */
export class GuardedFile {
  private readerSid = "";
  private changes = 0;

  private constructor(
    private readonly world: LeanWorld,
    private readonly handle: Handle,
    private readonly reader: Session,
  ) {}

  static async open(world: LeanWorld, writer: Session, reader: Session): Promise<GuardedFile> {
    const options = { disposition: "open-if", access: access.writeDac | access.readData } as const;
    return new GuardedFile(world, await writer.open(FILE, options), reader);
  }

  async change(): Promise<void> {
    if (this.changes > 0) await this.check();
    this.readerSid = `S-1-5-21-1-2-3-${++this.changes}`;
    const dacl = [
      { allow: true, flags: 0, mask: access.all, sid: WellKnownSid.EVERYONE },
      { allow: true, flags: 0, mask: access.readData, sid: this.readerSid },
    ];
    const descriptor = encodeDescriptor({ control: 0, owner: null, group: null, dacl });
    await whenSpace(this.world, () => this.handle.setSecurityDescriptor(descriptor, Part.DACL));
    await this.check();
  }

  private async check(): Promise<void> {
    const found = decodeDescriptor(await this.reader.securityDescriptor(FILE)).dacl?.[1]?.sid;
    if (found !== this.readerSid)
      throw new Violation("last ACL", `the ACL names ${found}, and ${this.readerSid} was acknowledged`);
  }
}
