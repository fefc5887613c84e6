# Host n3 of three. The three files differ in `name` alone; copy one to each host as /etc/holdfast/node.yaml.
# Every field, its limits and its default: docs/reference/configuration.md. To validate it: holdfast node --config FILE --check
name: n3

cluster:
  # Written into every data directory: a directory of another cluster is rejected.
  id: holdfast-demo
  # The initial members, which bootstrap the cluster. A raftId is never reused.
  members:
    - { name: n1, raftId: 1, grpc: "10.77.0.1:7401", http: "10.77.0.1:7501" }
    - { name: n2, raftId: 2, grpc: "10.77.0.2:7401", http: "10.77.0.2:7501" }
    - { name: n3, raftId: 3, grpc: "10.77.0.3:7401", http: "10.77.0.3:7501" }

# Both roles: votes, and serves files.
roles: [coordinator, file-node]

# This host's own disk. Never on the shared file system.
data: /var/lib/holdfast

# The same directory on every host, on storage that all of them mount. Supported storage and mount options:
# docs/operating/storage.md.
shares:
  - { name: demo, path: /srv/holdfast/demo }

# `holdfast certs` makes these files: docs/reference/installation.md. Only on a network that you trust, `insecure: true` may replace the section.
tls:
  ca: /etc/holdfast/tls/ca.crt
  cert: /etc/holdfast/tls/node.crt
  key: /etc/holdfast/tls/node.key
  # Common names of the certificates that may administer the cluster.
  operators: [admin]
