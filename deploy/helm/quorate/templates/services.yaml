# Gives each member a DNS name that outlives its address.
apiVersion: v1
kind: Service
metadata: {{- include "quorate.metadata" (list . "-peers") | nindent 2 }}
spec:
  clusterIP: None
  # A member becomes ready only after it has reached the others.
  publishNotReadyAddresses: true
  selector: {{- include "quorate.selector" . | nindent 4 }}
  ports:
    - { name: peer, port: 2380, targetPort: peer }
    - { name: metrics, port: 2381, targetPort: metrics }
---
# Sends clients to the members that are ready.
apiVersion: v1
kind: Service
metadata: {{- include "quorate.metadata" (list . "") | nindent 2 }}
spec:
  selector: {{- include "quorate.selector" . | nindent 4 }}
  ports:
    - { name: client, port: 2379, targetPort: client }
