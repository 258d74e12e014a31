# One object of each common kind. Controllers add pods, ReplicaSets, endpoints, revisions and events.
apiVersion: v1
kind: Namespace
metadata: {name: shop}
---
apiVersion: v1
kind: ServiceAccount
metadata: {name: web, namespace: shop}
automountServiceAccountToken: false
imagePullSecrets: [{name: registry}]
---
apiVersion: v1
kind: Secret
metadata: {name: database, namespace: shop}
stringData: {user: admin, password: hunter2, empty: ""}
---
apiVersion: v1
kind: ConfigMap
metadata: {name: texts, namespace: shop}
binaryData: {bytes: AP8B}
data:
  "y": "no"
  "1": "010"
  numbers: "1_000"
  exponent: "1e3"
  hex: "0x1F"
  minutes: "12:30"
  date: "2026-01-02"
  infinity: ".inf"
  nothing: "~"
  empty: ""
  address: 10.0.0.1
  comment: "a #b"
  pair: "a: b"
  item: "- a"
  separator: "---"
  spaces: " a "
  quotes: "\"a\" 'b' \\c"
  controls: "\e[2J\a\r\0\x7f\N\L\u202e"
  unicode: "größe 😀"
  block: "first\n\n  indented \n\ttab\n---\n# last\n"
  unterminated: "first\nsecond"
  newlines: "first\n\n"
  indented: " first\nsecond\n"
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: web, namespace: shop}
spec:
  replicas: 2
  selector: {matchLabels: {app: web}}
  strategy: {rollingUpdate: {maxSurge: 50%, maxUnavailable: 0}}
  template:
    metadata: {labels: {app: web}}
    spec:
      serviceAccountName: web
      nodeName: worker
      securityContext: {runAsUser: 0, runAsNonRoot: false}
      tolerations: [{operator: Exists, effect: NoExecute, tolerationSeconds: -1}]
      containers:
      - name: web
        image: nginx:1.27
        args: [--port=80, ""]
        ports: [{name: http, containerPort: 80}]
        env: [{name: PASSWORD, valueFrom: {secretKeyRef: {name: database, key: password}}}]
        envFrom: [{configMapRef: {name: texts}}]
        resources: {requests: {cpu: 100m, memory: 64Mi}, limits: {cpu: "1"}}
        livenessProbe: {httpGet: {path: /, port: http}}
        readinessProbe: {tcpSocket: {port: 80}}
        volumeMounts: [{name: cache, mountPath: /cache}]
      volumes:
      - {name: cache, emptyDir: {}}
      - {name: texts, configMap: {name: texts, defaultMode: 0}}
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: database, namespace: shop}
spec:
  selector: {matchLabels: {app: database}}
  template: {metadata: {labels: {app: database}}, spec: {containers: [{name: main, image: postgres}]}}
  volumeClaimTemplates:
  - metadata: {name: data}
    spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}
---
apiVersion: apps/v1
kind: DaemonSet
metadata: {name: agent, namespace: shop}
spec:
  selector: {matchLabels: {app: agent}}
  template: {metadata: {labels: {app: agent}}, spec: {containers: [{name: main, image: agent}]}}
---
apiVersion: batch/v1
kind: Job
metadata: {name: import, namespace: shop}
spec:
  backoffLimit: 0
  template: {spec: {restartPolicy: Never, containers: [{name: main, image: import}]}}
---
apiVersion: batch/v1
kind: CronJob
metadata: {name: report, namespace: shop}
spec:
  schedule: "*/5 * * * *"
  suspend: true
  jobTemplate: {spec: {template: {spec: {restartPolicy: Never, containers: [{name: main, image: report}]}}}}
---
apiVersion: v1
kind: Service
metadata: {name: web, namespace: shop}
spec: {type: NodePort, selector: {app: web}, ports: [{port: 80, targetPort: http}]}
---
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata: {name: web, namespace: shop}
spec:
  rules:
  - host: "*.example.com"
    http: {paths: [{path: /, pathType: Prefix, backend: {service: {name: web, port: {number: 80}}}}]}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {name: web, namespace: shop}
spec: {podSelector: {}, ingress: [{}, {from: [{ipBlock: {cidr: 10.0.0.0/8}}], ports: [{port: 80}]}]}
---
apiVersion: autoscaling/v2
kind: HorizontalPodAutoscaler
metadata: {name: web, namespace: shop}
spec:
  scaleTargetRef: {apiVersion: apps/v1, kind: Deployment, name: web}
  maxReplicas: 5
  metrics: [{type: Resource, resource: {name: cpu, target: {type: AverageValue, averageValue: 500m}}}]
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: {name: web, namespace: shop}
spec: {minAvailable: 1, selector: {matchLabels: {app: web}}}
---
apiVersion: v1
kind: Node
metadata: {name: worker}
spec: {podCIDR: 10.244.0.0/24}
status: {capacity: {cpu: "2", memory: 4Gi}, addresses: [{type: InternalIP, address: 10.0.0.7}]}
---
apiVersion: v1
kind: PersistentVolume
metadata: {name: disk}
spec: {capacity: {storage: 1Gi}, accessModes: [ReadWriteOnce], csi: {driver: example.com, volumeHandle: "7"}}
---
apiVersion: storage.k8s.io/v1
kind: StorageClass
metadata: {name: fast}
provisioner: example.com
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata: {name: without-rules, namespace: shop}
---
apiVersion: v1
kind: PodTemplate
metadata: {name: encrypted, namespace: shop}
template: {spec: {containers: [{name: main, image: hidden}]}}
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata: {name: widgets.example.com}
spec:
  group: example.com
  scope: Namespaced
  names: {kind: Widget, plural: widgets}
  versions:
  - name: v1
    served: true
    storage: true
    schema:
      openAPIV3Schema:
        type: object
        properties:
          spec: {type: object, x-kubernetes-preserve-unknown-fields: true}
