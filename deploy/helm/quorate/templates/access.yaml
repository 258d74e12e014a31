{{- /* A release without TLS or a password is not opened by mistake, and a running one loses no clients by surprise. */}}
{{- include "quorate.prepare" . }}
{{- $policy := .Settings.networkPolicy }}
{{- $isMeant := or (eq (toString $policy.allowExternal) "true") (and $policy.enabled $policy.extraIngress) }}
{{- if and .Settings.isExposed (not .Settings.isOpenByDefault) (not $isMeant) }}
{{- fail "this Service would give everyone who reaches it full access; set auth.rbac.existingSecret, or tls.enabled in a new release. Or admit its clients in networkPolicy.extraIngress, or everyone with networkPolicy.allowExternal=true" }}
{{- end }}

{{- /* A takeover keeps the Service that it finds, but its password may never have been used. */}}
{{- if and .Settings.isExposed .Values.takeOverBitnami (not .Settings.enablesAuth) (not $isMeant) }}
{{- with (lookup "v1" "Service" .Release.Namespace (include "quorate.fullname" .)).spec }}
{{- if and (eq .type "ClusterIP") (not .externalIPs) }}
{{- fail "this Service gives everyone who reaches it full access, unless `etcdctl auth status` shows that authentication is on; check that, and set networkPolicy.allowExternal=true" }}
{{- end }}
{{- end }}
{{- end }}

{{- $needsAuth := list }}
{{- if .Settings.root }}{{ $needsAuth = append $needsAuth "PREVIOUS_PASSWORD" }}{{ end }}
{{- if and .Settings.isExposed (not $isMeant) }}{{ $needsAuth = append $needsAuth "PREVIOUS_EXPOSED" }}{{ end }}
{{- if and $needsAuth .Values.takeOverBitnami (not (or .Values.returnToBitnami .Live.own .Live.foreign .Live.claims)) }}
---
# Under Argo CD, the chart cannot see that a password or an exposed Service is new, and the members enable no authentication.
apiVersion: batch/v1
kind: Job
metadata: {{- include "quorate.hook" (list . "-check-auth" "pre-install,pre-upgrade" -1 "before-hook-creation,hook-succeeded") | nindent 2 }}
{{- $pod := include "quorate.chartHook" (concat (list . "check-auth" (include "quorate.endpoint" .)) $needsAuth) }}
spec: {{- include "quorate.job" (list . $pod) | nindent 2 }}
{{- end }}

{{- if and .Settings.isClosedByDefault (not .Values.plainManifest) }}
{{- if or .Live.own .Live.list }}
{{- if and (or .Live.own .Live.claims) (ne (toString (.Live.record.data).clients) "namespace") }}
{{- fail (include "quorate.chooseClients" .) }}
{{- end }}
{{- else }}
---
# Argo CD renders every release as new, so this makes the same check in the cluster.
apiVersion: batch/v1
kind: Job
metadata: {{- include "quorate.hook" (list . "-check-clients" "pre-install,pre-upgrade" -1 "before-hook-creation,hook-succeeded") | nindent 2 }}
{{- $pod := include "quorate.chartHook" (list . "check-clients" (include "quorate.chooseClients" .)) }}
spec: {{- include "quorate.job" (list . $pod) | nindent 2 }}
{{- end }}
{{- end }}
