/** What an operator is told about a move of an NFS client's session. */
export const FOLLOWS_ADDRESS =
  "an NFS client knows one address, and its session follows it to the node that has that address: a drain moves the virtual IP, a transfer does not";
