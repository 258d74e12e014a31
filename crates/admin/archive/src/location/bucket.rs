//! Opens a bucket of S3 or Google Cloud Storage, or a container of Azure.
//!
//! Without keys, `object_store` asks the metadata service of the machine. That must never happen unless the user has
//! asked for it, so each store's keys are checked first.

use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::time::Duration;

use object_store::aws::{AmazonS3Builder, AmazonS3ConfigKey as S3};
use object_store::azure::{AzureConfigKey as Azure, MicrosoftAzureBuilder};
use object_store::gcp::{GoogleCloudStorageBuilder, GoogleConfigKey as Google};
use object_store::list::PaginatedListStore;
use object_store::path::Path as Key;
use object_store::prefix::PrefixStore;
use object_store::{ObjectStore, RetryConfig};

use super::checksum::Checksums;
use super::http::Http;
use super::variables::Variables;
use crate::Error;

/// Retries of one request. The archiver repeats an upload without a limit, and readers [wait](Http::wait_out_failures).
const RETRIES_MAX: usize = 5;
const RETRY_TIMEOUT: Duration = Duration::from_secs(30);

/// Where the keys of a bucket may come from.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Credentials {
    /// Only from variables, and the files that they name.
    Environment,
    /// Also from the services of a cloud instance, a container or a web identity.
    Cloud,
}

/// The kinds of store.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Service {
    /// `s3://`
    S3,
    /// `gs://`
    Google,
    /// `az://`
    Azure,
}

impl Service {
    /// The service that a location names, and what follows its scheme and the colon.
    pub fn of(location: &str) -> Option<(Service, &str)> {
        let (scheme, rest) = location.split_once(':')?;
        let all = [("s3", Service::S3), ("gs", Service::Google), ("az", Service::Azure)];
        all.into_iter().find(|(name, _)| scheme.eq_ignore_ascii_case(name)).map(|(_, service)| (service, rest))
    }

    /// The beginning of the names of its variables, such as `AWS_`.
    pub fn variable_prefix(self) -> &'static str {
        let [_, prefix, ..] = self.words();
        prefix
    }

    /// Its name, the prefix of its variables, the rest of the one for the endpoint, and those for the keys.
    fn words(self) -> [&'static str; 4] {
        match self {
            Service::S3 => ["S3", "AWS_", "ENDPOINT_URL", "AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY"],
            Service::Google => ["Google Cloud Storage", "GOOGLE_", "BASE_URL", "GOOGLE_APPLICATION_CREDENTIALS"],
            Service::Azure => {
                ["Azure", "AZURE_", "STORAGE_ENDPOINT", "AZURE_STORAGE_ACCOUNT_NAME and AZURE_STORAGE_ACCOUNT_KEY"]
            }
        }
    }
}

/// A prefix of a bucket.
#[derive(Clone)]
pub struct Bucket {
    /// Its keys begin after the prefix.
    pub objects: Arc<dyn ObjectStore>,
    /// The same, with a request for each object that it deletes.
    pub singly: Arc<dyn ObjectStore>,
    /// Whether the store has shown that it knows no request for several objects.
    pub lacks_bulk_delete: Arc<AtomicBool>,
    /// Its keys include the prefix.
    pub pages: Arc<dyn PaginatedListStore>,
    /// Empty, or with a final slash.
    pub prefix: String,
    /// Whether listings are in order. Those of S3 Express are not.
    pub is_sorted: bool,
    pub http: Http,
}

