{{/* What the pods of members and of hooks have in common. */}}
{{- define "quorate.pod" -}}
# The Service etcd would add variables such as ETCD_PORT, and the member reads every ETCD_ variable as an option.
enableServiceLinks: false
automountServiceAccountToken: false
{{- $withoutIds := omit .Values.podSecurityContext "runAsUser" "runAsGroup" "fsGroup" }}
securityContext: {{- ternary $withoutIds .Values.podSecurityContext .Values.omitUserIds | toYaml | nindent 2 }}
{{- range $field := list "imagePullSecrets" "nodeSelector" "tolerations" "priorityClassName" }}
{{- with get $.Values $field }}
{{ $field }}: {{ toJson . }}
{{- end }}
{{- end }}
{{- end -}}

{{- define "quorate.container" -}}
image: {{ .Values.image.repository }}:{{ .Values.image.tag | default .Chart.AppVersion }}
imagePullPolicy: {{ .Values.image.pullPolicy }}
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities:
    drop: [ALL]
{{- end -}}

{{/* The variables for etcdctl, also for that of the backup. */}}
{{- define "quorate.credentials" -}}
{{- if .Values.tls.enabled }}
- { name: ETCDCTL_CACERT, value: /etc/etcd/client/ca.crt }
- { name: ETCDCTL_CERT, value: /etc/etcd/client/tls.crt }
- { name: ETCDCTL_KEY, value: /etc/etcd/client/tls.key }
{{- end }}
{{- if .Values.auth.rbac.existingSecret }}
- { name: ETCDCTL_USER, value: root }
- { name: ETCDCTL_PASSWORD_FILE, value: /etc/etcd/root/password }
{{- end }}
{{- end -}}

{{- define "quorate.rootSecret" -}}
secretName: {{ quote .Values.auth.rbac.existingSecret }}
items: [{ key: {{ quote .Values.auth.rbac.existingSecretPasswordKey }}, path: password }]
{{- end -}}

{{/* The spec of a Job that runs etcdctl once. Takes the context and the arguments. */}}
{{- define "quorate.etcdctl" -}}
{{- $arguments := rest . -}}
{{- with first . -}}
backoffLimit: 0
# A pod that starts after Helm has given up must not change the members.
activeDeadlineSeconds: 280
ttlSecondsAfterFinished: 86400
template:
  metadata:
    # The Services and the disruption budget of the members must not select this pod.
    labels:
      app.kubernetes.io/name: etcdctl
      {{ include "quorate.fullname" . }}-client: "true"
      {{- with .Values.jobs.podLabels }}{{ toYaml . | nindent 6 }}{{ end }}
    {{- with .Values.jobs.podAnnotations }}
    annotations: {{- toYaml . | nindent 6 }}
    {{- end }}
  spec:
    {{- include "quorate.pod" . | nindent 4 }}
    restartPolicy: Never
    containers:
      - name: etcdctl
        {{- include "quorate.container" . | nindent 8 }}
        command: {{- prepend $arguments "etcdctl" | toYaml | nindent 10 }}
        terminationMessagePolicy: FallbackToLogsOnError
        env:
          - { name: ETCDCTL_DIAL_TIMEOUT, value: 10s }
          - { name: ETCDCTL_COMMAND_TIMEOUT, value: 10s }
          {{- include "quorate.credentials" . | trim | nindent 10 }}
        resources:
          requests: { cpu: 10m, memory: 32Mi }
          limits: { cpu: 500m, memory: 128Mi }
        volumeMounts:
          - { name: members, mountPath: /etc/etcd/members }
          {{- if .Values.tls.enabled }}
          - { name: client, mountPath: /etc/etcd/client }
          {{- end }}
          {{- if .Values.auth.rbac.existingSecret }}
          - { name: root, mountPath: /etc/etcd/root }
          {{- end }}
    # All are optional, because a hook runs before the objects of its release exist.
    volumes:
      {{- if .Values.auth.rbac.existingSecret }}
      - name: root
        secret:
          {{- include "quorate.rootSecret" . | nindent 10 }}
          optional: true
      {{- end }}
      - name: members
        configMap: { name: {{ include "quorate.fullname" . }}-members, optional: true }
      {{- if .Values.tls.enabled }}
      - name: client
        secret: { secretName: {{ include "quorate.tlsSecret" (list . "client") | quote }}, optional: true }
      {{- end }}
{{- end -}}
{{- end -}}
