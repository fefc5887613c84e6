{{/*
A Job that runs a script as an operator. Takes root, purpose, script, args and annotations.
`kubectl apply` treats a hook as any object, and cannot change a Job. So the name has a hash of the pod.
*/}}
{{- define "holdfast.job" -}}
{{- $pod := include "holdfast.jobPod" . -}}
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ include "holdfast.name" .root | trunc 45 | trimSuffix "-" }}-{{ .purpose }}-{{ sha256sum $pod | trunc 8 }}
  namespace: {{ .root.Release.Namespace | quote }}
  labels:
    {{- include "holdfast.labels" .root | nindent 4 }}
  annotations:
    {{- toYaml .annotations | nindent 4 }}
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
    helm.sh/hook-output-log-policy: hook-failed
spec:
  backoffLimit: 2
  activeDeadlineSeconds: 240
  ttlSecondsAfterFinished: 300
  template:
    {{- $pod | nindent 4 }}
{{- end }}

{{- define "holdfast.jobPod" -}}
{{- $ := .root -}}
metadata:
  labels:
    {{- merge (dict "app.kubernetes.io/component" .purpose) (include "holdfast.selector" $ | fromYaml) ($.Values.podLabels | default dict) | toYaml | nindent 4 }}
  annotations:
    {{- /* Before an upgrade, the ConfigMap still has the former configuration. */}}
    {{- merge (dict "holdfast/config" (include "holdfast.config" $)) ($.Values.podAnnotations | default dict) | toYaml | nindent 4 }}
spec:
  {{- include "holdfast.pod" $ | nindent 2 }}
  restartPolicy: Never
  containers:
    - name: holdfast
      {{- include "holdfast.container" $ | nindent 6 }}
      command: {{ list "sh" "-c" .script .purpose | toJson }}
      args: {{ toJson .args }}
      env:
        - { name: HOLDFAST_NODE_NAME, value: {{ include "holdfast.name" $ }}-0 }
        {{- include "holdfast.operatorEnv" $ | nindent 8 }}
      resources: {{ toJson $.Values.jobs.resources }}
      volumeMounts:
        - { name: config, mountPath: /etc/holdfast, readOnly: true }
        {{- include "holdfast.tlsMount" $ | nindent 8 }}
  volumes:
    - name: config
      downwardAPI:
        items: [{ path: node.yaml, fieldRef: { fieldPath: "metadata.annotations['holdfast/config']" } }]
    {{- include "holdfast.tlsVolume" $ | nindent 4 }}
{{- end }}
