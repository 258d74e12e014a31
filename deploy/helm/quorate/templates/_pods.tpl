{{/* What the pods of members and of hooks have in common. */}}
{{- define "quorate.pod" -}}
# The Service etcd would add variables such as ETCD_PORT, and the member reads every ETCD_ variable as an option.
enableServiceLinks: false
automountServiceAccountToken: false
securityContext: {{- toYaml .Settings.podSecurityContext | nindent 2 }}
{{- range $field := list "imagePullSecrets" "nodeSelector" "tolerations" "priorityClassName" "schedulerName" "runtimeClassName" "hostAliases" }}
{{- with get $.Settings $field }}
{{ $field }}: {{ toJson . }}
{{- end }}
{{- end }}
{{- end -}}

{{- define "quorate.container" -}}
image: {{ include "quorate.image" (list . .Settings.image) }}
imagePullPolicy: {{ .Settings.image.pullPolicy }}
securityContext: {{- toYaml .Settings.containerSecurityContext | nindent 2 }}
{{- end -}}

{{/* The variables for etcdctl, also for that of the backup. */}}
{{- define "quorate.credentials" -}}
{{- if .Values.tls.enabled }}
- { name: ETCDCTL_CACERT, value: /etc/etcd/client/ca.crt }
- { name: ETCDCTL_CERT, value: /etc/etcd/client/tls.crt }
- { name: ETCDCTL_KEY, value: /etc/etcd/client/tls.key }
{{- end }}
{{- if .Settings.root }}
- { name: ETCDCTL_USER, value: root }
- { name: ETCDCTL_PASSWORD_FILE, value: /etc/etcd/root/password }
{{- end }}
{{- end -}}

{{- define "quorate.rootSecret" -}}
secretName: {{ quote .Settings.root.secret }}
items: [{ key: {{ quote .Settings.root.key }}, path: password }]
{{- end -}}

{{/* The Services and the disruption budget of the members must not select the pod of a tool. */}}
{{- define "quorate.toolLabels" -}}
{{- $own := dict "app.kubernetes.io/name" "etcdctl" (print (include "quorate.fullname" .) "-client") "true" -}}
{{- merge $own (.Values.jobs.podLabels | default dict) (.Settings.commonLabels | default dict) | toYaml -}}
{{- end -}}

{{- define "quorate.toolResources" -}}
{ requests: { cpu: 10m, memory: 32Mi }, limits: { cpu: 500m, memory: 128Mi } }
{{- end -}}

{{/* The spec of a Job. Takes the context, the spec of its pod as text, and optionally the number of retries. */}}
{{- define "quorate.job" -}}
{{- $root := first . -}}
backoffLimit: {{ index (append . 0) 2 }}
ttlSecondsAfterFinished: 86400
{{- if eq (len .) 2 }}
# A pod that starts after Helm has given up must not change anything.
activeDeadlineSeconds: 280
{{- end }}
template:
  metadata:
    labels: {{- include "quorate.toolLabels" $root | nindent 6 }}
    {{- with $root.Values.jobs.podAnnotations }}
    annotations: {{- toYaml . | nindent 6 }}
    {{- end }}
  spec: {{- index . 1 | nindent 4 }}
{{- end -}}

{{/* The spec of a pod that runs etcdctl once. Takes the context and the arguments. */}}
{{- define "quorate.etcdctl" -}}
{{- $arguments := rest . -}}
{{- with first . -}}
{{- $list := print (include "quorate.fullname" .) "-members" -}}
{{ include "quorate.pod" . }}
restartPolicy: Never
containers:
  - name: etcdctl
    {{- include "quorate.container" . | nindent 4 }}
    command: {{- prepend $arguments "etcdctl" | toYaml | nindent 6 }}
    terminationMessagePolicy: FallbackToLogsOnError
    env:
      - { name: ETCDCTL_DIAL_TIMEOUT, value: 10s }
      - { name: ETCDCTL_COMMAND_TIMEOUT, value: 10s }
      {{- if has "$(MEMBERS)" $arguments }}
      - { name: MEMBERS, valueFrom: { configMapKeyRef: { name: {{ $list }}, key: list } } }
      {{- end }}
      {{- include "quorate.credentials" . | trim | nindent 6 }}
    resources: {{ include "quorate.toolResources" . }}
    volumeMounts:
      - { name: members, mountPath: /etc/etcd/{{ $list }} }
      {{- if .Values.tls.enabled }}
      - { name: client, mountPath: /etc/etcd/client }
      {{- end }}
      {{- if .Settings.root }}
      - { name: root, mountPath: /etc/etcd/root }
      {{- end }}
