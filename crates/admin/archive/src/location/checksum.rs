//! Adds a checksum to uploads to S3.
//!
//! A bucket with Object Lock demands one. `object_store` offers only newer kinds, which many other servers refuse. All
//! accept `Content-MD5`, but Amazon only if it is signed, so the request is signed again.

use aws_lc_rs::digest::{SHA256, digest};
use base64::prelude::{BASE64_STANDARD, Engine};
use http_body_util::BodyExt;
use hyper::header::AUTHORIZATION;
use md5::{Digest, Md5};
use object_store::aws::{AwsAuthorizer, AwsCredentialProvider};
use object_store::client::{HttpError, HttpErrorKind, HttpRequest};

pub struct Checksums {
    pub credentials: AwsCredentialProvider,
    pub region: String,
}

impl Checksums {
    pub async fn add(&self, request: &mut HttpRequest) -> Result<(), HttpError> {
        let content = request.body().clone().collect().await?.to_bytes();
        let hash = BASE64_STANDARD.encode(Md5::digest(&content));
        request.headers_mut().insert("content-md5", hash.parse().expect("base64 is a valid header"));
        // It is anonymous, or is itself a request for credentials.
        if !request.headers().contains_key(AUTHORIZATION) {
            return Ok(());
        }
        let failed = |error| HttpError::new(HttpErrorKind::InvalidRequest, error);
        let credential = self.credentials.get_credential().await.map_err(failed)?;
        let is_signed = request.headers().get("x-amz-content-sha256").is_none_or(|it| it != "UNSIGNED-PAYLOAD");
        let authorizer = AwsAuthorizer::new(&credential, "s3", &self.region).with_sign_payload(is_signed);
        authorizer.try_authorize(request, Some(digest(&SHA256, &content).as_ref())).map_err(failed)
    }
}
