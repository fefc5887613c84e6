{{- $config := include "holdfast.config" . | fromYaml }}
{{- $joiners := list }}
{{- range untilStep 3 (int .Values.replicas) 1 }}
{{- $joiners = append $joiners (include "holdfast.member" (list $ .) | fromYaml) }}
{{- end }}
{{- $_ := set $config.cluster "joiners" $joiners -}}
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ include "holdfast.name" $ }}
  namespace: {{ $.Release.Namespace | quote }}
  labels:
    {{- include "holdfast.labels" $ | nindent 4 }}
data:
  node.yaml: |
    {{- toYaml $config | nindent 4 }}
