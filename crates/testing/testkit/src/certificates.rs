//! Valid certificates, and a set of certificates with one defect each.

use quorate_client::Tls;
use rcgen::{
    BasicConstraints, CertificateParams, CertificateRevocationListParams, CertifiedIssuer, DnType,
    ExtendedKeyUsagePurpose, IsCa, KeyIdMethod, KeyPair, KeyUsagePurpose, RevokedCertParams, SanType, SerialNumber,
};
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};
use tls::Authority;

pub use tls::Pair;

const DAY: Duration = Duration::from_secs(24 * 60 * 60);

/// The serial number of the certificate that is revoked.
const REVOKED: u64 = 4711;

/// A certificate authority whose files are in this directory.
pub fn authority(directory: &Path) -> Authority {
    Authority::new(directory, "test").expect("the directory can be written")
}

/// A certificate for these hosts, given as names or addresses.
pub fn sign(authority: &Authority, name: &str, hosts: &[&str]) -> Pair {
    let hosts: Vec<String> = hosts.iter().map(|host| (*host).to_owned()).collect();
    authority.sign(name, &hosts).expect("the directory can be written")
}

/// The settings of a client that trusts the file `authority` and presents `pair`.
pub fn client_tls(authority: impl Into<PathBuf>, pair: &Pair) -> Tls {
    Tls::default().with_authorities(authority).with_pair(&pair.certificate, &pair.key)
}

/// The settings of a client that accepts any server certificate.
pub fn unverified_tls() -> Tls {
    let mut tls = Tls::default();
    tls.skip_verification = true;
    tls
}

/// The flags that configure a certificate. `prefix` is empty or `peer-`.
pub fn flags(prefix: &str, pair: &Pair) -> [String; 2] {
    let flag = |name: &str, file: &Path| format!("--{prefix}{name}={}", file.display());
    [flag("cert-file", &pair.certificate), flag("key-file", &pair.key)]
}

/// Certificates that a member accepts or refuses, and their authorities.
pub struct Certificates {
    /// The authority that the members trust.
    pub authority: PathBuf,
    /// An authority that the members do not trust.
    pub unknown_authority: PathBuf,
    /// The revocation list.
    pub revoked: PathBuf,
    /// The members' certificate.
    pub member: Pair,
    /// Accepted by every port.
    pub good: Pair,
    /// No longer valid.
    pub expired: Pair,
    /// Valid for three more days.
    pub expiring: Pair,
    /// Not yet valid.
    pub early: Pair,
    /// Signed by the unknown authority.
    pub foreign: Pair,
    /// Valid for server authentication only.
    pub for_servers: Pair,
    /// On the revocation list.
    pub revoked_pair: Pair,
    /// Signed by no authority.
    pub self_signed: Pair,
    /// Trusted, with a name that is not allowed.
    pub not_allowed: Pair,
    /// Trusted, for an address from which no test connects.
    pub elsewhere: Pair,
}

impl Certificates {
    /// Writes all files to this directory.
    pub fn make(directory: &Path) -> Certificates {
        let authority = issuer("test authority");
        let unknown_authority = issuer("unknown test authority");
        let save = |name: &str, text: &str| {
            let path = directory.join(name);
            std::fs::write(&path, text).expect("the directory can be written");
            path
        };
        let sign = |name: &str, issuer: Option<&Issuer>, change: &dyn Fn(&mut CertificateParams)| {
            let mut parameters = default_params("friend");
            change(&mut parameters);
            let key = KeyPair::generate().unwrap();
            let certificate = match issuer {
                Some(issuer) => parameters.signed_by(&key, issuer),
                None => parameters.self_signed(&key),
            };
            Pair {
                certificate: save(&format!("{name}.pem"), &certificate.unwrap().pem()),
                key: save(&format!("{name}-key.pem"), &key.serialize_pem()),
            }
        };
        let ours = Some(&authority);
        let now = SystemTime::now();
        Certificates {
            authority: save("ca.pem", &authority.pem()),
            unknown_authority: save("stranger.pem", &unknown_authority.pem()),
            revoked: save("crl.pem", &revoked(&authority)),
            member: sign("member", ours, &|_| {}),
            good: sign("good", ours, &|_| {}),
            expired: sign("expired", ours, &|params| params.not_after = (now - DAY).into()),
            expiring: sign("expiring", ours, &|params| params.not_after = (now + 3 * DAY).into()),
            early: sign("early", ours, &|params| params.not_before = (now + DAY).into()),
            foreign: sign("foreign", Some(&unknown_authority), &|_| {}),
            for_servers: sign("for-servers", ours, &|params| {
                params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ServerAuth];
            }),
            revoked_pair: sign("recalled", ours, &|params| params.serial_number = Some(REVOKED.into())),
            self_signed: sign("self-signed", None, &|_| {}),
            not_allowed: sign("uninvited", ours, &|params| {
                params.distinguished_name.push(DnType::CommonName, "uninvited");
                params.subject_alt_names = vec![SanType::IpAddress([127, 0, 0, 1].into())];
            }),
            elsewhere: sign("elsewhere", ours, &|params| {
                // The wildcard matches the allowed name and causes no DNS lookup.
                let wildcard = SanType::DnsName("*.example".try_into().unwrap());
                params.subject_alt_names = vec![SanType::IpAddress([10, 9, 9, 9].into()), wildcard];
            }),
        }
    }
}

type Issuer = CertifiedIssuer<'static, KeyPair>;

/// The host name that clients and members must present.
fn allowed_name() -> SanType {
    SanType::DnsName("friend.example".try_into().unwrap())
}

fn default_params(name: &str) -> CertificateParams {
    let mut parameters = CertificateParams::default();
    parameters.distinguished_name = rcgen::DistinguishedName::new();
    parameters.distinguished_name.push(DnType::CommonName, name);
    parameters.subject_alt_names = vec![SanType::IpAddress([127, 0, 0, 1].into()), allowed_name()];
    parameters.extended_key_usages = vec![ExtendedKeyUsagePurpose::ServerAuth, ExtendedKeyUsagePurpose::ClientAuth];
    let now = SystemTime::now();
    (parameters.not_before, parameters.not_after) = ((now - 3 * DAY).into(), (now + 90 * DAY).into());
    parameters
}

fn issuer(name: &str) -> Issuer {
    let mut parameters = default_params(name);
    parameters.subject_alt_names.clear();
    parameters.extended_key_usages.clear();
    parameters.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    parameters.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
    CertifiedIssuer::self_signed(parameters, KeyPair::generate().unwrap()).unwrap()
}

fn revoked(authority: &Issuer) -> String {
    let now = SystemTime::now();
    let parameters = CertificateRevocationListParams {
        this_update: now.into(),
        next_update: (now + DAY).into(),
        crl_number: SerialNumber::from(1),
        issuing_distribution_point: None,
        revoked_certs: vec![RevokedCertParams {
            serial_number: REVOKED.into(),
            revocation_time: now.into(),
            reason_code: None,
            invalidity_date: None,
        }],
        key_identifier_method: KeyIdMethod::Sha256,
    };
    parameters.signed_by(authority).unwrap().pem().unwrap()
}
