{{- if lt (int .Values.replicas) 7 }}
{{- $args := list "members" "remove" "--ignore-missing" "--timeout=30s" }}
{{- range untilStep 6 (sub .Values.replicas 1 | int) -1 }}
{{- $args = append $args (printf "%s-%d" $.Release.Name .) }}
{{- end -}}
# Removes the members beyond `replicas` while their pods still run. If the rest would have no quorum, it fails and no pod stops.
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ .Release.Name }}-shrink
  namespace: {{ $.Release.Namespace | quote }}
  labels:
    {{- include "holdfast.labels" $ | nindent 4 }}
  annotations:
    helm.sh/hook: pre-upgrade,pre-rollback
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
spec:
  backoffLimit: 2
  activeDeadlineSeconds: 240
  template:
    spec:
      {{- include "holdfast.commandPod" (list $ $args) | nindent 6 }}
{{- end }}
