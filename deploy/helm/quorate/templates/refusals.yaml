{{- $secrets := values .Values.tls.existingSecrets | compact | len }}
{{- if and $secrets (or (ne $secrets 3) (not .Values.tls.enabled)) }}
{{- fail "tls.existingSecrets needs tls.enabled=true, and the three names server, peer and client" }}
{{- end }}
{{- if and .Values.plainManifest .Values.tls.enabled (not $secrets) }}
{{- fail "certificates name their namespace, so plainManifest needs tls.existingSecrets" }}
{{- end }}
{{- $restore := .Values.restore | default dict }}
{{- range $name, $location := dict "backup" .Values.backup.location "restore" $restore.location }}
{{- $isShared := not (hasPrefix "/" ($location | default "")) }}
{{- range $mount := $.Values.extraVolumeMounts }}
{{- range $.Values.extraVolumes }}
{{- $lasts := and (eq .name $mount.name) (or .persistentVolumeClaim .nfs .csi) (not $mount.subPathExpr) }}
{{- $isShared = or $isShared (and $lasts (hasPrefix (print (clean $mount.mountPath) "/") (print (clean $location) "/"))) }}
{{- end }}
{{- end }}
{{- if not $isShared }}
{{- fail (printf "a path as %s.location must be on a shared volume of extraVolumes and extraVolumeMounts: a persistentVolumeClaim, nfs or csi, without subPathExpr" $name) }}
{{- end }}
{{- end }}
{{- with $restore.location }}
{{- if or (not $.Values.backup.location) (eq (clean .) (clean $.Values.backup.location)) }}
{{- fail "restore.location needs a backup.location that is unused and differs from it, because the restore is recorded there" }}
{{- end }}
{{- if and $restore.identitySecret (not $.Values.backup.recipient) }}
{{- fail "restore.identitySecret needs backup.recipient, or the new archive would have the same data in plain text" }}
{{- end }}
{{- if $.Values.plainManifest }}
{{- fail "plainManifest has no learners, which restore.location needs" }}
{{- end }}
{{- else }}
{{- if values $restore | compact }}
{{- fail "the other values of restore need restore.location" }}
{{- end }}
{{- end }}
{{- range .Values.extraEnvVars }}
{{- if and (eq .name "ETCD_FORCE_NEW_CLUSTER") (not (has (lower (toString .value)) (list "false" "f" "0"))) (gt (int $.Values.replicaCount) 1) }}
{{- fail "remove ETCD_FORCE_NEW_CLUSTER from extraEnvVars, because each pod would become a cluster of its own; after a lost majority, use restore.location" }}
{{- end }}
{{- if regexMatch "^ETCD_(NAME|DATA_DIR|.*_URLS|INITIAL_CLUSTER|AUTO_COMPACTION_RETENTION|AUTO_REJOIN|.*_LEARNERS|REMOVAL_DELAY|STRICT_FIRST_START)$" .name }}
{{- fail (printf "remove %s from extraEnvVars, because the chart sets it" .name) }}
{{- end }}
{{- end }}
{{- range $label, $_ := pick (merge dict (.Values.podLabels | default dict) (.Values.jobs.podLabels | default dict)) "app.kubernetes.io/name" "app.kubernetes.io/instance" }}
{{- fail (printf "podLabels must not set %s, which selects the members" $label) }}
{{- end }}

{{- /* When a release takes over a StatefulSet, the hook can only ask members that run. */}}
{{- with lookup "apps/v1" "StatefulSet" .Release.Namespace (include "quorate.fullname" .) }}
{{- $command := (first .spec.template.spec.containers).command | default list }}
{{- if not (has "--data-dir=/var/lib/etcd/data" $command) }}
{{- fail (printf "the StatefulSet %s keeps its data elsewhere, so the members would begin empty; use another release name" .metadata.name) }}
{{- end }}
{{- if ne $.Values.tls.enabled (has "--listen-peer-urls=https://0.0.0.0:2380" $command) }}
{{- fail "tls.enabled cannot change, because the members would lose each other; keep it, or copy the data to a new release" }}
{{- end }}
{{- $oldLimit := (((first .spec.template.spec.containers).resources).limits).memory }}
{{- if and (not $oldLimit) (eq (toString (($.Values.resources).limits).memory) "1Gi") }}
{{- fail "the members have no memory limit, and may need more than the default of 1Gi; set resources.limits.memory, to 1024Mi if that is enough, or set resources.limits=null" }}
{{- end }}
{{- if and $.Release.IsInstall (ne (int .spec.replicas) (int $.Values.replicaCount)) }}
{{- fail (printf "take the StatefulSet over with replicaCount=%d, and change the size afterwards" (int .spec.replicas)) }}
{{- end }}
{{- end }}
