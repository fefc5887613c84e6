# docs/operating/coordinators.md is the guide, and docs/reference/deploying/helm-chart.md explains each value.

# Required: an image of deploy/Dockerfile, with its tag. None is published.
image: ""
imagePullPolicy: IfNotPresent
imagePullSecrets: []

# The name of the objects. Empty: the release's, or RELEASE-holdfast as a dependency of another chart.
fullnameOverride: ""

# 3, 5 or 7. Change it here, so that a Job also removes the members that go.
replicas: 3
clusterDomain: cluster.local

tls:
  enabled: true
  # The Secret with tls.crt, tls.key and ca.crt. Empty: RELEASE-tls.
  secretName: ""
  # With an issuer, such as { name: holdfast-ca }, cert-manager makes that Secret.
  issuerRef: {}

storage:
  size: 2Gi
  # Empty: the default class.
  className: ""

# Merged over each node's configuration, such as { tls: { operators: [anna] } }.
config: {}

# How long a pod that is deleted keeps serving while the others would have no quorum without it: a week.
quorumWaitSeconds: 604800
# The first pod of a new release waits for a snapshot to restore.
restore: false

# No CPU limit: a throttled node loses its lease.
resources:
  requests: { cpu: 250m, memory: 256Mi }
watchdog:
  resources:
    requests: { cpu: 10m, memory: 64Mi }
    limits: { memory: 256Mi }
snapshots:
  # Each pod saves one every hour. 0: none.
  kept: 24
  resources:
    requests: { cpu: 10m, memory: 32Mi }
    limits: { memory: 512Mi }
jobs:
  # A Job checks the configuration, and removes the members beyond `replicas`.
  beforeUpgrade: true
  resources:
    requests: { cpu: 50m, memory: 128Mi }
    limits: { memory: 256Mi }

podMonitor:
  enabled: false
  labels: {}

# The pods are spread evenly over the values of each of these node labels.
spreadOver: [kubernetes.io/hostname]
nodeSelector: {}
tolerations: []
affinity: {}
priorityClassName: ""
podLabels: {}
podAnnotations: {}
# Leaves the ids below to OpenShift. Helm notices OpenShift by itself, unless it runs without a cluster.
openShift: false
podSecurityContext:
  runAsNonRoot: true
  runAsUser: 10077
  runAsGroup: 10077
  fsGroup: 10077
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile: { type: RuntimeDefault }
