{{- if not .Values.plainManifest }}
# `helm test` passes if each wanted member serves a linearizable read.
apiVersion: batch/v1
kind: Job
metadata: {{- include "quorate.metadata" (list . "-test") | nindent 2 }}
  annotations:
    helm.sh/hook: test
    helm.sh/hook-delete-policy: before-hook-creation
{{- $endpoints := regexReplaceAll "[^,]*=" (include "quorate.members" .) "" | replace ":2380" ":2379" }}
spec: {{- include "quorate.etcdctl" (list . "endpoint" "health" (printf "--endpoints=%s" $endpoints)) | nindent 2 }}
{{- end }}
