{{- $args := list "lock" (printf "--endpoints=%s:7401" .Release.Name) "--wait=30s" "helm-test" "--" "true" -}}
apiVersion: v1
kind: Pod
metadata:
  name: {{ .Release.Name }}-test
  namespace: {{ $.Release.Namespace | quote }}
  labels:
    {{- include "holdfast.labels" $ | nindent 4 }}
  annotations:
    helm.sh/hook: test
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
spec:
  {{- include "holdfast.commandPod" (list $ $args) | nindent 2 }}
