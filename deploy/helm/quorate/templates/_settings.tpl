{{/*
Each template begins with this. It adds two fields to the context, once:

- .Settings has the values, with Bitnami's spellings and the defaults that depend on other values. An upgrade with
  --reuse-values lacks the defaults of newer keys, so no template may rely on those of values.yaml.
- .Live has objects of the cluster. `helm template` and Argo CD find none, so the safety of data never rests on them.
*/}}
{{- define "quorate.prepare" -}}
{{- if not .Settings -}}
{{- range list "image" "tls" "backup" "jobs" "persistence" "podSecurityContext" "pdb" "networkPolicy" "metrics" "auth" "replicaCount" "clusterDomain" "plainManifest" -}}
{{- if not (hasKey $.Values .) -}}
{{- fail (printf "the value %s is missing. Do not set it to null, and do not give --reuse-values when you come from another chart" .) -}}
{{- end -}}
{{- end -}}
{{- $it := toJson .Values | fromJson -}}
{{- range list "affinity" "containerSecurityContext" "global" "persistentVolumeClaimRetentionPolicy" "resources" "restore" "service" "serviceAccount" "volumePermissions" -}}
{{- $_ := set $it . (get $it . | default dict) -}}
{{- end -}}
{{- /* Only a parent that was written for Bitnami's chart sets this old key, or calls this chart etcd. */ -}}
{{- $_ := set $it "hasBitnamiParent" (and (not .Chart.IsRoot) (hasKey $it.service "port")) -}}
{{- $_ = set $it "standsForBitnami" (or $it.hasBitnamiParent (and (not .Chart.IsRoot) (eq .Chart.Name "etcd"))) -}}
{{- $_ = set $it "isLikeBitnami" (or $it.takeOverBitnami $it.hasBitnamiParent) -}}
{{- $_ = set . "Settings" $it -}}
{{- range list "expand" "live" "auth" "storage" "ids" "resources" "others" "access" -}}
{{- include (print "quorate.prepare." .) $ -}}
{{- end -}}
{{- end -}}
{{- end -}}

{{/* Bitnami's chart evaluates these values as templates. Elsewhere, braces in an annotation are meant as they are. */}}
{{- define "quorate.prepare.expand" -}}
{{- range $key := list "affinity" "commonAnnotations" "commonLabels" "extraEnvVars" "extraEnvVarsCM" "extraEnvVarsSecret" "extraVolumeMounts" "extraVolumes" "initContainers" "networkPolicy" "nodeSelector" "persistence" "podAnnotations" "podLabels" "service" "serviceAccount" "sidecars" "tolerations" "topologySpreadConstraints" -}}
{{- $text := pick $.Settings $key | toYaml -}}
{{- if and $.Settings.isLikeBitnami (contains "{{" $text) -}}
{{- $_ := set $.Settings $key (get (tpl $text $ | fromYaml) $key) -}}
{{- end -}}
{{- end -}}
{{- end -}}

{{/* The StatefulSet with this name is either "own" or "foreign". The claims are read only if it is not our own. */}}
{{- define "quorate.prepare.live" -}}
{{- $name := include "quorate.fullname" . -}}
{{- $live := dict "container" dict "claims" list "list" dict -}}
{{- with lookup "apps/v1" "StatefulSet" .Release.Namespace $name -}}
{{- $_ := set $live "container" (first .spec.template.spec.containers) -}}
{{- $isOwn := has "--data-dir=/var/lib/etcd/data" ($live.container.command | default list) -}}
{{- $_ = set $live (ternary "own" "foreign" $isOwn) . -}}
{{- end -}}
{{- /* The pods outlast their StatefulSet while the volumes are enlarged. */ -}}
{{- range $ordinal := until (ternary 1 7 (not (empty $live.own))) -}}
{{- $pod := (($live.own).spec).template | default (lookup "v1" "Pod" $.Release.Namespace (printf "%s-%d" $name $ordinal)) -}}
{{- range dig "spec" "containers" list $pod -}}
{{- if has "--data-dir=/var/lib/etcd/data" (.command | default list) }}{{ $_ := set $live "member" . }}{{ end -}}
{{- end -}}
{{- end -}}
{{- $_ := set $live "record" (lookup "v1" "ConfigMap" .Release.Namespace (print $name "-members")) -}}
{{- if not $live.own -}}
{{- $_ := set $live "list" $live.record -}}
{{- range until 7 -}}
{{- with lookup "v1" "PersistentVolumeClaim" $.Release.Namespace (printf "data-%s-%d" $name .) -}}
{{- $_ = set $live "claims" (append $live.claims .) -}}
{{- end -}}
{{- end -}}
{{- end -}}
{{- $_ := set $live "isTakeover" (and .Settings.takeOverBitnami (not .Settings.returnToBitnami) (or $live.foreign $live.claims)) -}}
{{- $_ = set . "Live" $live -}}
{{- end -}}

