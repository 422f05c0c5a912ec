{{- $founders := int .Values.founders }}

{{- if lt $founders 3 }}
{{- fail "founders must be at least 3, because fewer cannot go on without one of them" }}
{{- end }}

{{- if and .Release.IsInstall (lt (int .Values.replicas) $founders) }}
{{- fail "replicas must be at least founders, because the founders wait for each other" }}
{{- end }}

{{- with lookup "v1" "ConfigMap" .Release.Namespace .Release.Name | dig "metadata" "annotations" "slipring/founders" "" }}
{{- if ne (int .) $founders }}
{{- fail (printf "founders must stay %s, because the cluster exists. Change replicas instead" .) }}
{{- end }}
{{- end }}
