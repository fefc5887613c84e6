apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ .Release.Name }}
  namespace: {{ $.Release.Namespace | quote }}
  labels:
    {{- include "holdfast.labels" $ | nindent 4 }}
spec:
  replicas: {{ .Values.replicas }}
  serviceName: {{ .Release.Name }}
  # The bootstrap needs all pods at once.
  podManagementPolicy: Parallel
  minReadySeconds: 5
  selector:
    matchLabels:
      {{- include "holdfast.selector" . | nindent 6 }}
  template:
    metadata:
      labels:
        {{- merge (include "holdfast.selector" . | fromYaml) .Values.podLabels | toYaml | nindent 8 }}
      annotations:
        kubectl.kubernetes.io/default-container: node
        checksum/config: {{ include "holdfast.config" . | sha256sum }}
        {{- with .Values.podAnnotations }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
    spec:
      {{- include "holdfast.pod" . | nindent 6 }}
      affinity: {{ toJson .Values.affinity }}
      {{- with .Values.priorityClassName }}
      priorityClassName: {{ . | quote }}
      {{- end }}
      topologySpreadConstraints:
        {{- range .Values.spreadOver }}
        - topologyKey: {{ . | quote }}
          maxSkew: 1
          whenUnsatisfiable: DoNotSchedule
          nodeTaintsPolicy: Honor
          labelSelector:
            matchLabels:
              {{- include "holdfast.selector" $ | nindent 14 }}
        {{- end }}
      initContainers:
        # A sidecar starts before the node and stops after it, so it can report the node's end.
        - name: watchdog
          restartPolicy: Always
          {{- include "holdfast.container" . | nindent 10 }}
          command: [node, --max-semi-space-size=1, bin/holdfast-companion.js, /var/lib/holdfast]
          resources: {{ toJson .Values.watchdog.resources }}
          volumeMounts:
            - { name: data, mountPath: /var/lib/holdfast }
            {{- include "holdfast.tlsMount" . | nindent 12 }}
      containers:
        - name: node
          {{- include "holdfast.container" . | nindent 10 }}
          args: [node, --config, /etc/holdfast/node.yaml]
          env:
            - { name: HOLDFAST_NODE_NAME, valueFrom: { fieldRef: { fieldPath: metadata.name } } }
            {{- include "holdfast.operatorEnv" . | nindent 12 }}
          ports:
            - { name: grpc, containerPort: 7401 }
            - { name: http, containerPort: 7501 }
          startupProbe:
            httpGet: { path: /livez, port: http }
            periodSeconds: 2
            timeoutSeconds: 5
            failureThreshold: 150
          livenessProbe:
            httpGet: { path: /livez, port: http }
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          readinessProbe:
            httpGet: { path: /readyz, port: http }
            periodSeconds: 2
            timeoutSeconds: 3
            failureThreshold: 3
          resources: {{ toJson .Values.resources }}
          volumeMounts:
            - { name: data, mountPath: /var/lib/holdfast }
            - { name: config, mountPath: /etc/holdfast, readOnly: true }
            {{- include "holdfast.tlsMount" . | nindent 12 }}
      volumes:
        - { name: config, configMap: { name: {{ .Release.Name }} } }
        {{- include "holdfast.tlsVolume" . | nindent 8 }}
  # Volumes outlive their pods. Otherwise scaling to zero would delete the cluster's state.
  volumeClaimTemplates:
    - metadata: { name: data }
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .Values.storage.className }}
        storageClassName: {{ . | quote }}
        {{- end }}
        resources:
          requests: { storage: {{ .Values.storage.size | quote }} }
