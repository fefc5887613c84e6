{{/* Names follow from the release's alone, because `holdfast certs kubernetes` has to know them too. */}}

{{- define "holdfast.selector" -}}
app.kubernetes.io/name: holdfast
app.kubernetes.io/instance: {{ .Release.Name | quote }}
app.kubernetes.io/component: coordinator
{{- end }}

{{- define "holdfast.labels" -}}
app.kubernetes.io/name: holdfast
app.kubernetes.io/instance: {{ .Release.Name | quote }}
app.kubernetes.io/version: {{ .Chart.AppVersion | quote }}
app.kubernetes.io/managed-by: {{ .Release.Service }}
helm.sh/chart: {{ .Chart.Name }}-{{ .Chart.Version }}
{{- end }}

{{/* What follows the name of a Service. */}}
{{- define "holdfast.domain" -}}
{{ .Release.Namespace }}.svc.{{ .Values.clusterDomain }}
{{- end }}

{{- define "holdfast.secret" -}}
{{ .Values.tls.secretName | default (printf "%s-tls" .Release.Name) }}
{{- end }}

{{/* The configuration without the joiners, so that scaling restarts no pod. The first three pods bootstrap the cluster. */}}
{{- define "holdfast.config" -}}
{{- if not (regexMatch "^[a-z]([a-z0-9-]{0,50}[a-z0-9])?$" .Release.Name) }}
{{- fail (printf "%q cannot be the name of a release. Next: use lower-case letters, digits and dashes, at most 52, and begin with a letter" .Release.Name) }}
{{- end }}
{{- $members := list }}
{{- range until 3 }}
{{- $members = append $members (set (include "holdfast.member" (list $ .) | fromYaml) "raftId" (add1 .)) }}
{{- end }}
{{- $config := dict "cluster" (dict "id" .Release.Name "members" $members) "data" "/var/lib/holdfast" }}
{{- $_ := set $config "listen" (dict "grpc" "0.0.0.0:7401" "http" "0.0.0.0:7501") }}
{{- if .Values.tls.enabled }}
{{- $name := printf "%s-members" .Release.Name }}
{{- $_ := set $config "tls" (dict "ca" "/tls/ca.crt" "cert" "/tls/tls.crt" "key" "/tls/tls.key" "sharedName" $name "operators" (list $name)) }}
{{- else }}
{{- $_ := set $config "insecure" true }}
{{- end }}
{{- mergeOverwrite $config (deepCopy .Values.config) | toYaml }}
{{- end }}

{{/* Takes the root and a pod's ordinal. */}}
{{- define "holdfast.member" -}}
{{- $name := printf "%s-%d" (first .).Release.Name (last .) -}}
name: {{ $name }}
grpc: {{ $name }}.{{ include "holdfast.domain" (first .) }}:7401
http: {{ $name }}.{{ include "holdfast.domain" (first .) }}:7501
{{- end }}

{{/* What every pod has. */}}
{{- define "holdfast.pod" -}}
automountServiceAccountToken: false
enableServiceLinks: false
securityContext: {{ toJson .Values.podSecurityContext }}
imagePullSecrets: {{ toJson .Values.imagePullSecrets }}
nodeSelector: {{ toJson .Values.nodeSelector }}
tolerations: {{ toJson .Values.tolerations }}
{{- end }}

{{/* What every container has. */}}
{{- define "holdfast.container" -}}
image: {{ required "image is not set. Next: build deploy/Dockerfile, and add --set image=NAME:TAG" .Values.image | quote }}
imagePullPolicy: {{ .Values.imagePullPolicy }}
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: { drop: [ALL] }
{{- end }}

{{/* The environment in which the command `holdfast` is an operator of this cluster. */}}
{{- define "holdfast.operatorEnv" -}}
{{- $endpoints := list }}
{{- range until 3 }}
{{- $endpoints = append $endpoints (include "holdfast.member" (list $ .) | fromYaml).grpc }}
{{- end -}}
- { name: HOLDFAST_ENDPOINTS, value: {{ join "," $endpoints | quote }} }
{{- if .Values.tls.enabled }}
- { name: HOLDFAST_TLS_CA, value: /tls/ca.crt }
- { name: HOLDFAST_TLS_CERT, value: /tls/tls.crt }
- { name: HOLDFAST_TLS_KEY, value: /tls/tls.key }
{{- end }}
{{- end }}

{{/* Without subPath, so that a renewed certificate reaches running pods. */}}
{{- define "holdfast.tlsMount" -}}
{{- if .Values.tls.enabled -}}
- { name: tls, mountPath: /tls, readOnly: true }
{{- end }}
{{- end }}

{{- define "holdfast.tlsVolume" -}}
{{- if .Values.tls.enabled -}}
- { name: tls, secret: { secretName: {{ include "holdfast.secret" . | quote }}, defaultMode: 288 } } # 0440
{{- end }}
{{- end }}

{{/* The spec of a pod that runs one command. Takes the root and the arguments of `holdfast`. */}}
{{- define "holdfast.commandPod" -}}
{{- $ := first . -}}
{{ include "holdfast.pod" $ }}
restartPolicy: Never
containers:
  - name: holdfast
    {{- include "holdfast.container" $ | nindent 4 }}
    args: {{ last . | toJson }}
    env:
      {{- include "holdfast.operatorEnv" $ | nindent 6 }}
    resources:
      requests: { cpu: 50m, memory: 128Mi }
    volumeMounts:
      {{- include "holdfast.tlsMount" $ | nindent 6 }}
volumes:
  {{- include "holdfast.tlsVolume" $ | nindent 2 }}
{{- end }}
