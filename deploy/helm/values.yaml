# docs/operating/coordinators.md is the guide, and docs/reference/deploying/helm-chart.md explains each value.

# Required: an image of deploy/Dockerfile, with its tag. None is published.
image: ""
imagePullPolicy: IfNotPresent
imagePullSecrets: []

# 3, 5 or 7. Change it with helm, which also removes the members that go.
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

# No CPU limit: a throttled node loses its lease.
resources:
  requests: { cpu: 250m, memory: 256Mi }
watchdog:
  resources:
    requests: { cpu: 10m, memory: 64Mi }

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
podSecurityContext:
  runAsNonRoot: true
  runAsUser: 10077
  runAsGroup: 10077
  fsGroup: 10077
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile: { type: RuntimeDefault }
