{{- if and (not .Chart.IsRoot) (not .Values.fullnameOverride) }}
{{- $claim := lookup "v1" "PersistentVolumeClaim" .Release.Namespace (printf "data-%s-0" .Release.Name) }}
{{- if eq (dig "metadata" "labels" "app.kubernetes.io/name" "" $claim) "holdfast" }}
{{- fail (printf "this release has volumes under the name %s, and would begin a new cluster. Next: set %s.fullnameOverride=%s" .Release.Name .Chart.Name .Release.Name) }}
{{- end }}
{{- end -}}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ include "holdfast.name" $ }}
  namespace: {{ $.Release.Namespace | quote }}
  labels:
    {{- include "holdfast.labels" $ | nindent 4 }}
spec:
  replicas: {{ .Values.replicas }}
  serviceName: {{ include "holdfast.name" $ }}
  # The bootstrap needs all pods at once, and a pod that is down must not keep the next ones from starting.
  podManagementPolicy: Parallel
  minReadySeconds: 5
  selector:
    matchLabels:
      {{- include "holdfast.selector" . | nindent 6 }}
  template:
    metadata:
      labels:
        {{- merge (include "holdfast.selector" . | fromYaml) (.Values.podLabels | default dict) | toYaml | nindent 8 }}
      annotations:
        kubectl.kubernetes.io/default-container: node
        checksum/config: {{ include "holdfast.config" . | sha256sum }}
        {{- with .Values.podAnnotations }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
    spec:
      {{- include "holdfast.pod" . | nindent 6 }}
      # A rolling update deletes the last pod even while another is down. Its node then keeps serving until the rest has a quorum.
      terminationGracePeriodSeconds: {{ add .Values.quorumWaitSeconds 30 }}
      affinity: {{ .Values.affinity | default dict | toJson }}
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
        {{- if .Values.restore }}
        - name: restore
          {{- include "holdfast.container" . | nindent 10 }}
          command: {{ list "sh" "-c" (.Files.Get "scripts/restore.sh") | toJson }}
          env:
            - { name: HOLDFAST_NODE_NAME, valueFrom: { fieldRef: { fieldPath: metadata.name } } }
          resources: {{ toJson .Values.resources }}
          volumeMounts:
            - { name: data, mountPath: /var/lib/holdfast }
            - { name: config, mountPath: /etc/holdfast, readOnly: true }
            {{- include "holdfast.tlsMount" . | nindent 12 }}
        {{- end }}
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
            - { name: HOLDFAST_NODE_OPTIONS_STOPQUORUMWAITMS, value: "{{ mul .Values.quorumWaitSeconds 1000 }}" }
            {{- include "holdfast.operatorEnv" . | nindent 12 }}
          ports:
            - { name: grpc, containerPort: 7401 }
            - { name: http, containerPort: 7501 }
          startupProbe:
            httpGet: { path: /livez, port: http }
            periodSeconds: 2
            timeoutSeconds: 5
            failureThreshold: 150
            terminationGracePeriodSeconds: 30
          livenessProbe:
            httpGet: { path: /livez, port: http }
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
            terminationGracePeriodSeconds: 30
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
        {{- if .Values.snapshots.kept }}
        - name: snapshots
          {{- include "holdfast.container" . | nindent 10 }}
          command: {{ list "sh" "-c" (.Files.Get "scripts/snapshots.sh") "snapshots" (int .Values.snapshots.kept | toString) | toJson }}
          env:
            {{- include "holdfast.operatorEnv" . | nindent 12 }}
          resources: {{ toJson .Values.snapshots.resources }}
          volumeMounts:
            - { name: data, mountPath: /var/lib/holdfast }
            {{- include "holdfast.tlsMount" . | nindent 12 }}
        {{- end }}
      volumes:
        - { name: config, configMap: { name: {{ include "holdfast.name" $ }} } }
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