{{/* Sets .Settings.root and .Settings.jwt. Each is empty, or has a Secret, a key in it, and the value if this chart writes it. */}}
{{- define "quorate.prepare.auth" -}}
{{- $name := include "quorate.fullname" . -}}
{{- $rbac := .Settings.auth.rbac -}}
{{- $isAsked := or $rbac.create $rbac.enabled -}}
{{- $isUnstated := not (or (hasKey $rbac "create") (hasKey $rbac "enabled")) -}}
{{- $root := dict -}}
{{- if or $isAsked (and $isUnstated (or $rbac.existingSecret $rbac.rootPassword .Settings.takeOverBitnami)) -}}
{{- $root = dict "secret" $rbac.existingSecret "key" ($rbac.existingSecretPasswordKey | default "etcd-root-password") -}}
{{- if not $rbac.existingSecret -}}
{{- $stored := dig "data" "etcd-root-password" "" (lookup "v1" "Secret" .Release.Namespace $name) | b64dec -}}
{{- $root = dict "secret" $name "key" "etcd-root-password" "stored" $stored "value" ($rbac.rootPassword | default $stored) -}}
{{- end -}}
{{- end -}}
{{- $_ := set .Settings "root" $root -}}

{{- /*
Bitnami's scripts may never have used their password, so a takeover leaves authentication as the data has it. A password
that is given later does enable it.
*/ -}}
{{- $running := toJson .Live.member -}}
{{- $isLater := and .Live.member (or (contains "--initial-root-password-file" $running) (not (contains "/etc/etcd/root" $running))) -}}
{{- $_ = set .Settings "enablesAuth" (and $root (or (not .Settings.takeOverBitnami) $isLater)) -}}

{{- $token := .Settings.auth.token | default dict -}}
{{- $key := $token.privateKey | default dict -}}
{{- $isDefault := or $key.existingSecret (and $root (or $isAsked .Settings.isLikeBitnami)) -}}
{{- $jwt := dict -}}
{{- if and (dig "enabled" true $token) (eq ($token.type | default (ternary "jwt" "simple" (not (empty $isDefault)))) "jwt") -}}
{{- $jwt = dict "secret" ($key.existingSecret | default (print $name "-jwt-token")) "key" ($key.filename | default "jwt-token.pem") -}}
{{- $_ = set $jwt "method" ($token.signMethod | default "RS256") -}}
{{- $_ = set $jwt "ttl" ($token.ttl | default "10m") -}}
{{- if not $key.existingSecret -}}
{{- $stored := dig "data" $jwt.key "" (lookup "v1" "Secret" .Release.Namespace $jwt.secret) | b64dec -}}
{{- $isCurve := eq $jwt.method "ES256" -}}
{{- if not (or $isCurve (regexMatch "^[RP]S" $jwt.method)) -}}
{{- fail (printf "the chart generates no key for %s; name one in auth.token.privateKey.existingSecret" $jwt.method) -}}
{{- end -}}
{{- if or (not $stored) (ne $isCurve (contains "BEGIN EC" $stored)) -}}
{{- $stored = genPrivateKey (ternary "ecdsa" "rsa" $isCurve) -}}
{{- end -}}
{{- $_ = set $jwt "value" $stored -}}
{{- end -}}
{{- end -}}
{{- $_ = set .Settings "jwt" $jwt -}}
{{- end -}}

