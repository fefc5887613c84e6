apiVersion: v1
kind: Service
metadata:
  name: {{ include "holdfast.name" $ }}
  namespace: {{ $.Release.Namespace | quote }}
  labels:
    {{- include "holdfast.labels" $ | nindent 4 }}
spec:
  selector:
    {{- include "holdfast.selector" . | nindent 4 }}
  ports:
    - { name: grpc, port: 7401, appProtocol: tcp }
{{- range until (int .Values.replicas) }}
---
# A member keeps this address when its pod is replaced. The name of a pod would stay in DNS caches with the former one.
apiVersion: v1
kind: Service
metadata:
  name: {{ include "holdfast.name" $ }}-{{ . }}
  namespace: {{ $.Release.Namespace | quote }}
  labels:
    {{- include "holdfast.labels" $ | nindent 4 }}
spec:
  # No pod is ready before the members have met.
  publishNotReadyAddresses: true
  selector:
    statefulset.kubernetes.io/pod-name: {{ include "holdfast.name" $ }}-{{ . }}
  ports:
    - { name: grpc, port: 7401, appProtocol: tcp }
    - { name: http, port: 7501 }
{{- end }}
