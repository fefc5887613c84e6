# A trial on one machine: three nodes with TLS, SMB and watchdogs. One volume stands for the shared storage, and all
# containers see all keys. From this directory:
#   make -C .. deb
#   docker compose up --build --detach
#   docker compose run --rm holdfast status
#   docker compose run --rm holdfast users passwd anna
#   smbclient //10.77.0.1/demo -U anna
# CI runs these services with podman. Docker and Compose themselves are untested.
x-volumes: [&demo "demo:/srv/holdfast/demo", &certs "certs:/certs:ro"]

x-settings: &settings
  HOLDFAST_NODE_TLS_CA: /certs/ca.crt
  HOLDFAST_NODE_SMB_LISTEN: 0.0.0.0:445
  HOLDFAST_NODE_AUDIT_FILE: /dev/stdout

x-image: &image
  image: holdfast
  read_only: true
  cap_drop: [ALL]
  security_opt: [no-new-privileges]

x-tool: &tool
  <<: *image
  pull_policy: never
  networks: [cluster]
  healthcheck: { disable: true }
  depends_on: { certs: { condition: service_completed_successfully } }

x-node: &node
  <<: *image
  pull_policy: never
  depends_on: { certs: { condition: service_completed_successfully } }
  restart: unless-stopped
  stop_grace_period: 30s
  sysctls: { net.ipv4.ip_unprivileged_port_start: 445 }

# In a container of its own, so that it outlives its node.
x-companion: &companion
  <<: *tool
  entrypoint: [node, --max-semi-space-size=1, bin/holdfast-companion.js, /var/lib/holdfast]
  restart: unless-stopped

services:
  certs:
    <<: *image
    build: { context: .., dockerfile: deploy/Dockerfile }
    network_mode: none
    volumes: ["certs:/certs"]
    entrypoint:
      - sh
      - -ec
      - |
        [ -e /certs/ca.key ] || holdfast certs authority --folder /certs
        for i in 1 2 3; do holdfast certs node n$$i 10.77.0.$$i --folder /certs; done
        holdfast certs operator admin --folder /certs
  n1:
    <<: *node
    networks: { cluster: { ipv4_address: 10.77.0.1 } }
    environment:
      <<: *settings
      HOLDFAST_HEALTH: 10.77.0.1:7501
      HOLDFAST_NODE_TLS_CERT: /certs/n1.crt
      HOLDFAST_NODE_TLS_KEY: /certs/n1.key
    volumes: ["./n1.yaml:/etc/holdfast/node.yaml:ro", "n1:/var/lib/holdfast", *demo, *certs]
  n2:
    <<: *node
    networks: { cluster: { ipv4_address: 10.77.0.2 } }
    environment:
      <<: *settings
      HOLDFAST_HEALTH: 10.77.0.2:7501
      HOLDFAST_NODE_TLS_CERT: /certs/n2.crt
      HOLDFAST_NODE_TLS_KEY: /certs/n2.key
    volumes: ["./n2.yaml:/etc/holdfast/node.yaml:ro", "n2:/var/lib/holdfast", *demo, *certs]
  n3:
    <<: *node
    networks: { cluster: { ipv4_address: 10.77.0.3 } }
    environment:
      <<: *settings
      HOLDFAST_HEALTH: 10.77.0.3:7501
      HOLDFAST_NODE_TLS_CERT: /certs/n3.crt
      HOLDFAST_NODE_TLS_KEY: /certs/n3.key
    volumes: ["./n3.yaml:/etc/holdfast/node.yaml:ro", "n3:/var/lib/holdfast", *demo, *certs]
  n1-companion: { <<: *companion, volumes: ["n1:/var/lib/holdfast", *demo, *certs] }
  n2-companion: { <<: *companion, volumes: ["n2:/var/lib/holdfast", *demo, *certs] }
  n3-companion: { <<: *companion, volumes: ["n3:/var/lib/holdfast", *demo, *certs] }
  holdfast:
    <<: *tool
    profiles: [cli]
    environment:
      HOLDFAST_ENDPOINTS: 10.77.0.1:7401,10.77.0.2:7401,10.77.0.3:7401
      HOLDFAST_TLS_CA: /certs/ca.crt
      HOLDFAST_TLS_CERT: /certs/admin.crt
      HOLDFAST_TLS_KEY: /certs/admin.key
    volumes: [*certs]

volumes: { n1: {}, n2: {}, n3: {}, demo: {}, certs: {} }

networks:
  cluster:
    ipam:
      config:
        # The bridge keeps .254, since .1 is a node. Other containers get their addresses from the upper half.
        - { subnet: 10.77.0.0/24, ip_range: 10.77.0.128/25, gateway: 10.77.0.254 }