{{/* Sets .Settings.claim to the template of the claims, or leaves it empty. */}}
{{- define "quorate.prepare.storage" -}}
{{- $wanted := .Settings.persistence -}}
{{- if dig "enabled" true $wanted -}}
{{- $modes := $wanted.accessModes | default (list ($wanted.accessMode | default "ReadWriteOnce")) -}}
{{- $spec := dict "accessModes" $modes "volumeMode" "Filesystem" "resources" (dict "requests" (dict "storage" $wanted.size)) -}}
{{- $class := $wanted.storageClass | default .Settings.global.storageClass -}}
{{- $old := first (((.Live.own).spec).volumeClaimTemplates | default list) -}}
{{- if and $old (not $class) -}}
{{- /* A default applies to new claims only. */ -}}
{{- $spec = merge $spec (pick $old.spec "storageClassName") -}}
{{- else -}}
{{- with $class | default (and .Settings.isLikeBitnami .Settings.global.defaultStorageClass) -}}
{{- $_ := set $spec "storageClassName" (ternary "" . (eq . "-")) -}}
{{- end -}}
{{- end -}}
{{- with $wanted.selector }}{{ $_ := set $spec "selector" . }}{{ end -}}
{{- $metadata := dict "name" "data" -}}
{{- range $field := list "labels" "annotations" -}}
{{- with get $wanted $field }}{{ $_ := set $metadata $field . }}{{ end -}}
{{- end -}}
{{- $stored := dict "apiVersion" "v1" "kind" "PersistentVolumeClaim" "status" (dict "phase" "Pending") -}}
{{- $_ := set .Settings "claim" (merge $stored (dict "metadata" $metadata "spec" $spec)) -}}
{{- end -}}
{{- end -}}

{{/* Bitnami's files belong to the user 1001. Its chart has the user in the context of the container. */}}
{{- define "quorate.prepare.ids" -}}
{{- $context := omit .Settings.podSecurityContext "enabled" -}}
{{- $container := .Settings.containerSecurityContext -}}
{{- range $id := list "runAsUser" "runAsGroup" "fsGroup" -}}
{{- if and $.Settings.takeOverBitnami (eq (int (get $context $id)) 65532) -}}
{{- $_ := set $context $id 1001 -}}
{{- end -}}
{{- if and (dig "enabled" true $container) (hasKey $container $id) -}}
{{- $_ := set $context $id (get $container $id) -}}
{{- end -}}
{{- if or $.Settings.omitUserIds (and (eq $id "fsGroup") (not (dig "enabled" true $.Settings.podSecurityContext))) -}}
{{- $_ := unset $context $id -}}
{{- end -}}
{{- end -}}
{{- $_ := set .Settings "podSecurityContext" $context -}}

{{- $strict := dict "allowPrivilegeEscalation" false "readOnlyRootFilesystem" true "capabilities" (dict "drop" (list "ALL")) -}}
{{- if dig "enabled" true $container -}}
{{- range $field, $value := omit $container "enabled" "runAsUser" "runAsGroup" -}}
{{- $_ = set $strict $field $value -}}
{{- end -}}
{{- end -}}
{{- $_ = set .Settings "containerSecurityContext" $strict -}}
{{- end -}}

{{/* Kubernetes rejects a request above its limit, so whichever of the two is the default gives way. */}}
{{- define "quorate.prepare.resources" -}}
{{- $defaults := dict "requests" (dict "cpu" "250m" "memory" "1Gi") "limits" (dict "memory" "1Gi") -}}
{{- $it := .Settings.resources -}}
{{- if and .Settings.takeOverBitnami (deepEqual $it $defaults) -}}
{{- /* Larger requests might not fit on the nodes that have the volumes, and the data might not fit a new limit. */ -}}
{{- $it = dig "resources" (dict "requests" (dict "cpu" "100m" "memory" "128Mi")) .Live.container -}}
{{- end -}}
{{- range $kind, $limit := $it.limits -}}
{{- $request := dig "requests" $kind 0 $it -}}
{{- if gt (include "quorate.quantity" $request | float64) (include "quorate.quantity" $limit | float64) -}}
{{- if eq (toString $request) (get $defaults.requests $kind) -}}
{{- $_ := set $it.requests $kind $limit -}}
{{- else if eq (toString $limit) (get $defaults.limits $kind) -}}
{{- $_ := set $it.limits $kind $request -}}
{{- else -}}
{{- fail (printf "resources.requests.%s is above resources.limits.%s; lower the request or raise the limit" $kind $kind) -}}
{{- end -}}
{{- end -}}
{{- end -}}
{{- $_ := set .Settings "resources" $it -}}
{{- end -}}

{{- define "quorate.prepare.others" -}}
{{- $it := .Settings -}}
{{- $_ := set $it "podAntiAffinityPreset" ($it.podAntiAffinityPreset | default (ternary "soft" "hard" (not (empty $it.isLikeBitnami)))) -}}
{{- /* Bitnami's chart keeps all history by default, and a compaction cannot be undone. */ -}}
{{- $retention := dig "autoCompactionRetention" "" $it | toJson | trimAll "\"" -}}
{{- $_ = set $it "autoCompactionRetention" ($retention | default (ternary "0" "1h" (not (empty $it.takeOverBitnami)))) -}}
{{- $_ = set $it "port" ($it.service.port | default ($it.service.ports).client | default 2379 | int) -}}
{{- $_ = set $it.serviceAccount "create" (dig "create" (not (empty $it.serviceAccount.annotations)) $it.serviceAccount) -}}

