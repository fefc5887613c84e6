{{- if .Values.podMonitor.enabled -}}
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  name: {{ .Release.Name }}
  namespace: {{ $.Release.Namespace | quote }}
  labels:
    {{- include "holdfast.labels" $ | nindent 4 }}
    {{- with .Values.podMonitor.labels }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
spec:
  selector:
    matchLabels:
      {{- include "holdfast.selector" . | nindent 6 }}
  podMetricsEndpoints:
    - port: http
      path: /metrics
      # The alerts of deploy/monitoring expect this job.
      relabelings:
        - { action: replace, targetLabel: job, replacement: holdfast }
{{- end }}
