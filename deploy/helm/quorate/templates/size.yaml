{{- if not .Values.plainManifest }}
# The list is not in the pod template, so that a change of the size restarts no member.
apiVersion: v1
kind: ConfigMap
metadata: {{- include "quorate.metadata" (list . "-members") | nindent 2 }}
  annotations:
    # It outlasts the release with the volumes, so that the hook can check the next installation.
    helm.sh/resource-policy: keep
data:
  list: {{ include "quorate.members" . }}
---
# Changes the members before their pods come or go. The ConfigMap still has the previous list then.
apiVersion: batch/v1
kind: Job
metadata: {{- include "quorate.metadata" (list . "-resize") | nindent 2 }}
  annotations:
    helm.sh/hook: pre-install,pre-upgrade,pre-rollback
    helm.sh/hook-delete-policy: before-hook-creation
{{- $flags := list (printf "--endpoints=%s" (include "quorate.endpoint" .)) "--previous=/etc/etcd/members/list" "--timeout=3m" }}
spec: {{- include "quorate.etcdctl" (concat (list . "member" "resize" (include "quorate.members" .)) $flags) | nindent 2 }}
{{- end }}
