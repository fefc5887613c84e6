# Two pods of counter.mjs under holdfast run. docs/coding/run.md makes the Secret, and puts an image in place of IMAGE.
apiVersion: apps/v1
kind: Deployment
metadata: { name: rooms }
spec:
  replicas: 2
  selector:
    matchLabels: { app: rooms }
  template:
    metadata:
      labels: { app: rooms }
    spec:
      # The pod's first process then reaps what the app leaves behind.
      shareProcessNamespace: true
      securityContext: { runAsNonRoot: true, fsGroup: 10077, seccompProfile: { type: RuntimeDefault } }
      containers:
        - name: rooms
          image: IMAGE
          command: [holdfast, run, --group=rooms, --name=$(POD), --listen=$(IP):8800, --metrics=$(IP):8801]
          args:
            - --key=path:/rooms/{id}
            - --release=POST /release/{id}
            - --state
            - --idempotent
            - --
            - node
            - examples/run/counter.mjs
          env:
            - { name: POD, valueFrom: { fieldRef: { fieldPath: metadata.name } } }
            - { name: IP, valueFrom: { fieldRef: { fieldPath: status.podIP } } }
            - { name: HOLDFAST_ENDPOINTS, value: "holdfast:7401" }
            - { name: HOLDFAST_TLS_CA, value: /tls/ca.crt }
            - { name: HOLDFAST_TLS_CERT, value: /tls/rooms.crt }
            - { name: HOLDFAST_TLS_KEY, value: /tls/rooms.key }
          # The Service goes on sending requests for a moment after the pod was told to stop.
          lifecycle: { preStop: { exec: { command: [sleep, "3"] } } }
          readinessProbe: { httpGet: { path: /readyz, port: 8801 }, periodSeconds: 1 }
          securityContext: { allowPrivilegeEscalation: false, capabilities: { drop: [ALL] } }
          volumeMounts: [{ name: tls, mountPath: /tls, readOnly: true }]
      volumes: [{ name: tls, secret: { secretName: rooms-tls } }]
---
apiVersion: v1
kind: Service
metadata: { name: rooms }
spec:
  selector: { app: rooms }
  ports: [{ port: 8800 }]
