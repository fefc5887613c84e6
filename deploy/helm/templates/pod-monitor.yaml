{{- if .Values.podMonitor.enabled -}}
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  name: {{ include "holdfast.name" $ }}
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
      # The alerts of deploy/monitoring select this job by its beginning, and tell releases apart by the rest.
      relabelings:
        - { action: replace, targetLabel: job, replacement: holdfast/{{ .Release.Namespace }}/{{ include "holdfast.name" $ }} }
{{- end }}
