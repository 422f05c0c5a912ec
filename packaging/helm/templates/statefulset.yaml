apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ .Release.Name }}
  labels: {{- include "slipring.labels" . | nindent 4 }}
spec:
  serviceName: {{ .Release.Name }}-peers
  replicas: {{ .Values.replicas }}
  # Founders and restored nodes wait for each other. Updates still replace one pod at a time.
  podManagementPolicy: Parallel
  # A restarted node gets time to catch up before the next one stops.
  minReadySeconds: 10
  selector:
    matchLabels: {{- include "slipring.labels" . | nindent 6 }}
  template:
    metadata:
      labels: {{- include "slipring.labels" . | nindent 8 }}
      annotations:
        # A node reads its configuration only when it starts.
        checksum/config: {{ include "slipring.configChecksum" . }}
        {{- with .Values.podAnnotations }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
    spec:
      terminationGracePeriodSeconds: {{ div .Values.config.limits.stop_timeout_ms 1000 | add 10 }}
      automountServiceAccountToken: false
      enableServiceLinks: false
      imagePullSecrets: {{ toJson .Values.imagePullSecrets }}
      nodeSelector: {{ toJson .Values.nodeSelector }}
      tolerations: {{ toJson .Values.tolerations }}
      {{- if .Values.onePodPerMachine }}
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels: {{- include "slipring.labels" . | nindent 18 }}
      {{- end }}
      {{- if .Values.topologySpreadConstraints }}
      topologySpreadConstraints: {{- toYaml .Values.topologySpreadConstraints | nindent 8 }}
      {{- else if .Values.zoneAware }}
      topologySpreadConstraints:
        - topologyKey: topology.kubernetes.io/zone
          maxSkew: 1
          # A volume usually ties its pod to a zone, so a bad first choice would last.
          whenUnsatisfiable: DoNotSchedule
          nodeTaintsPolicy: Honor
          labelSelector:
            matchLabels: {{- include "slipring.labels" . | nindent 14 }}
      {{- end }}
      securityContext:
        runAsNonRoot: true
        runAsUser: 10001
        runAsGroup: 10001
        fsGroup: 10001
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: {type: RuntimeDefault}
      containers:
        - name: slipring
          image: {{ required "image must name the image that you have pushed" .Values.image | quote }}
          args: [--config, /etc/slipring/config/node.toml]
          env:
            - name: SLIPRING__NODE__NAME
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
            - name: SLIPRING__BRIDGE__ADVERTISE
              value: $(SLIPRING__NODE__NAME).{{ include "slipring.domain" . }}:7400
            # With these, `kubectl exec POD -- slipring-admin` needs no flags.
            - name: SLIPRING_ADMIN_CONNECT
              value: $(SLIPRING__NODE__NAME).{{ include "slipring.domain" . }}:7400
            - name: SLIPRING_ADMIN_SECRET_FILE
              value: /etc/slipring/secrets/secret
            {{- with dig "tls" "ca_file" "" .Values.config }}
            - name: SLIPRING_ADMIN_CA_FILE
              value: {{ quote . }}
            {{- end }}
            {{- if .Values.zoneAware }}
            # Kubernetes copies this label from the machine when it schedules the pod.
            - name: SLIPRING__NODE__ZONE
              valueFrom: {fieldRef: {fieldPath: "metadata.labels['topology.kubernetes.io/zone']"}}
            {{- end }}
            {{- with .Values.extraEnv }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
          {{- with .Values.extraEnvFrom }}
          envFrom: {{- toYaml . | nindent 12 }}
          {{- end }}
          ports:
            - {name: http, containerPort: 8000}
            - {name: bridge, containerPort: 7400}
          # Opening a large data directory after a crash may take minutes.
          startupProbe:
            httpGet: {path: /health/live, port: http}
            periodSeconds: 2
            failureThreshold: 900
          livenessProbe:
            httpGet: {path: /health/live, port: http}
            timeoutSeconds: 5
            failureThreshold: 6
          # A node that waits for others answers 503 here, and a restart would not help it.
          readinessProbe:
            httpGet: {path: /health, port: http}
            periodSeconds: 2
            timeoutSeconds: 2
          resources: {{- toYaml .Values.resources | nindent 12 }}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: data, mountPath: /data}
            - {name: tmp, mountPath: /tmp}
            - {name: config, mountPath: /etc/slipring/config, readOnly: true}
            - {name: secrets, mountPath: /etc/slipring/secrets, readOnly: true}
            {{- with .Values.extraVolumeMounts }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
      volumes:
        - name: tmp
          emptyDir: {}
        - name: config
          configMap:
            name: {{ .Release.Name }}
        - name: secrets
          secret:
            secretName: {{ required "existingSecret must name a Secret with `secret` and `keys`" .Values.existingSecret | quote }}
            # This is 0440. The node reads the files through `fsGroup`.
            defaultMode: 288
        {{- with .Values.extraVolumes }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .Values.storage.className }}
        storageClassName: {{ quote . }}
        {{- end }}
        resources:
          requests:
            storage: {{ .Values.storage.size }}
