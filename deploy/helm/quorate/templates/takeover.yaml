{{- include "quorate.prepare" . }}
{{- $ordinals := until (int .Values.replicaCount) }}
{{- $endpoints := print "--endpoints=" (include "quorate.endpoint" .) }}
{{- $passing := "before-hook-creation,hook-succeeded" }}

{{- if and .Values.takeOverBitnami (not .Values.returnToBitnami) (not .Live.own) }}
---
# Checks the settings as a member does at its start, with the variables of ConfigMaps and Secrets. Argo CD runs it too.
apiVersion: batch/v1
kind: Job
metadata: {{- include "quorate.hook" (list . "-check-settings" "pre-install,pre-upgrade" -1 $passing) | nindent 2 }}
spec: {{- include "quorate.job" (list . (include "quorate.checkSettings" .)) | nindent 2 }}
{{- end }}

{{- if .Live.isTakeover }}
{{- /* If this chart has run on the claims, and etcd has not served since, some may have Quorate's format. */}}
{{- $isRetreat := and .Live.list (not ((.Live.foreign).status).readyReplicas) }}
{{- range ternary list $ordinals (not (empty $isRetreat)) }}
---
# Checks a volume, and the rights of the members' user on it, before any member stops or converts.
apiVersion: batch/v1
kind: Job
metadata: {{- include "quorate.hook" (list $ (printf "-check-%d" .) "pre-install,pre-upgrade" -1 $passing) | nindent 2 }}
spec: {{- include "quorate.job" (list $ (include "quorate.etcdutl" (list $ . "import" "--dry-run"))) | nindent 2 }}
{{- end }}

{{- if ((.Live.foreign).status).readyReplicas }}
---
# Fails if authentication is on, and the values lack root's password. Members that are down, as with an image that has
# been withdrawn, do not stop a takeover.
apiVersion: batch/v1
kind: Job
metadata: {{- include "quorate.hook" (list . "-check-root" "pre-install,pre-upgrade" -1 $passing) | nindent 2 }}
spec: {{- include "quorate.job" (list . (include "quorate.etcdctl" (list . "user" "list" $endpoints))) | nindent 2 }}
{{- end }}

{{- if .Live.foreign }}
{{- range $suffix, $weight := dict "-check" -1 "" 1 }}
---
# The first of these two lets Kubernetes validate the new StatefulSet. The second follows all checks, and has the name of
# Bitnami's. Helm deletes that object before it creates the hook, which stops all old members. The claims stay.
apiVersion: apps/v1
kind: StatefulSet
metadata: {{- include "quorate.hook" (list $ $suffix "pre-install,pre-upgrade" $weight $passing) | nindent 2 }}
spec:
  replicas: 0
  {{- include "quorate.statefulSet" $ }}
{{- end }}
{{- end }}

{{- /* Old pods may outlast their StatefulSet, as after a failure of this hook. */}}
{{- if or .Live.foreign (not .Live.member) }}
---
# Helm does not wait for the old pods, and etcd's leader takes long to stop without its followers.
apiVersion: batch/v1
kind: Job
metadata: {{- include "quorate.hook" (list . "-await-stop" "pre-install,pre-upgrade" 2 $passing) | nindent 2 }}
{{- $addresses := regexReplaceAll "[^,]*//" (include "quorate.members" .) "" | splitList "," }}
spec: {{- include "quorate.job" (list . (include "quorate.chartHook" (concat (list . "await-stop") $addresses))) | nindent 2 }}
{{- end }}
---
# Bitnami's pods may remove their members when they stop. This adds those again. It is no hook, because `--wait` would
# wait for their pods first. It outlasts a failed upgrade, so it reads the list anew for each attempt.
apiVersion: batch/v1
kind: Job
metadata: {{- include "quorate.metadata" (list . (printf "-complete-%d" .Release.Revision)) | nindent 2 }}
{{- $pod := include "quorate.etcdctl" (list . "member" "resize" "$(MEMBERS)" "--add-only" $endpoints "--timeout=3m") }}
spec: {{- include "quorate.job" (list . $pod 10) | nindent 2 }}
{{- end }}

{{- if .Values.returnToBitnami }}
{{- range $ordinals }}
---
# The release has no StatefulSet now. This waits until the member has stopped, and converts its files for etcd.
apiVersion: batch/v1
kind: Job
metadata: {{- include "quorate.hook" (list $ (printf "-export-%d" .) "post-install,post-upgrade" 0 $passing) | nindent 2 }}
spec: {{- include "quorate.job" (list $ (include "quorate.etcdutl" (list $ . "export" "--timeout=2m"))) | nindent 2 }}
{{- end }}
{{- end }}
