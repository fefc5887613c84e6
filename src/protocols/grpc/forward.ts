import { type Client, connectivityState, type Metadata, type ServiceError } from "@grpc/grpc-js";
import type { Ingress } from "../../access/exposure.js";
import { dial } from "../../rpc/dial.js";
import { HostAddress } from "../../runtime/host-address.js";
import { provenName } from "../../wire/caller.js";
import type { ChannelSecurity } from "../../wire/channels.js";
import { ErrorCode, HoldfastError } from "../../wire/errors.js";
import { fromServiceError } from "../../wire/grpc-errors.js";
import { ipOfGrpcPeer } from "../../wire/networks.js";
import { services } from "../../wire/services.js";

/** Marks a call that another node has passed on already: it is answered, never passed on again. */
export const FORWARDED = "holdfast-forwarded-by";

/** The name that the caller of a passed on call has proved to the node that passes it on; absent without TLS. */
export const ON_BEHALF_OF = "holdfast-on-behalf-of-bin";

/** Where the caller of a passed on call is, for the audit log and the `networks` of shares. Believed together with its name. */
export const FORWARDED_FOR = "holdfast-forwarded-for";

/** Passes unary calls on to the node that owns their session. One connection a node, kept. */
export class FileServiceForwarder {
  private readonly owners = new Map<string, Owner>();

  constructor(
    private readonly node: string,
    private readonly security: ChannelSecurity,
  ) {}

  /**
   * The owner's answer; throws its error, typed. The caller's deadline goes along, and the name that it proved here:
   * its certificate does not, the owner sees this node's.
   */
  async forward<Reply>(
    address: string,
    method: string,
    request: object,
    call: { readonly metadata: Metadata; getDeadline(): Date | number; getPeer(): string },
  ): Promise<Reply> {
    const definition = services.FileService[method];
    if (definition === undefined)
      throw new HoldfastError(ErrorCode.INTERNAL, `FileService has no method ${method}`);
    const passed = call.metadata.clone();
    passed.set(FORWARDED, this.node);
    passed.set(FORWARDED_FOR, call.getPeer());
    // Whatever the caller itself has put there proves nothing.
    passed.remove(ON_BEHALF_OF);
    const proven = provenName(call);
    if (proven !== null) passed.set(ON_BEHALF_OF, Buffer.from(proven));
    const client = await this.owner(address).connected();
    return new Promise((resolve, reject) => {
      client.makeUnaryRequest(
        definition.path,
        definition.requestSerialize,
        definition.responseDeserialize,
        request,
        passed,
        { deadline: call.getDeadline() },
        (error: ServiceError | null, reply: unknown) => {
          if (error === null) resolve(reply as Reply);
          else reject(fromServiceError(error));
        },
      );
    });
  }

  close(): void {
    for (const owner of this.owners.values()) owner.close();
    this.owners.clear();
  }

  private owner(address: string): Owner {
    let owner = this.owners.get(address);
    if (owner === undefined) {
      owner = new Owner(address, this.security);
      this.owners.set(address, owner);
    }
    return owner;
  }
}

/** The connection to one node. A broken one is replaced by the next call, which finds a node that is back or has moved. */
class Owner {
  private readonly host: HostAddress;
  private client: Client | null = null;
  private dialling: Promise<Client> | null = null;

  constructor(
    address: string,
    private readonly security: ChannelSecurity,
  ) {
    this.host = new HostAddress(address);
  }

  connected(): Promise<Client> {
    const { client } = this;
    if (client?.getChannel().getConnectivityState(false) === connectivityState.READY)
      return Promise.resolve(client);
    this.dialling ??= this.dial().finally(() => {
      this.dialling = null;
    });
    return this.dialling;
  }

  close(): void {
    this.client?.close();
  }

  private async dial(): Promise<Client> {
    this.client?.close();
    this.client = await dial(this.host, this.security);
    return this.client;
  }
}

/**
 * Whose call it is: the name in the caller's certificate, or, where a member of the cluster passes a call on, the name
 * that was proved to that member. Null without TLS. Others may say what they like: `isMember` decides who is believed,
 * and a file server that is not ours must not be, for it could act for every client.
 */
export function principalOf(
  call: { readonly metadata: Metadata },
  isMember: (name: string) => boolean,
): string | null {
  const proven = provenName(call);
  if (proven === null) return null;
  const [behind] = call.metadata.get(ON_BEHALF_OF);
  return behind !== undefined && isMember(proven) ? behind.toString() : proven;
}

/** How a call has come from its client. Members are believed, and without TLS every caller counts as one. */
export function ingressOf(
  call: { readonly metadata: Metadata; getPeer(): string },
  isMember: (name: string) => boolean,
): Ingress {
  const proven = provenName(call);
  const { metadata } = call;
  const isForAnother = metadata.get(FORWARDED).length + metadata.get(ON_BEHALF_OF).length > 0;
  // A member of an older release may not say for whom: that client must not pass for the member.
  const [peer = ""] =
    isForAnother && (proven === null || isMember(proven)) ? metadata.get(FORWARDED_FOR) : [call.getPeer()];
  return { address: ipOfGrpcPeer(String(peer)), encrypted: proven !== null };
}