{{- $_ = set $it "account" ($it.serviceAccount.name | default (and $it.serviceAccount.create (include "quorate.fullname" .))) -}}
{{- $_ = set $it "scrapesArchiver" (and $it.backup.location $it.metrics.podMonitor.enabled) -}}
{{- $_ = set $it "recipient" (ternary "" $it.backup.recipient (eq (toString $it.backup.recipient) "none")) -}}

{{- $secrets := list -}}
{{- $global := ternary $it.global.imagePullSecrets list (kindIs "slice" $it.global.imagePullSecrets) -}}
{{- range concat ($it.imagePullSecrets | default list) ($it.image.pullSecrets | default list) $global -}}
{{- $secrets = append $secrets (ternary . (dict "name" .) (kindIs "map" .)) -}}
{{- end -}}
{{- $_ = set $it "imagePullSecrets" (uniq $secrets) -}}

{{- $names := list -}}
{{- range $it.extraEnvVars }}{{ $names = append $names .name }}{{ end -}}
{{- $_ = set $it "extraEnvNames" $names -}}
{{- end -}}

{{/*
Sets .Settings.clients to those that the network admits: "all", "labelled" or "namespace". .Settings.isClosedByDefault
says that nobody has chosen the last.
*/}}
{{- define "quorate.prepare.access" -}}
{{- $it := .Settings -}}
{{- $chosen := get (dict "true" "all" "false" "labelled" "namespace" "namespace") (toString $it.networkPolicy.allowExternal) -}}
{{- $hasOpenPolicy := or $it.tls.enabled $it.takeOverBitnami $it.standsForBitnami -}}
{{- $_ := set $it "isOpenByDefault" (or $hasOpenPolicy $it.root) -}}
{{- $_ = set $it "isExposed" (or (ne ($it.service.type | default "ClusterIP") "ClusterIP") (not (empty $it.service.externalIPs))) -}}
{{- $_ = set $it "isOpenByPassword" (and $it.root (not $hasOpenPolicy) (not $chosen)) -}}
{{- $_ = set $it "isClosedByDefault" (and $it.networkPolicy.enabled (not $chosen) (not $it.isOpenByDefault)) -}}
{{- $_ = set $it "clients" (ternary "namespace" (and $it.networkPolicy.enabled $chosen | default "all") (not (empty $it.isClosedByDefault))) -}}
{{- end -}}

{{- define "quorate.chooseClients" -}}
this release has no TLS or password, so it would admit only its own namespace, and clients elsewhere would be cut off. Set networkPolicy.allowExternal to "namespace" if there are none, or to true to keep it open to every pod
{{- end -}}

{{/* The number that a quantity of Kubernetes stands for. */}}
{{- define "quorate.quantity" -}}
{{- $unit := regexFind "[A-Za-z]*$" (toString .) -}}
{{- $factors := dict "m" 1e-3 "k" 1e3 "M" 1e6 "G" 1e9 "T" 1e12 "Ki" 0x400 "Mi" 0x100000 "Gi" 0x40000000 "Ti" 0x10000000000 -}}
{{- mulf (trimSuffix $unit (toString .)) (get $factors $unit | default 1) -}}
{{- end -}}

{{/* Takes a map and a path such as "a.b". Renders the value as JSON, or nothing if it is missing. */}}
{{- define "quorate.at" -}}
{{- $value := first . -}}
{{- $exists := true -}}
{{- range splitList "." (last .) -}}
{{- $exists = and $exists (kindIs "map" $value) (hasKey $value .) -}}
{{- if $exists }}{{ $value = get $value . }}{{ end -}}
{{- end -}}
{{- if $exists }}{{ toJson $value }}{{ end -}}
{{- end -}}

{{/* The keys that this chart does not know, separated by spaces. */}}
{{- define "quorate.unknownKeys" -}}
{{- $table := .Files.Get "files/bitnami.yaml" | fromYaml -}}
{{- range keys .Values | sortAlpha -}}
{{- if not (or (has . $table.known) (has . $table.unused) (hasKey $table.refused .)) }}{{ . }} {{ end -}}
{{- end -}}
{{- end -}}
