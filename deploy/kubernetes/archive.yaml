# Continuous backup of the cluster of statefulset.yaml to S3. See docs/guides/backup.md. In the same namespace:
#
#   kubectl create secret generic etcd-archive --namespace NAMESPACE --from-env-file archive.env
#   kubectl apply --namespace NAMESPACE -f deploy/kubernetes/archive.yaml
#
# This file does not define the Secret, so that applying it again cannot overwrite the keys. archive.env has:
#
#   ARCHIVE_LOCATION=s3://BUCKET/PREFIX
#   AWS_ENDPOINT_URL=https://s3.example.com
#   AWS_REGION=us-east-1
#   AWS_ACCESS_KEY_ID=...
#   AWS_SECRET_ACCESS_KEY=...
#
# If authentication is enabled, add ETCDCTL_USER=root:PASSWORD.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: etcd-archive
  labels:
    app.kubernetes.io/name: etcd-archive
spec:
  replicas: 1
  # Two archivers can share a location. The old pod stops only when the new one is ready.
  strategy:
    rollingUpdate: { maxSurge: 1, maxUnavailable: 0 }
  selector:
    # The Services and the disruption budget of the members must not select this pod.
    matchLabels: &labels
      app.kubernetes.io/name: etcd-archive
      app.kubernetes.io/instance: quorate
  template:
    metadata:
      labels: *labels
    spec:
      enableServiceLinks: false
      automountServiceAccountToken: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        fsGroup: 65532
        seccompProfile:
          type: RuntimeDefault
      containers:
        - name: archive
          # Load the image on every node under this name, or replace the name with that in your registry.
          image: localhost/quorate:0.1.0
          imagePullPolicy: IfNotPresent
          command:
            - etcdctl
            # With the name of each member, the archiver can leave one that is cut off.
            - --endpoints=http://etcd-0.etcd-peers:2379,http://etcd-1.etcd-peers:2379,http://etcd-2.etcd-peers:2379
            - archive
            - run
            - $(ARCHIVE_LOCATION)
            - --retain=7d
            - --temp-dir=/tmp
            - --listen-metrics=0.0.0.0:2382
            # The archive contains every key and password hash. To encrypt it:
            # - --recipient=age1...
          envFrom:
            - secretRef: { name: etcd-archive }
          ports:
            - { name: metrics, containerPort: 2382 }
          # There is no liveness probe. /health fails while the store or the cluster is down, and a restart would lose
          # the changes that wait for their upload.
          readinessProbe:
            httpGet: { path: /health, port: metrics }
            periodSeconds: 10
            timeoutSeconds: 10
          resources:
            requests:
              cpu: 100m
              memory: 128Mi
              # Twice a snapshot at the default quota of 2 GiB, and 1 GiB of waiting changes.
              ephemeral-storage: 5Gi
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: [ALL]
          volumeMounts:
            - { name: temp, mountPath: /tmp }
      volumes:
        - name: temp
          emptyDir: {}
