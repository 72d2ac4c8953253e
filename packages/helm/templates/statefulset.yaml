{{- if eq (int .Values.replicaCount) 2 }}
{{- fail "replicaCount must be 1 or at least 3: two brokers cannot tolerate a failure" }}
{{- end }}
{{- if and .Values.zoneAsRack (contains "--set=node.rack=" (include "caudal.settings" (list "" .Values.settings))) }}
{{- fail "zoneAsRack sets node.rack for each broker: remove node.rack from settings" }}
{{- end }}
{{- if contains "--set=tls.hosts=" (include "caudal.settings" (list "" .Values.settings)) }}
{{- fail "the chart sets tls.hosts: move the names from settings to tlsHosts" }}
{{- end }}
{{- $selector := include "caudal.selector" . | fromYaml }}
{{- range $key, $_ := .Values.podLabels }}
{{- if hasKey $selector $key }}
{{- fail (printf "the chart selects its pods by the label %s: remove it from podLabels" $key) }}
{{- end }}
{{- end }}
{{- if and .Release.IsUpgrade (not (include "caudal.isRepair" .)) }}
{{- include "caudal.requireReadyPods" . }}
{{- end }}
{{- /* Commands of `kubectl exec`, such as a CSV load from a pipe, need a writable /tmp. The values may already mount one. */}}
{{- $needsTmp := true }}
{{- range .Values.extraVolumeMounts }}
{{- if eq (clean .mountPath) "/tmp" }}{{ $needsTmp = false }}{{ end }}
{{- end }}
{{- $volumes := .Values.extraVolumes | default list }}
{{- if $needsTmp }}
{{- $volumes = append $volumes (dict "name" "caudal-tmp" "emptyDir" dict) }}
{{- end }}
{{- $domain := include "caudal.domain" . -}}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  {{- include "caudal.metadata" . | nindent 2 }}
spec:
  serviceName: {{ include "caudal.name" . }}
  replicas: {{ int .Values.replicaCount }}
  # No broker is ready until all seeds have started. Updates still replace one pod at a time.
  podManagementPolicy: Parallel
  updateStrategy:
    type: {{ if include "caudal.isRepair" . }}OnDelete{{ else }}RollingUpdate{{ end }}
  selector:
    matchLabels:
      {{- include "caudal.selector" . | nindent 6 }}
  template:
    metadata:
      labels:
        {{- include "caudal.selector" . | nindent 8 }}
        {{- range $key, $value := .Values.podLabels }}
        {{ quote $key }}: {{ quote $value }}
        {{- end }}
      {{- with .Values.podAnnotations }}
      annotations:
        {{- toYaml . | nindent 8 }}
      {{- end }}
    spec:
      automountServiceAccountToken: false
      {{- with .Values.serviceAccountName }}
      serviceAccountName: {{ quote . }}
      {{- end }}
      enableServiceLinks: false
      terminationGracePeriodSeconds: 30
      securityContext:
        {{- with .Values.podSecurityContext }}
        {{- toYaml . | nindent 8 }}
        {{- else }}
        runAsNonRoot: true
        runAsUser: 10001
        runAsGroup: 10001
        fsGroup: 10001
        # Otherwise every start would make all data files accessible to the group.
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile:
          type: RuntimeDefault
        {{- end }}
      containers:
        - name: caudal
          image: {{ printf "%s:%s" (required "set image.repository to the repository to which you pushed the image" .Values.image.repository) (.Values.image.tag | default .Chart.AppVersion) | quote }}
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          args:
            # The volume's root belongs to root and may contain lost+found.
            - --data-dir=/var/lib/caudal/data
            - --seeds={{ include "caudal.seeds" . }}
            - --set=security.require=true
            - --set=peer.listen=[::]:7172
            # Puts the Service's name into the certificate, for clients that bootstrap with it.
            - --set=node.host={{ $domain }}
            - --set=grpc.advertise=$(POD_NAME).{{ $domain }}:7171
            - --set=peer.advertise=$(POD_NAME).{{ $domain }}:7172
            - --set=kafka.advertise=$(POD_NAME).{{ $domain }}:9092
            - {{ print "--set=tls.hosts=" (include "caudal.tlsHosts" .) | quote }}
            {{- if .Values.zoneAsRack }}
            - --set=node.rack=$(ZONE)
            {{- end }}
            {{- with include "caudal.settings" (list "" .Values.settings) }}
            {{- trim . | nindent 12 }}
            {{- end }}
          env:
            - name: POD_NAME
              valueFrom:
                fieldRef:
                  fieldPath: metadata.name
            {{- if .Values.zoneAsRack }}
            - name: ZONE
              valueFrom:
                fieldRef:
                  fieldPath: metadata.labels['topology.kubernetes.io/zone']
            {{- end }}
            - name: CAUDAL_CLUSTER_KEY
              valueFrom:
                secretKeyRef:
                  name: {{ required "set clusterKeySecret to a Secret with the cluster key: run `caudal security init` and `kubectl create secret generic caudal-key --from-file=cluster.key`" .Values.clusterKeySecret | quote }}
                  key: cluster.key
          {{- with .Values.envFrom }}
          envFrom:
            {{- toYaml . | nindent 12 }}
          {{- end }}
          ports:
            - {name: grpc, containerPort: 7171}
            - {name: peer, containerPort: 7172}
            - {name: http, containerPort: 7173}
            - {name: registry, containerPort: 7174}
            - {name: kafka, containerPort: 9092}
          # This also succeeds while a broker recovers its logs or waits for a quorum, where a restart would not help.
          livenessProbe:
            httpGet: {path: /healthz, port: http}
            timeoutSeconds: 5
            failureThreshold: 6
          # A pod with a new volume takes over from the broker that had its address, and is not ready before that.
          readinessProbe:
            httpGet: {path: "/readyz?replicas=in-sync", port: http}
            periodSeconds: 2
            timeoutSeconds: 2
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: [ALL]
          resources:
            {{- toYaml .Values.resources | nindent 12 }}
          volumeMounts:
            - {name: data, mountPath: /var/lib/caudal}
            {{- if $needsTmp }}
            - {name: caudal-tmp, mountPath: /tmp}
            {{- end }}
            {{- with .Values.extraVolumeMounts }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
      affinity:
        {{- with .Values.affinity }}
        {{- toYaml . | nindent 8 }}
        {{- else }}
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            {{- range list "kubernetes.io/hostname" "topology.kubernetes.io/zone" }}
            - weight: 100
              podAffinityTerm:
                topologyKey: {{ . }}
                labelSelector:
                  matchLabels:
                    {{- include "caudal.selector" $ | nindent 20 }}
            {{- end }}
        {{- end }}
      {{- range $field, $value := dict "imagePullSecrets" .Values.image.pullSecrets "nodeSelector" .Values.nodeSelector "tolerations" .Values.tolerations "volumes" $volumes }}
      {{- with $value }}
      {{ $field }}:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- end }}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .Values.persistence.storageClass }}
        storageClassName: {{ quote . }}
        {{- end }}
        resources:
          requests:
            storage: {{ .Values.persistence.size | quote }}