impl Bucket {
    /// `path` is `//BUCKET/PREFIX`.
    pub fn open(service: Service, path: &str, credentials: Credentials) -> Result<Bucket, Error> {
        let [title, family, endpoint, keys] = service.words();
        let path = path.strip_prefix("//").unwrap_or_default();
        let (name, prefix) = path.split_once('/').unwrap_or((path, ""));
        if name.is_empty() || !name.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-._".contains(&byte)) {
            return Err(Error::Argument(format!(
                "the location has no valid name of a bucket: give s3://bucket/prefix, or the same with gs:// or az://, \
                 and the URL of a server in {family}{endpoint}"
            )));
        }
        let prefix = Key::parse(prefix).map_err(|error| Error::Argument(format!("the prefix is invalid: {error}")))?;
        let variables = Variables::read(family);
        let (http, allows_http) = (Http::new(&variables)?, variables.switch("ALLOW_HTTP")?.unwrap_or(true));
        let check = |has_keys: bool, url: Option<String>| {
            let scheme = |url: String| {
                let url = url.parse::<hyper::Uri>().ok().filter(|url| url.host().is_some_and(|it| !it.is_empty()))?;
                url.scheme_str().map(str::to_owned)
            };
            match url.map_or(Some("https".to_owned()), scheme).as_deref() {
                _ if !has_keys && credentials == Credentials::Environment => Err(Error::Argument(format!(
                    "{title} needs keys: set {keys}, or add --cloud-credentials to use those of this instance or pod"
                ))),
                Some("http") if !allows_http => {
                    Err(variables
                        .invalid(endpoint, &format!("a URL with https://, because {family}ALLOW_HTTP is false")))
                }
                Some("http" | "https") => Ok(()),
                _ => Err(variables.invalid(endpoint, "a URL that begins with https:// or http://")),
            }
        };
        let retry = RetryConfig { max_retries: RETRIES_MAX, retry_timeout: RETRY_TIMEOUT, ..RetryConfig::default() };
        // S3 Express has no Object Lock, and signs in another way.
        let is_express = name.ends_with("--x-s3");
        let stores = match service {
            Service::S3 => {
                let builder = variables.configure(AmazonS3Builder::new(), AmazonS3Builder::with_config)?;
                let get = |key| builder.get_config_value(&key);
                let has_keys = get(S3::AccessKeyId).and(get(S3::SecretAccessKey)).is_some();
                check(has_keys, get(S3::S3Endpoint).or(get(S3::Endpoint)))?;
                let region = get(S3::Region).unwrap_or_else(|| "us-east-1".to_owned());
                let builder = builder.with_bucket_name(name).with_retry(retry).with_http_connector(http.clone());
                let store = builder.clone().build();
                if let (Ok(store), false) = (&store, is_express) {
                    http.add_checksums(Checksums { credentials: store.credentials().clone(), region });
                }
                store.and_then(|store| Ok(erased(store, builder.with_disable_bulk_delete(true).build()?)))
            }
            Service::Google => {
                let builder =
                    variables.configure(GoogleCloudStorageBuilder::new(), GoogleCloudStorageBuilder::with_config)?;
                let get = |key| builder.get_config_value(&key);
                let keys = [
                    Google::ApplicationCredentials,
                    Google::ServiceAccount,
                    Google::ServiceAccountKey,
                    Google::BearerToken,
                ];
                check(keys.into_iter().find_map(get).is_some(), get(Google::BaseUrl))?;
                let builder = builder.with_bucket_name(name).with_retry(retry).with_http_connector(http.clone());
                builder
                    .clone()
                    .build()
                    .and_then(|store| Ok(erased(store, builder.with_disable_bulk_delete(true).build()?)))
            }
            Service::Azure => {
                let builder = variables.configure(MicrosoftAzureBuilder::new(), MicrosoftAzureBuilder::with_config)?;
                let get = |key| builder.get_config_value(&key);
                let secret = get(Azure::ClientId).and(get(Azure::AuthorityId)).and(get(Azure::ClientSecret));
                let kinds = [
                    ("bearer_token", get(Azure::Token)),
                    ("access_key", get(Azure::AccessKey)),
                    ("client_secret", secret),
                    ("sas_token", get(Azure::SasKey)),
                ];
                let kind = kinds.into_iter().find_map(|(kind, key)| key.and(Some(kind)));
                check(kind.is_some(), get(Azure::Endpoint))?;
                // Other variables could select the identity of the machine although there is a key.
                let builder = match (
                    kind.filter(|_| credentials == Credentials::Environment),
                    variables.common("IDENTITY_ENDPOINT"),
                ) {
                    (Some(kind), _) => builder.with_config(Azure::CredentialType, kind),
                    (None, Some(url)) => builder.with_msi_endpoint(url),
                    (None, None) => builder,
                };
                let builder = builder.with_container_name(name).with_retry(retry).with_http_connector(http.clone());
                builder.build().map(|store| erased(store.clone(), store))
            }
        };
        let (objects, pages, singly) = stores.map_err(|error| match service {
            // The error may quote the key, and `doctor` shows it to every user.
            Service::Google => Error::Argument(format!(
                "the variables {family}* are invalid: {keys} must be the path of a readable file with the key of a \
                 service account, and only one variable may give a key"
            )),
            _ => Error::Argument(format!("the variables {family}* are invalid: {error}")),
        })?;
        Ok(Bucket {
            prefix: if prefix.as_ref().is_empty() { String::new() } else { format!("{prefix}/") },
            objects: Arc::new(PrefixStore::new(objects, prefix.clone())),
            singly: Arc::new(PrefixStore::new(singly, prefix)),
            lacks_bulk_delete: Arc::default(),
            pages,
            is_sorted: !is_express,
            http,
        })
    }
}

fn erased<S: ObjectStore + PaginatedListStore>(
    store: S,
    singly: S,
) -> (Arc<dyn ObjectStore>, Arc<dyn PaginatedListStore>, Arc<dyn ObjectStore>) {
    let store = Arc::new(store);
    (store.clone(), store, Arc::new(singly))
}