# All are optional, because a hook runs before the objects of its release exist.
volumes:
  {{- if .Settings.root }}
  - name: root
    secret:
      {{- include "quorate.rootSecret" . | nindent 6 }}
      optional: true
  {{- end }}
  - name: members
    configMap: { name: {{ $list }}, optional: true }
  {{- if .Values.tls.enabled }}
  - name: client
    secret: { secretName: {{ include "quorate.tlsSecret" (list . "client") | quote }}, optional: true }
  {{- end }}
{{- end -}}
{{- end -}}

{{/* The spec of a pod that runs etcdutl on the volume of a member. Takes the context, its ordinal, and the arguments. */}}
{{- define "quorate.etcdutl" -}}
{{- $arguments := append (slice . 2) "--data-dir=/var/lib/etcd/data" -}}
{{- $pod := printf "%s-%d" (include "quorate.fullname" (first .)) (index . 1) -}}
{{- with first . -}}
{{ include "quorate.pod" . }}
restartPolicy: Never
{{- /* Only that node can mount the volume while the member runs. */}}
{{- with dig "spec" "nodeName" "" (lookup "v1" "Pod" .Release.Namespace $pod) }}
nodeName: {{ quote . }}
{{- end }}
containers:
  - name: etcdutl
    {{- include "quorate.container" . | nindent 4 }}
    command: {{- prepend $arguments "etcdutl" | toYaml | nindent 6 }}
    terminationMessagePolicy: FallbackToLogsOnError
    envFrom: {{- include "quorate.envFrom" (list . true) | nindent 6 }}
    {{- with .Settings.extraEnvVars }}
    env: {{- toYaml . | nindent 6 }}
    {{- end }}
    resources:
      requests: { cpu: 10m, memory: 32Mi }
      limits: {{ merge dict (.Settings.resources.limits | default dict) (dict "cpu" "1" "memory" "1Gi") | toJson }}
    volumeMounts:
      - { name: data, mountPath: /var/lib/etcd }
volumes:
  - name: data
    persistentVolumeClaim: { claimName: data-{{ $pod }} }
{{- end -}}
{{- end -}}

{{/* The spec of a pod that runs `etcdutl chart-hook`. Takes the context and the arguments. */}}
{{- define "quorate.chartHook" -}}
{{- $arguments := concat (list "etcdutl" "chart-hook") (rest .) -}}
{{- $ := first . -}}
{{- with $ -}}
{{ include "quorate.pod" . }}
restartPolicy: Never
containers:
  - name: etcdutl
    {{- include "quorate.container" . | nindent 4 }}
    command: {{ toJson $arguments }}
    terminationMessagePolicy: FallbackToLogsOnError
    env:
      {{- range $variable, $key := dict "PREVIOUS_MEMBERS" "list" "PREVIOUS_CLIENTS" "clients" "PREVIOUS_PASSWORD" "password" "PREVIOUS_EXPOSED" "exposed" }}
      - name: {{ $variable }}
        valueFrom:
          configMapKeyRef: { name: {{ include "quorate.fullname" $ }}-members, key: {{ $key }}, optional: true }
      {{- end }}
    resources: {{ include "quorate.toolResources" . }}
{{- end -}}
{{- end -}}

{{/* The spec of a pod that checks the flags and the variables of a member, and the files that they name. */}}
{{- define "quorate.checkSettings" -}}
{{- $volumes := list -}}
{{- $mounts := list -}}
{{- range $volume := .Settings.extraVolumes -}}
{{- if or .configMap .secret .projected -}}
{{- $volumes = append $volumes . -}}
{{- range $.Settings.extraVolumeMounts }}{{ if eq .name $volume.name }}{{ $mounts = append $mounts . }}{{ end }}{{ end -}}
{{- end -}}
{{- end -}}
{{- with and (not .Settings.jwt.value) .Settings.jwt -}}
{{- $volumes = append $volumes (dict "name" "jwt" "secret" (dict "secretName" .secret "items" (list (dict "key" .key "path" "key")))) -}}
{{- $mounts = append $mounts (dict "name" "jwt" "mountPath" "/etc/etcd/jwt") -}}
{{- end -}}
{{ include "quorate.pod" . }}
restartPolicy: Never
containers:
        - name: etcd
          {{- include "quorate.container" . | nindent 10 }}
          {{- include "quorate.memberSettings" (list . true) }}
          terminationMessagePolicy: FallbackToLogsOnError
          resources: {{ include "quorate.toolResources" . }}
          volumeMounts: {{ toJson $mounts }}
volumes: {{ toJson $volumes }}
{{- end -}}
