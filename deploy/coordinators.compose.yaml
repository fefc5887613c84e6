# Three coordinators on one machine, with TLS and watchdogs. docs/operating/coordinators.md has the commands.
# CI runs these services with podman. Docker itself is untested.
name: holdfast-coordinators

x-image: &image
  image: holdfast
  pull_policy: never
  read_only: true
  cap_drop: [ALL]
  security_opt: [no-new-privileges]
  depends_on: { certs: { condition: service_completed_successfully } }

x-volumes: [&config "./coordinator.yaml:/etc/holdfast/node.yaml:ro", &members "members:/certs:ro"]

x-node: &node
  <<: *image
  restart: unless-stopped
  stop_grace_period: 30s

# In a container of its own, so that it outlives its node.
x-watchdog: &watchdog
  <<: *image
  entrypoint: [node, --max-semi-space-size=1, bin/holdfast-companion.js, /var/lib/holdfast]
  healthcheck: { disable: true }
  restart: unless-stopped

x-command: &command
  <<: *image
  profiles: [cli]
  healthcheck: { disable: true }

x-endpoints: &endpoints
  HOLDFAST_ENDPOINTS: n1:7401,n2:7401,n3:7401
  HOLDFAST_TLS_CA: /certs/ca.crt

services:
  # Makes the certificates, and renews them at each start. A new volume gets the owner of the image's directory, hence these paths.
  certs:
    <<: *image
    depends_on: {}
    network_mode: none
    healthcheck: { disable: true }
    volumes: ["ca:/var/lib/holdfast", "members:/certs", "app:/srv/holdfast/demo"]
    entrypoint:
      - sh
      - -ec
      - |
        cd /var/lib/holdfast
        [ -e ca.key ] || holdfast certs authority --folder .
        holdfast certs node members n1 n2 n3 --folder .
        holdfast certs user app --folder .
        cp ca.crt members.crt members.key /certs
        cp ca.crt app.crt app.key /srv/holdfast/demo
  n1: { <<: *node, environment: { HOLDFAST_NODE_NAME: n1 }, volumes: ["n1:/var/lib/holdfast", *config, *members] }
  n2: { <<: *node, environment: { HOLDFAST_NODE_NAME: n2 }, volumes: ["n2:/var/lib/holdfast", *config, *members] }
  n3: { <<: *node, environment: { HOLDFAST_NODE_NAME: n3 }, volumes: ["n3:/var/lib/holdfast", *config, *members] }
  n1-watchdog: { <<: *watchdog, volumes: ["n1:/var/lib/holdfast", *members] }
  n2-watchdog: { <<: *watchdog, volumes: ["n2:/var/lib/holdfast", *members] }
  n3-watchdog: { <<: *watchdog, volumes: ["n3:/var/lib/holdfast", *members] }
  # An operator.
  holdfast:
    <<: *command
    environment: { <<: *endpoints, HOLDFAST_TLS_CERT: /certs/members.crt, HOLDFAST_TLS_KEY: /certs/members.key }
    volumes: [*members]
  # A program. Yours needs this volume, and a user that can read its key: 10077.
  app:
    <<: *command
    environment: { <<: *endpoints, HOLDFAST_TLS_CERT: /certs/app.crt, HOLDFAST_TLS_KEY: /certs/app.key }
    volumes: ["app:/certs:ro"]

volumes: { n1: {}, n2: {}, n3: {}, ca: {}, members: {}, app: {} }
