# The configuration of all nodes of coordinators.compose.yaml. HOLDFAST_NODE_NAME tells them apart.
cluster:
  id: holdfast
  members:
    - { name: n1, raftId: 1, grpc: "n1:7401", http: "n1:7501" }
    - { name: n2, raftId: 2, grpc: "n2:7401", http: "n2:7501" }
    - { name: n3, raftId: 3, grpc: "n3:7401", http: "n3:7501" }
listen: { grpc: "0.0.0.0:7401", http: "0.0.0.0:7501" }
data: /var/lib/holdfast
tls:
  ca: /certs/ca.crt
  cert: /certs/members.crt
  key: /certs/members.key
  sharedName: members
  operators: [members]
