{{- if .Values.networkPolicy.enabled }}
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {{- include "quorate.metadata" (list . "") | nindent 2 }}
spec:
  podSelector:
    matchLabels: {{- include "quorate.selector" . | nindent 6 }}
  policyTypes: [Ingress]
  ingress:
    - ports: [{ port: 2379 }, { port: 2380 }]
      from:
        - podSelector:
            matchLabels: {{- include "quorate.selector" . | nindent 14 }}
    - ports: [{ port: 2379 }]
      {{- if not .Values.networkPolicy.allowExternal }}
      from:
        - podSelector:
            matchLabels:
              {{ include "quorate.fullname" . }}-client: "true"
      {{- end }}
    # These ports have only metrics and probes.
    - ports: [{ port: 2381 }, { port: 2382 }]
{{- end }}
