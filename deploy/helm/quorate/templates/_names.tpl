{{/* Kubernetes and this chart add suffixes, and a label has at most 63 characters. */}}
{{- define "quorate.fullname" -}}
{{- $suffix := ternary "etcd" .Chart.Name (eq .Chart.Name "quorate") -}}
{{- $isEnough := and .Chart.IsRoot (contains "etcd" .Release.Name) -}}
{{- $name := .Values.fullnameOverride | default (ternary .Release.Name (printf "%s-%s" .Release.Name $suffix) $isEnough) -}}
{{- if not (regexMatch "^[a-z]([-a-z0-9]{0,43}[a-z0-9])?$" $name) -}}
{{- fail (printf "%q is not a DNS label of at most 45 characters that begins with a letter; set fullnameOverride" $name) -}}
{{- end -}}
{{- $name -}}
{{- end -}}

{{/* A selector cannot change, so a release named etcd has that of deploy/kubernetes/statefulset.yaml. */}}
{{- define "quorate.selector" -}}
{{- $name := include "quorate.fullname" . -}}
app.kubernetes.io/name: etcd
app.kubernetes.io/instance: {{ ternary "quorate" (printf "quorate-%s" $name) (eq $name "etcd") }}
{{- end -}}

{{/* Takes the context and a suffix for the name. The labels come last, so that a caller can add some. */}}
{{- define "quorate.metadata" -}}
{{- $root := first . -}}
name: {{ include "quorate.fullname" $root }}{{ last . }}
{{- if not $root.Values.plainManifest }}
namespace: {{ $root.Release.Namespace | quote }}
{{- end }}
labels:
  app.kubernetes.io/name: etcd
{{- end -}}

{{- define "quorate.scheme" -}}
{{- ternary "https" "http" .Values.tls.enabled -}}
{{- end -}}

{{/* The domain of the members. The search list of a pod adds that of the cluster. */}}
{{- define "quorate.domain" -}}
{{- include "quorate.fullname" . }}-peers.{{ ternary "$(POD_NAMESPACE)" .Release.Namespace .Values.plainManifest }}.svc
{{- end -}}

{{- define "quorate.endpoint" -}}
{{- include "quorate.scheme" . }}://{{ include "quorate.fullname" . }}.{{ .Release.Namespace }}.svc:2379
{{- end -}}

{{/* The wanted members, in the form of --initial-cluster. */}}
{{- define "quorate.members" -}}
{{- $domain := ternary "$(DOMAIN)" (include "quorate.domain" .) .Values.plainManifest -}}
{{- range $number := until (int .Values.replicaCount) -}}
{{- $name := printf "%s-%d" (include "quorate.fullname" $) $number -}}
{{- if $number }},{{ end }}{{ $name }}={{ include "quorate.scheme" $ }}://{{ $name }}.{{ $domain }}:2380
{{- end -}}
{{- end -}}

{{/* Takes the context and one of server, peer and client. */}}
{{- define "quorate.tlsSecret" -}}
{{- get (first .).Values.tls.existingSecrets (last .) | default (printf "%s-%s-tls" (include "quorate.fullname" (first .)) (last .)) -}}
{{- end -}}
