{{- if and .Values.tls.enabled .Values.tls.issuerRef -}}
apiVersion: cert-manager.io/v1
kind: Certificate
metadata:
  name: {{ .Release.Name }}
  namespace: {{ $.Release.Namespace | quote }}
  labels:
    {{- include "holdfast.labels" $ | nindent 4 }}
spec:
  secretName: {{ include "holdfast.secret" . | quote }}
  issuerRef: {{ toJson .Values.tls.issuerRef }}
  commonName: {{ .Release.Name }}-members
  usages: [digital signature, server auth, client auth]
  privateKey: { algorithm: ECDSA, size: 256 }
  dnsNames:
    - {{ .Release.Name }}
    - {{ .Release.Name }}.{{ .Release.Namespace }}
    - {{ .Release.Name }}.{{ .Release.Namespace }}.svc
    - {{ .Release.Name }}.{{ include "holdfast.domain" . }}
    {{- range until 7 }}
    - {{ $.Release.Name }}-{{ . }}.{{ include "holdfast.domain" $ }}
    {{- end }}
    - localhost
{{- end }}
