# docs/guides/helm.md explains the tasks. Of a parent chart's global values, only storageClass is used.

# The number of members: 1, 3, 5 or 7. Change it with `helm upgrade`, and not with `kubectl scale`.
replicaCount: 3

image:
  # Load the image on every node under this name, or give its name in your registry.
  repository: localhost/quorate
  # By default, the appVersion of the chart.
  tag: ""
  pullPolicy: IfNotPresent
imagePullSecrets: []

# The name of the StatefulSet and of the Service for clients. By default it is RELEASE-etcd, or RELEASE-ALIAS. If this is
# no subchart and RELEASE contains "etcd", it is RELEASE. Another name means other volumes, and so another cluster.
fullnameOverride: ""
# Only the certificates from cert-manager need it.
clusterDomain: cluster.local

tls:
  # Mutual TLS for clients and between members. It cannot be changed after the installation.
  enabled: false
  # Secrets with tls.crt, tls.key and ca.crt. Give all three, or none to have cert-manager issue them.
  existingSecrets:
    server: ""
    peer: ""
    client: ""

auth:
  rbac:
    # A Secret with the password of the user root. Naming it enables authentication.
    existingSecret: ""
    existingSecretPasswordKey: etcd-root-password

backup:
  # Where the members keep a continuous backup: s3://, gs:// or az://, or a shared directory from extraVolumes.
  # Each cluster needs its own. A new one begins only if the location can be read, and is unused.
  location: ""
  # A Secret with the variables for that store, such as AWS_ACCESS_KEY_ID.
  existingSecret: ""
  # Such as 36h, 7d, 2w or forever.
  retain: 7d
  # A public key of age. Without it, the archive is not encrypted.
  recipient: ""

# Begins a new cluster with the data of an archive or a snapshot file, once. It has no effect on a cluster that has data.
# Remove these values afterwards, so that no later installation begins with that old state.
restore:
  # It is only read, with the variables of backup.existingSecret. Also set backup.location, to a new place.
  location: ""
  # With a time zone, such as "2026-12-28T14:05:00Z". By default, the newest state.
  time: ""
  # Chooses a history, if the archive has several.
  timeline: ""
  # For an encrypted archive, a Secret with the secret age key under the name "identity". Delete it afterwards.
  # It needs backup.recipient.
  identitySecret: ""

# Kubernetes does not let these change after the installation.
persistence:
  # Raise this if the data may come close to the default quota: see docs/reference/limits.md#disk-space.
  size: 8Gi
  storageClass: ""

# A member sizes its buffers from the memory limit: see docs/reference/memory.md. A CPU limit would delay heartbeats.
resources:
  requests:
    cpu: 250m
    memory: 1Gi
  limits:
    memory: 1Gi

# How much history the members keep, in hours, minutes or seconds.
autoCompactionRetention: 1h
# Further settings of the members, such as {name: ETCD_QUOTA_BACKEND_BYTES, value: "4294967296"}.
extraEnvVars: []
extraVolumes: []
extraVolumeMounts: []

# Leaves the three ids below to a platform that assigns them, as OpenShift does.
omitUserIds: false
podSecurityContext:
  runAsNonRoot: true
  runAsUser: 65532
  runAsGroup: 65532
  fsGroup: 65532
  # Otherwise every mount makes all data files writable for the group.
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile:
    type: RuntimeDefault

# With "hard", each member needs a node of its own. With "soft", the loss of one node can cost the quorum.
podAntiAffinityPreset: hard
nodeSelector: {}
tolerations: []
priorityClassName: ""
podLabels: {}
podAnnotations: {}
# The same for the pods of the hook and of `helm test`.
jobs:
  podLabels: {}
  podAnnotations: {}

pdb:
  # Lets a drain evict only one member at a time.
  create: true

networkPolicy:
  # Lets only members reach the peer port, where no password is asked for.
  enabled: true
  # If false, clients must be pods of this namespace with the label FULLNAME-client: "true".
  allowExternal: true

metrics:
  podMonitor:
    # Adds a PodMonitor and the alerting rules, for the Prometheus operator.
    enabled: false
    additionalLabels: {}

# Renders files for `kubectl apply` in any namespace. They have no hooks, so the size is fixed.
plainManifest: false
