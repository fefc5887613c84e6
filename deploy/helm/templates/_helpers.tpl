{{/* All names follow from this one, which is the argument of `holdfast certs kubernetes`. */}}
{{- define "holdfast.name" -}}
{{- $name := .Values.fullnameOverride | default (ternary .Release.Name (printf "%s-%s" .Release.Name .Chart.Name) .Chart.IsRoot) }}
{{- if not (regexMatch "^[a-z]([a-z0-9-]{0,50}[a-z0-9])?$" $name) }}
{{- fail (printf "%q cannot be the name of a release. Next: use lower-case letters, digits and dashes, at most 52, and begin with a letter" $name) }}
{{- end }}
{{- $name }}
{{- end }}

{{/* Empty without TLS. Only `false` turns it off, also where the schema is skipped. */}}
{{- define "holdfast.hasTls" -}}
{{- if ne (toJson .Values.tls.enabled) "false" }}true{{ end }}
{{- end }}

{{- define "holdfast.selector" -}}
app.kubernetes.io/name: holdfast
app.kubernetes.io/instance: {{ include "holdfast.name" $ | quote }}
app.kubernetes.io/component: coordinator
{{- end }}

{{- define "holdfast.labels" -}}
app.kubernetes.io/name: holdfast
app.kubernetes.io/instance: {{ include "holdfast.name" $ | quote }}
app.kubernetes.io/version: {{ .Chart.AppVersion | quote }}
app.kubernetes.io/managed-by: {{ .Release.Service }}
helm.sh/chart: {{ regexReplaceAll "[._-]+$" (printf "%s-%s" .Chart.Name .Chart.Version | replace "+" "_" | trunc 63) "" }}
{{- end }}

{{/* What follows the name of a Service. */}}
{{- define "holdfast.domain" -}}
{{ .Release.Namespace }}.svc.{{ .Values.clusterDomain }}
{{- end }}

{{- define "holdfast.secret" -}}
{{ .Values.tls.secretName | default (printf "%s-tls" (include "holdfast.name" $)) }}
{{- end }}

{{/* The configuration without the joiners, so that scaling restarts no pod. The first three pods bootstrap the cluster. */}}
{{- define "holdfast.config" -}}
{{- $members := list }}
{{- range until 3 }}
{{- $members = append $members (set (include "holdfast.member" (list $ .) | fromYaml) "raftId" (add1 .)) }}
{{- end }}
{{- $config := dict "cluster" (dict "id" (include "holdfast.name" $) "members" $members) "data" "/var/lib/holdfast" }}
{{- $_ := set $config "listen" (dict "grpc" "[::]:7401" "http" "[::]:7501") }}
{{- if include "holdfast.hasTls" $ }}
{{- $name := printf "%s-members" (include "holdfast.name" $) }}
{{- $_ := set $config "tls" (dict "ca" "/tls/ca.crt" "cert" "/tls/tls.crt" "key" "/tls/tls.key" "sharedName" $name "operators" (list $name)) }}
{{- else if (.Values.config).tls }}
{{- fail "config.tls is set, but tls.enabled is false. Next: remove one of the two" }}
{{- else }}
{{- $_ := set $config "insecure" true }}
{{- end }}
{{- mergeOverwrite $config (.Values.config | default dict | deepCopy) | toYaml }}
{{- end }}

{{/* Takes the root and a pod's ordinal. */}}
{{- define "holdfast.member" -}}
{{- $name := printf "%s-%d" (include "holdfast.name" (first .)) (last .) -}}
name: {{ $name }}
grpc: {{ $name }}.{{ include "holdfast.domain" (first .) }}:7401
http: {{ $name }}.{{ include "holdfast.domain" (first .) }}:7501
{{- end }}

{{/* What every pod has. */}}
{{- define "holdfast.pod" -}}
{{- $security := .Values.podSecurityContext }}
{{- if or .Values.openShift (.Capabilities.APIVersions.Has "security.openshift.io/v1") }}
{{- range list "runAsUser" "runAsGroup" "fsGroup" }}
{{- /* OpenShift assigns the ids, and rejects the image's. */}}
{{- if eq (get $security . | int) 10077 }}
{{- $security = omit $security . }}
{{- end }}
{{- end }}
{{- end -}}
automountServiceAccountToken: false
enableServiceLinks: false
securityContext: {{ toJson $security }}
imagePullSecrets: {{ .Values.imagePullSecrets | default list | toJson }}
nodeSelector: {{ .Values.nodeSelector | default dict | toJson }}
tolerations: {{ .Values.tolerations | default list | toJson }}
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
{{- if include "holdfast.hasTls" $ }}
- { name: HOLDFAST_TLS_CA, value: /tls/ca.crt }
- { name: HOLDFAST_TLS_CERT, value: /tls/tls.crt }
- { name: HOLDFAST_TLS_KEY, value: /tls/tls.key }
{{- end }}
{{- end }}

{{/* Without subPath, so that a renewed certificate reaches running pods. */}}
{{- define "holdfast.tlsMount" -}}
{{- if include "holdfast.hasTls" $ -}}
- { name: tls, mountPath: /tls, readOnly: true }
{{- end }}
{{- end }}

{{- define "holdfast.tlsVolume" -}}
{{- if include "holdfast.hasTls" $ -}}
- { name: tls, secret: { secretName: {{ include "holdfast.secret" . | quote }}, defaultMode: 288 } } # 0440
{{- end }}
{{- end }}
