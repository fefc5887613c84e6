{{- if and (include "holdfast.hasTls" $) .Values.tls.issuerRef -}}
apiVersion: cert-manager.io/v1
kind: Certificate
metadata:
  name: {{ include "holdfast.name" $ }}
  namespace: {{ $.Release.Namespace | quote }}
  labels:
    {{- include "holdfast.labels" $ | nindent 4 }}
spec:
  secretName: {{ include "holdfast.secret" . | quote }}
  issuerRef: {{ toJson .Values.tls.issuerRef }}
  commonName: {{ include "holdfast.name" $ }}-members
  usages: [digital signature, server auth, client auth]
  privateKey: { algorithm: ECDSA, size: 256 }
  dnsNames:
    - {{ include "holdfast.name" $ }}
    - {{ include "holdfast.name" $ }}.{{ .Release.Namespace }}
    - {{ include "holdfast.name" $ }}.{{ .Release.Namespace }}.svc
    - {{ include "holdfast.name" $ }}.{{ include "holdfast.domain" . }}
    {{- range until 7 }}
    - {{ include "holdfast.name" $ }}-{{ . }}.{{ include "holdfast.domain" $ }}
    {{- end }}
    - localhost
{{- end }}
