/** Addresses and ports as in deploy/. Every lab has a network of its own, so all use the same. */
export const NODE_NAMES = ["n1", "n2", "n3"] as const;
export const ADDRESSES = {
  n1: "10.77.0.1",
  n2: "10.77.0.2",
  n3: "10.77.0.3",
  client: "10.77.0.9",
  storage: "10.77.0.20",
} as const;
/** The further hosts of a storage that runs on three. */
export const MORE_STORAGE = { storage2: "10.77.0.21", storage3: "10.77.0.22" } as const;
export const VIRTUAL_IP = "10.77.0.10";
/** For a lab with several. */
export const VIRTUAL_IPS = [10, 11, 12, 13, 14, 15].map((last) => `10.77.0.${last}`);
/** In a lab with two networks, the counterpart of an address in that of the clients. */
export const forClients = (address: string): string => address.replace("10.77.", "10.78.");
export const CLIENT_VIRTUAL_IPS = VIRTUAL_IPS.map(forClients);
/** Resolves to the virtual IP on every host. */
export const CLUSTER_NAME = "holdfast";
export const PORTS = { grpc: 7401, http: 7501, smb: 445, dav: 8080 } as const;
export const NFS_PORT = 2049;

export type HostName = keyof typeof ADDRESSES;
