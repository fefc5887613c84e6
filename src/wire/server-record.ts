/** What the record of a foreign file server says of whom it belongs to. */
import type { v1 } from "./index.js";

/** The label that says which file servers are of one kind. The state under a key means something only to its like. */
export function groupOf({ labels }: v1.INodeRecord): string {
  return labels?.["group"] ?? "";
}

/** A server whose record names no certificate has registered under its certificate's name, or without TLS. */
export function certificateOf({ certificate, name }: v1.INodeRecord): string {
  return certificate || (name ?? "");
}

export const KEYS_SERVICE_LABEL = { service: "Keys" } as const;

/** Such a server takes no forwarded requests and no calls of objects, and fires no alarms. */
export function usesKeysService({ labels }: v1.INodeRecord): boolean {
  return labels?.["service"] === KEYS_SERVICE_LABEL.service;
}
