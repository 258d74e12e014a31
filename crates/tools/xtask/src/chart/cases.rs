//! Values with what the chart renders for them, or with its reason for refusing them. The cases that need a running
//! cluster are in the step `install`.

use super::helm::{CHART, helm};
use crate::shell;
use anyhow::{Result, ensure};
use std::fs;
use std::process::Command;

const PARENT: &str = "compat/charts/parent";
const BACKUP_VOLUME: &str = "extraVolumes[0].name=b,extraVolumes[0].nfs.path=/,\
    extraVolumeMounts[0].name=b,extraVolumeMounts[0].mountPath=/backup";
const S3: &str = "backup.location=s3://b,backup.recipient=none";
/// The rule of the network policy for the clients, if it admits the namespace, and if it admits all.
const CLOSED: &str = "- ports: [{ port: 2379, protocol: TCP }] from: - podSelector: {}";
const OPEN: &str = "- ports: [{ port: 2379, protocol: TCP }] #";
const TAKEOVER: &str = "takeOverBitnami=true,auth.rbac.create=false";

/// The parts that the output has, with each run of white space as one space. One that begins with `!` is absent.
type Parts = &'static [&'static str];

/// Each case has the arguments of `--set`, and the parts of the manifest.
#[rustfmt::skip]
const RENDERED: &[(&[&str], Parts)] = &[
    (&[], &["retention=1h", "serviceName: etcd-peers", "requiredDuring", "!--auth-token", "kind: Pod metadata: name: etcd-test"]),
    (&[BACKUP_VOLUME, "backup.location=/backup/a,backup.recipient=none"], &["--archive-location=/backup/a", "!--archive-recipient"]),
    (&[S3, "backup.recipient=age1key"], &["--archive-recipient=age1key"]),
    (&["extraEnvVars[0].name=ETCD_FORCE_NEW_CLUSTER,replicaCount=1"], &["- name: ETCD_FORCE_NEW_CLUSTER"]),
    (&["autoCompactionMode=revision,autoCompactionRetention=1000000"], &["retention=1000000 - --auto-compaction-mode=revision"]),
    (&["autoCompactionRetention=0"], &["retention=0 "]),

    (&["resources.limits.memory=512Mi"], &["limits: memory: 512Mi requests: cpu: 250m memory: 512Mi"]),
    (&["resources.requests.memory=2Gi"], &["limits: memory: 2Gi requests: cpu: 250m memory: 2Gi"]),
    (&["resources.limits.memory=1G,resources.limits.cpu=0.1"], &["requests: cpu: \"0.1\" memory: 1G "]),
    (&["resources.limits.memory=4Gi"], &["limits: memory: 4Gi requests: cpu: 250m memory: 1Gi"]),
    (&["resources.requests.memory=2Gi,resources.limits=null"], &["resources: requests: cpu: 250m memory: 2Gi"]),

    (&["serviceAccount.annotations.role=backup"], &["annotations: role: backup", "serviceAccountName: \"etcd\""]),
    (&[S3, "serviceAccount.name=mine"], &["Name: \"mine\"", ",--cloud-credentials", "!kind: ServiceAccount"]),
    (&[S3], &["!--cloud-credentials"]),
    (&["affinity.nodeAffinity.a=b"], &["affinity: nodeAffinity: a: b podAntiAffinity:"]),
    (&["affinity.podAntiAffinity.a=b"], &["affinity: podAntiAffinity: a: b topologySpread"]),
    (&["service.type=NodePort,service.nodePorts.client=31379,tls.enabled=true"], &["type: \"NodePort\"", "nodePort: 31379"]),
    (&["service.ports.client=80"], &["port: 80, targetPort: client", "--endpoints=http://etcd.default.svc:80 "]),
    (&["global.imagePullSecrets[0]=a,imagePullSecrets[0].name=b"], &[r#"imagePullSecrets: [{"name":"b"},{"name":"a"}]"#]),
    (&["global.imageRegistry=mirror"], &["image: localhost/quorate:"]),
    (&["global.imageRegistry=mirror,image.registry=r,image.repository=q,image.digest=sha256:1"], &["image: mirror/q@sha256:1"]),

    (&["auth.rbac.existingSecret=root"], &["secretName: \"root\"", "!--auth-token", "!kind: Secret"]),
    (&["auth.rbac.create=true,auth.rbac.rootPassword=abc,auth.token.type=simple"], &["\"etcd-root-password\": \"YWJj\""]),
    (&["auth.rbac.create=false,auth.rbac.rootPassword=abc"], &["!--initial-root-password-file"]),
    (&["auth.token.privateKey.existingSecret=key"], &["sign-method=RS256,ttl=10m", "secretName: \"key\"", "!kind: Secret"]),
    (&["auth.token.type=jwt,auth.token.signMethod=ES256"], &["name: etcd-jwt-token", "checksum/token-secret"]),

    (&["persistence.enabled=false"], &["name: data, emptyDir", "!volumeClaimTemplates"]),
    (&["persistence.storageClass=-,persistence.labels.a=b"], &["labels: a: b name: data", "storageClassName: \"\""]),
    (&["global.defaultStorageClass=fast,global.imagePullSecrets=a"], &["!storageClassName"]),
    (&[TAKEOVER, "global.defaultStorageClass=fast"], &["storageClassName: fast", "!memory: 1Gi"]),
    (&["networkPolicy.allowExternal=false,networkPolicy.ingressNSMatchLabels.a=b"], &[r#"namespaceSelector: { matchLabels: {"a":"b"}"#]),
    (&[], &[CLOSED, "quorate/unprotected: ", "clients: namespace", r#"["etcdutl","chart-hook","check-clients","#]),
    (&["networkPolicy.allowExternal=namespace,tls.enabled=true"], &[CLOSED, "!check-clients"]),
    (&["networkPolicy.allowExternal=true,service.type=LoadBalancer"], &[OPEN, "clients: all", "!check-clients"]),
    (&["networkPolicy.enabled=false"], &["!kind: NetworkPolicy", "clients: all", "!check-clients"]),
    (&["tls.enabled=true"], &[OPEN, "!check-clients"]),
    (&["auth.rbac.existingSecret=root,service.type=LoadBalancer"], &[CLOSED, "name: etcd-open", "!quorate/unprotected: ", "--initial-root-password-file"]),
    (&["service.type=LoadBalancer,networkPolicy.allowExternal=false,networkPolicy.extraIngress[0].a=b"], &["- a: b"]),
    (&["takeOverBitnami=true,auth.rbac.existingSecret=root"], &["--check-settings", "!--initial-root-password-file", r#":2379","PREVIOUS_PASSWORD"]"#, r#"password: "true""#]),
    (&[TAKEOVER, "service.type=NodePort"], &[OPEN, "!check-clients", r#":2379","PREVIOUS_EXPOSED"]"#, r#"exposed: "true""#]),
    (&[TAKEOVER, "service.type=NodePort,networkPolicy.allowExternal=true"], &["!check-auth"]),
    (&["networkPolicy.allowExternalEgress=false"], &["[Ingress, Egress]", "port: 53"]),

    (&[TAKEOVER], &["etcd-0.etcd-headless.default.svc.cluster.local:2380", "runAsUser: 1001", "retention=0 ", "preferredDuring"]),
    (&[TAKEOVER, "containerSecurityContext.runAsUser=7"], &["runAsUser: 7", "!runAsUser: 1001"]),
    (&[TAKEOVER, "returnToBitnami=true"], &["claimName: data-etcd-2", "!kind: StatefulSet"]),
];

/// The same with a part of the error.
#[rustfmt::skip]
const REFUSED: &[(&[&str], &str)] = &[
    (&[BACKUP_VOLUME, "backup.location=/backups"], "shared volume"),
    (&[BACKUP_VOLUME, "backup.location=/var/lib/etcd/a"], "shared volume"),
    (&[BACKUP_VOLUME, "backup.location=/backup/a,extraVolumeMounts[0].subPathExpr=$(POD_NAME)"], "shared volume"),
    (&[BACKUP_VOLUME, "backup.location=/backup/a,extraVolumes[0].nfs=null,extraVolumes[0].hostPath.path=/"], "shared volume"),
    (&["backup.location=s3://b"], "set backup.recipient"),
    (&["service.type=LoadBalancer"], "full access"),
    (&["service.type=NodePort,networkPolicy.enabled=false"], "full access"),
    (&["service.externalIPs[0]=192.0.2.1,networkPolicy.allowExternal=namespace"], "full access"),
    (&["namespaceOverride=other"], "give Helm that namespace"),
    (&["extraEnvVars[0].name=ETCD_FORCE_NEW_CLUSTER"], "a cluster of its own"),
    (&["networkPolicy.extraEgress[0].a=b"], "allowExternalEgress"),
    (&[TAKEOVER, "extraEnvVars[0].name=ETCD_ROOT_PASSWORD"], "auth.rbac.existingSecret"),
    (&["autoCompactionMode=revision"], "a number of revisions"),
    (&["resources.requests.memory=3Gi,resources.limits.memory=2Gi"], "above resources.limits.memory"),
    (&["resources.limits.memory=512m"], "write Mi"),
    (&["tls=null"], "--reuse-values"),
    (&["backups.location=s3://bucket"], "no value backups"),
    (&["image.repository=bitnamilegacy/etcd"], "an image of etcd"),
    (&["auth.rbac.create=true"], "password of root is unknown"),
    (&["auth.rbac.allowNoneAuthentication=false"], "needs auth.rbac.create"),
    (&["auth.rbac.rootPasword=a"], "rootPasword"),
    (&["auth.tls.enabled=true"], "needs tls.enabled"),
    (&["auth.client.secureTransport=true"], "auth.client.secureTransport"),
    (&["auth.peer.secureTransport=true"], "auth.peer.secureTransport"),
    (&["disasterRecovery.enabled=true"], "backup.location"),
    (&["startFromSnapshot.enabled=true"], "restore.location"),
    (&["configuration=a"], "extraEnvVars"),
    (&["persistence.existingClaim=a"], "existingClaim"),
    (&["networkPolicy.addExternalClientAccess=true"], "addExternalClientAccess"),
    (&["takeOverBitnami=true"], "password of root is unknown"),
    (&[TAKEOVER, "tls.enabled=true"], "does not work with tls.enabled"),
    (&[TAKEOVER, "returnToBitnami=true,persistentVolumeClaimRetentionPolicy.whenDeleted=Delete"], "claims would be deleted"),
    (&["returnToBitnami=true"], "needs takeOverBitnami"),
];

/// Each case has a file of the parent's values, further values, and the parts of the manifest and the notes.
#[rustfmt::skip]
const PARENTS: &[(&str, &str, Parts)] = &[
    ("apisix", "", &["address: app-etcd.default.svc.cluster.local:2379", "preferredDuring", "!--initial-root"]),
    ("apisix", "", &["no effect on this chart: containerSecurityContext.enabled, prefix, startupRetry, timeout, watchTimeout."]),
    ("apisix", "etcd.auth.rbac.create=true,etcd.auth.rbac.rootPassword=abc", &["secret: app-etcd", "secretName: \"app-etcd\"", "--auth-token=jwt"]),
    ("apisix", "etcd.takeOverBitnami=true", &["app-etcd-0.app-etcd-headless.default.svc.cluster.local:2380"]),
    ("milvus", "", &["serviceName: app-etcd-headless", "mode=revision", "storage: 10Gi", "!storageClassName", "!PodDisruptionBudget"]),
    ("mayastor", "", &["retention=100 ", "storageClassName: mayastor-etcd-localpv", "chown, \"65532:65532\"", "!nodePort:"]),
    ("mayastor-2.10", "", &[OPEN, "name: app-etcd namespace", "port: 2379, targetPort: client", "externalUrl, localpvScConfig"]),
    ("mayastor-2.10", "etcd.takeOverBitnami=true", &["app-etcd-0.app-etcd-headless.default.svc.cluster.local:2380"]),
];

/// Fails at the first case that the chart misjudges.
pub fn check() -> Result<()> {
    let template = |values: &[&str]| -> Result<Command> {
        let mut helm = helm(&["template", "etcd", CHART])?;
        helm.args(values.iter().map(|values| format!("--set={values}")));
        Ok(helm)
    };

    for (values, parts) in RENDERED {
        expect(template(values)?, parts)?;
    }
    for (values, reason) in REFUSED {
        let output = template(values)?.output()?;
        let error = String::from_utf8_lossy(&output.stderr);
        ensure!(
            !output.status.success() && error.contains(reason),
            "{values:?} is not refused with {reason:?}: {error}"
        );
    }
    for version in ["11", "12"] {
        let mut helm = template(&["takeOverBitnami=true,auth.rbac.rootPassword=abc"])?;
        helm.arg(format!("--values=compat/charts/bitnami-values/{version}.yaml"));
        expect(helm, &[OPEN, "replicas: 1", "--auth-token=jwt"])?;
    }
    check_parents()
}

fn check_parents() -> Result<()> {
    let parent = shell::target().join("parent-chart");
    if parent.exists() {
        fs::remove_dir_all(&parent)?;
    }
    let mut copy = Command::new("sh");
    copy.args(["-ec", r#"mkdir -p "$2/charts"; cp -R "$0/." "$2"; cp -R "$1" "$2/charts""#, PARENT, CHART]);
    copy.arg(&parent).current_dir(shell::root());
    shell::run(copy)?;

    for (name, values, parts) in PARENTS {
        let mut install =
            helm(&["install", "app", "--namespace=default", "--dry-run=client", "--render-subchart-notes"])?;
        install.arg(&parent).arg(format!("--values={PARENT}/{name}.yaml")).arg(format!("--set={values}"));
        expect(install, parts)?;
    }
    Ok(())
}

fn expect(helm: Command, parts: Parts) -> Result<()> {
    let shown = format!("{helm:?}");
    let output = shell::stdout(helm)?.split_whitespace().collect::<Vec<_>>().join(" ");

    for part in parts {
        let holds = part.strip_prefix('!').map_or_else(|| output.contains(part), |absent| !output.contains(absent));
        ensure!(holds, "{shown} does not render {part:?}");
    }
    Ok(())
}
