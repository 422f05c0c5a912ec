apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ .Release.Name }}
  labels: {{- include "slipring.labels" . | nindent 4 }}
  annotations:
    slipring/founders: {{ .Values.founders | quote }}
data:
  node.toml: | {{- include "slipring.config" . | trim | nindent 4 }}
