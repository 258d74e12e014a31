{{/* The spec of the StatefulSet, without its size. Its lines are indented for their place. */}}
{{- define "quorate.statefulSet" }}
{{- $name := include "quorate.fullname" . }}
{{- $scheme := include "quorate.scheme" . }}
{{- $certificates := ternary (list "server" "peer" "client") list .Values.tls.enabled }}
{{- $restore := .Settings.restore }}
{{- $scrapesArchiver := and .Values.backup.location .Values.metrics.podMonitor.enabled }}
{{- $account := .Settings.serviceAccount.name | default (and .Settings.serviceAccount.create $name) }}
  serviceName: {{ $name }}{{ include "quorate.peers" . }}
  # No member becomes ready until all have started. Updates still replace one pod at a time.
  podManagementPolicy: Parallel
  {{- if .Settings.persistentVolumeClaimRetentionPolicy.enabled }}
  persistentVolumeClaimRetentionPolicy: {{ omit .Settings.persistentVolumeClaimRetentionPolicy "enabled" | toJson }}
  {{- end }}
  selector:
    matchLabels: {{- include "quorate.selector" . | nindent 6 }}
  template:
    metadata:
      labels: {{- merge (include "quorate.selector" . | fromYaml) (.Settings.podLabels | default dict) (.Settings.commonLabels | default dict) | toYaml | nindent 8 }}
      {{- $annotations := deepCopy (.Settings.podAnnotations | default dict) }}
      {{- /* Without `lookup`, each rendering generates another key, and the members must all have the same. */}}
      {{- with .Settings.jwt.value }}{{ $_ := set $annotations "checksum/token-secret" (sha256sum .) }}{{ end }}
      {{- with $annotations }}
      annotations: {{- toYaml . | nindent 8 }}
      {{- end }}
    spec:
      {{- include "quorate.pod" . | nindent 6 }}
      {{- with $account }}
      serviceAccountName: {{ quote . }}
      {{- end }}
      {{- with .Values.terminationGracePeriodSeconds }}
      terminationGracePeriodSeconds: {{ int . }}
      {{- end }}
      affinity:
        {{- with .Settings.affinity }}{{ toYaml . | nindent 8 }}{{ end }}
        {{- if not (hasKey .Settings.affinity "podAntiAffinity") }}
        podAntiAffinity:
          {{- if eq .Settings.podAntiAffinityPreset "hard" }}
          # Each member needs a node of its own.
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels: {{- include "quorate.selector" . | nindent 18 }}
          {{- else }}
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector:
                  matchLabels: {{- include "quorate.selector" . | nindent 20 }}
          {{- end }}
        {{- end }}
      topologySpreadConstraints:
        {{- with .Settings.topologySpreadConstraints }}{{ toYaml . | nindent 8 }}{{ else }}
        - topologyKey: topology.kubernetes.io/zone
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: {{- include "quorate.selector" . | nindent 14 }}
        {{- end }}
      {{- $ids := .Settings.podSecurityContext }}
      {{- $changesOwner := and .Settings.volumePermissions.enabled .Settings.claim }}
      {{- if or $changesOwner .Settings.initContainers }}
      initContainers:
        {{- with .Settings.initContainers }}{{ toYaml . | nindent 8 }}{{ end }}
        {{- if $changesOwner }}
        {{- $image := merge dict (.Settings.volumePermissions.image | default dict) (dict "registry" "docker.io" "repository" "library/busybox" "tag" "1.37") }}
        # A kubelet does not apply fsGroup to a hostPath. The files below the root of the volume keep their owner.
        - name: volume-permissions
          image: {{ include "quorate.image" (list . $image) }}
          imagePullPolicy: {{ $image.pullPolicy | default "IfNotPresent" }}
          command: [chown, "{{ int $ids.runAsUser }}:{{ $ids.fsGroup | default $ids.runAsGroup | int }}", /var/lib/etcd]
          securityContext: { runAsUser: 0, runAsNonRoot: false }
          resources: {{ .Settings.volumePermissions.resources | default dict | toJson }}
          volumeMounts:
            - { name: data, mountPath: /var/lib/etcd }
        {{- end }}
      {{- end }}
      containers:
        - name: etcd
          {{- include "quorate.container" . | nindent 10 }}
          command:
            - etcd
            - --name=$(POD_NAME)
            # The root of the volume belongs to root and may contain lost+found.
            - --data-dir=/var/lib/etcd/data
            # A pod's own name may not resolve yet when it starts, so the member listens on all addresses.
            - --listen-client-urls={{ $scheme }}://0.0.0.0:2379
            - --listen-peer-urls={{ $scheme }}://0.0.0.0:2380
            - --listen-metrics-urls=http://0.0.0.0:2381
            - --advertise-client-urls={{ $scheme }}://$(POD_NAME).$(DOMAIN):2379
            - --initial-advertise-peer-urls={{ $scheme }}://$(POD_NAME).$(DOMAIN):2380
            - --initial-cluster={{ ternary (include "quorate.members" .) "$(MEMBERS)" .Values.plainManifest }}
            - --auto-compaction-retention={{ .Settings.autoCompactionRetention }}
            {{- range $flag, $value := dict "auto-compaction-mode" .Values.autoCompactionMode "log-level" .Values.logLevel }}
            {{- with $value }}
            - --{{ $flag }}={{ . }}
            {{- end }}
            {{- end }}
            {{- with .Values.initialClusterToken | default (and .Values.takeOverBitnami "etcd-cluster-k8s") }}
            - {{ printf "--initial-cluster-token=%s" . | quote }}
            {{- end }}
            {{- if .Values.takeOverBitnami }}
            # The cluster exists, so empty volumes are a mistake and must not begin another.
            - --initial-cluster-state=existing
            {{- end }}
            # A member that has lost its volume is replaced, while a majority runs.
            - --auto-rejoin
            {{- if .Values.tls.enabled }}
            {{- range $prefix, $folder := dict "" "server" "peer-" "peer" }}
            - --{{ $prefix }}cert-file=/etc/etcd/{{ $folder }}/tls.crt
            - --{{ $prefix }}key-file=/etc/etcd/{{ $folder }}/tls.key
            - --{{ $prefix }}trusted-ca-file=/etc/etcd/{{ $folder }}/ca.crt
            - --{{ $prefix }}client-cert-auth
            {{- end }}
            # The address of a pod changes, so a peer is known by its wildcard name. That also keeps clients out if one
            # authority signs all certificates.
            - --peer-skip-client-san-verification
            - --peer-cert-allowed-hostname=$(POD_NAME).$(DOMAIN)
            {{- end }}
            {{- if .Settings.root }}
            - --initial-root-password-file=/etc/etcd/root/password
            {{- end }}
            {{- with .Settings.jwt }}
            - --auth-token=jwt,priv-key=/etc/etcd/jwt/key,sign-method={{ .method }},ttl={{ .ttl }}
            {{- end }}
            {{- with .Values.backup.location }}
            - {{ printf "--archive-location=%s" . | quote }}
            - --archive-retain={{ $.Values.backup.retain }}
            {{- with $.Values.backup.recipient }}
            - --archive-recipient={{ . }}
            {{- end }}
            - --archive-args=--temp-dir=/tmp
              {{- if $account }},--cloud-credentials{{ end }}
              {{- if $scrapesArchiver }},--listen-metrics=0.0.0.0:2382{{ end }}
            - --archive-exclusive
            {{- end }}
            {{- range $flag, $value := dict "from" $restore.location "time" $restore.time "timeline" $restore.timeline }}
            {{- with $value }}
            - {{ printf "--initial-restore-%s=%s" $flag . | quote }}
            {{- end }}
            {{- end }}
            {{- if $restore.identitySecret }}
            - --initial-restore-identity-file=/etc/etcd/identity/identity
            {{- end }}
          # Further ETCD_ options. Changing them, unlike changing this template, restarts no running member.
          envFrom:
            - configMapRef: { name: {{ $name }}, optional: true }
            {{- with .Settings.extraEnvVarsCM }}
            - configMapRef: { name: {{ quote . }} }
            {{- end }}
            {{- range list .Settings.extraEnvVarsSecret .Values.backup.existingSecret | compact }}
            - secretRef: { name: {{ quote . }} }
            {{- end }}
          env:
            # The cluster begins only when all members run, so one remaining volume prevents a second, empty cluster.
            # etcd ignores the variable, but would refuse the flag.
            - name: ETCD_STRICT_FIRST_START
              value: "true"
            # The volumes of another chart stay as they are.
            - name: ETCD_STRICT_IMPORT
              value: "true"
            - name: POD_NAME
              valueFrom:
                fieldRef: { fieldPath: metadata.name }
            - name: POD_NAMESPACE
              valueFrom:
                fieldRef: { fieldPath: metadata.namespace }
            # The search list of the pod adds the cluster's domain.
            - name: DOMAIN
              value: {{ include "quorate.domain" . }}
            {{- if not .Values.plainManifest }}
            - name: MEMBERS
              valueFrom:
                configMapKeyRef: { name: {{ $name }}-members, key: list }
            # The hook adds all new members before their pods exist. They become voters one at a time.
            - { name: ETCD_MAX_LEARNERS, value: "7" }
            - { name: ETCD_AUTO_PROMOTE_LEARNERS, value: "true" }
            # Two readiness probes must fail before the Service drops a member.
            - { name: ETCD_REMOVAL_DELAY, value: 13s }
            {{- if not (has "ETCD_FORCE_NEW_CLUSTER" .Settings.extraEnvNames) }}
            # From the ConfigMap, this option would reach all pods, and make each a cluster of its own.
            - { name: ETCD_FORCE_NEW_CLUSTER, value: "false" }
            {{- end }}
            {{- end }}
            {{- if .Values.tls.enabled }}
            - { name: ETCDCTL_ENDPOINTS, value: "https://$(POD_NAME).$(DOMAIN):2379" }
            {{- end }}
            {{- with include "quorate.credentials" . }}{{ trim . | nindent 12 }}{{ end }}
            {{- with .Settings.extraEnvVars }}{{ toYaml . | nindent 12 }}{{ end }}
          ports:
            - { name: client, containerPort: 2379 }
            - { name: peer, containerPort: 2380 }
            - { name: metrics, containerPort: 2381 }
            {{- if $scrapesArchiver }}
            - { name: archiver, containerPort: 2382 }
            {{- end }}
          # Only readiness depends on a quorum. Restarting a member does not bring a quorum back.
          startupProbe:
            httpGet: { path: /livez, port: metrics }
            periodSeconds: 2
            timeoutSeconds: 10
            # A repair of damaged data precedes the first response, and a restart would begin it again.
            {{- /* So does a restore, which downloads the archive. It gets a day. */}}
            failureThreshold: {{ if $restore.location }}43200{{ else }}900{{ end }}
          livenessProbe:
            httpGet: { path: /livez, port: metrics }
            periodSeconds: 10
            timeoutSeconds: 10
            failureThreshold: 6
          readinessProbe:
            httpGet: { path: /readyz, port: metrics }
            periodSeconds: 5
            timeoutSeconds: 10
            failureThreshold: 2
          resources: {{- toYaml .Settings.resources | nindent 12 }}
          volumeMounts:
            - { name: data, mountPath: /var/lib/etcd }
            {{- range $certificates }}
            - { name: {{ . }}, mountPath: /etc/etcd/{{ . }} }
            {{- end }}
            {{- if .Settings.root }}
            - { name: root, mountPath: /etc/etcd/root }
            {{- end }}
            {{- if .Settings.jwt }}
            - { name: jwt, mountPath: /etc/etcd/jwt }
            {{- end }}
            {{- if .Values.backup.location }}
            - { name: temp, mountPath: /tmp }
            {{- end }}
            {{- if $restore.identitySecret }}
            - { name: identity, mountPath: /etc/etcd/identity }
            {{- end }}
            {{- with .Settings.extraVolumeMounts }}{{ toYaml . | nindent 12 }}{{ end }}
        {{- with .Settings.sidecars }}{{ toYaml . | nindent 8 }}{{ end }}
      {{- if or $certificates .Settings.root .Settings.jwt .Values.backup.location .Settings.extraVolumes (not .Settings.claim) }}
      volumes:
        {{- if not .Settings.claim }}
        - { name: data, emptyDir: {} }
        {{- end }}
        {{- range $certificates }}
        - name: {{ . }}
          secret: { secretName: {{ include "quorate.tlsSecret" (list $ .) | quote }} }
        {{- end }}
        {{- if .Settings.root }}
        - name: root
          secret: {{- include "quorate.rootSecret" . | nindent 12 }}
        {{- end }}
        {{- with .Settings.jwt }}
        - name: jwt
          secret: { secretName: {{ quote .secret }}, items: [{ key: {{ quote .key }}, path: key }] }
        {{- end }}
        {{- if .Values.backup.location }}
        - { name: temp, emptyDir: {} }
        {{- end }}
        {{- with $restore.identitySecret }}
        - name: identity
          secret: { secretName: {{ quote . }}, optional: true }
        {{- end }}
        {{- with .Settings.extraVolumes }}{{ toYaml . | nindent 8 }}{{ end }}
      {{- end }}
  {{- with .Settings.claim }}
  volumeClaimTemplates: {{- list . | toYaml | nindent 4 }}
  {{- end }}
{{- end }}
