//! Authentication status, and exchanging a name and a password for a token.

use proto::etcdserverpb::{AuthStatusRequest, AuthStatusResponse, AuthenticateRequest, AuthenticateResponse};
use proto::methods::path;
use tonic::Code;

use crate::Client;
use crate::attempt::{Failed, send_unary};
use crate::backoff::back_off_after_loss;
use crate::call::{ATTEMPTS_MAX, Pending, Retry, refused_by_learner};
use crate::endpoints::ConnectionRef;
use crate::error::Result;

impl Client {
    /// Whether authentication is on.
    pub async fn auth_status(&self) -> Result<AuthStatusResponse> {
        self.unary(path::AUTH_STATUS, Retry::Safe, AuthStatusRequest {}).await
    }

    /// Fetches a token. Returns `None` if authentication is disabled.
    ///
    /// Does not use `unary`, which itself needs the token.
    pub(crate) async fn authenticate<'a>(
        &'a self,
        name: &str,
        password: &str,
        pending: &mut Pending<'a>,
    ) -> Result<Option<String>> {
        let endpoints = self.shared_endpoints();
        let mut lost = 0;
        let mut refused: Vec<ConnectionRef<'_>> = Vec::new();
        let mut refusal = None;
        loop {
            // A member that has refused is not tried again.
            let (connection, channel) = match endpoints.pick(self.dials_max(&refused), &refused).await {
                Ok(pick) => pick,
                Err(error) => return Err(refusal.unwrap_or(error)),
            };
            let request = AuthenticateRequest { name: name.to_owned(), password: password.to_owned() };
            let request = self.request(request, None);
            *pending = Some(connection);
            let answer =
                send_unary::<_, AuthenticateResponse>(self.grpc(channel), path::AUTHENTICATE, request, None).await;
            *pending = None;
            let Failed { status, is_unprocessed } = match answer {
                Ok(response) => {
                    connection.answered();
                    return Ok(Some(response.token));
                }
                Err(failed) if failed.status.message() == "etcdserver: authentication is not enabled" => {
                    connection.answered();
                    return Ok(None);
                }
                Err(failed) => failed,
            };
            let error = connection.failed(&status, None);
            if is_unprocessed && lost < ATTEMPTS_MAX {
                lost += 1;
                back_off_after_loss(lost, endpoints.len()).await;
                continue;
            }
            // Every member would reject the same credentials.
            let is_retryable = error.code() == Some(Code::Unavailable) || refused_by_learner(&error);
            if !is_retryable || refused.len() + 1 == endpoints.len() {
                return Err(error);
            }
            refused.push(connection);
            refusal.get_or_insert(error);
        }
    }
}
