{{- include "quorate.prepare" . }}
{{- if not .Values.plainManifest }}
# The list is not in the pod template, so that a change of the size restarts no member. It outlasts the release with the
# volumes, so that the hook can check the next installation.
apiVersion: v1
kind: ConfigMap
metadata: {{- include "quorate.metadata" (list . "-members" (dict "annotations" (dict "helm.sh/resource-policy" "keep"))) | nindent 2 }}
data:
  list: {{ include "quorate.members" . }}
  clients: {{ .Settings.clients }}
  password: {{ not (empty .Settings.root) | quote }}
  exposed: {{ quote .Settings.isExposed }}
{{- $hooks := dict "pre-install,pre-upgrade,pre-rollback" "list" }}
{{- /* A list that has outlasted its claims, or a return to Bitnami's chart, describes no cluster. A later one does. */}}
{{- if or .Live.foreign (and .Live.list (not .Live.claims)) }}
{{- $hooks = dict "pre-install,pre-upgrade" "none" "pre-rollback" "list" }}
{{- end }}
{{- range $events, $file := $hooks }}
---
# Changes the members before their pods come or go. The ConfigMap still has the previous list then.
apiVersion: batch/v1
kind: Job
metadata: {{- include "quorate.hook" (list $ "-resize" $events 0 "before-hook-creation") | nindent 2 }}
{{- $previous := printf "--previous=/etc/etcd/%s-members/%s" (include "quorate.fullname" $) $file }}
{{- $pod := include "quorate.etcdctl" (list $ "member" "resize" (include "quorate.members" $) (print "--endpoints=" (include "quorate.endpoint" $)) $previous "--timeout=3m") }}
spec: {{- include "quorate.job" (list $ $pod) | nindent 2 }}
{{- end }}
{{- end }}
