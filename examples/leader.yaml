# Two pods of leader.mjs, of which one leads: sed "s|IMAGE|$IMAGE|" leader.yaml | kubectl apply -f -
# docs/operating/coordinators.md makes the image, the release "holdfast" and the Secret.
apiVersion: apps/v1
kind: Deployment
metadata: { name: leader }
spec:
  replicas: 2
  selector:
    matchLabels: { app: leader }
  template:
    metadata:
      labels: { app: leader }
    spec:
      securityContext: { runAsNonRoot: true, fsGroup: 10077, seccompProfile: { type: RuntimeDefault } }
      containers:
        - name: leader
          image: IMAGE
          # The shell outlives the program by a second, in which the watchdog reports its end.
          command:
            - sh
            - -c
            - node examples/leader.mjs $HOSTNAME & trap "kill $!" TERM; while kill -0 $! 2>/dev/null; do wait $!; code=$?; done; sleep 1; exit $code
          env:
            - { name: HOLDFAST_ENDPOINTS, value: "holdfast:7401" }
            - { name: HOLDFAST_TLS_CA, value: /tls/ca.crt }
            - { name: HOLDFAST_TLS_CERT, value: /tls/tls.crt }
            - { name: HOLDFAST_TLS_KEY, value: /tls/tls.key }
          securityContext: { allowPrivilegeEscalation: false, capabilities: { drop: [ALL] } }
          volumeMounts: [{ name: tls, mountPath: /tls, readOnly: true }]
      volumes: [{ name: tls, secret: { secretName: holdfast-user-app } }]
