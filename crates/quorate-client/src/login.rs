//! Exchanging a name and a password for a token.

use proto::etcdserverpb::{AuthenticateRequest, AuthenticateResponse};
use proto::methods::path;
use tonic::Code;

use crate::Client;
use crate::attempt::{Failed, send_unary};
use crate::backoff::{back_off, back_off_after_loss};
use crate::call::{ATTEMPTS_MAX, Pending, refused_by_learner, with_deadline};
use crate::config::Credentials;
use crate::endpoints::ConnectionRef;
use crate::error::{Result, not_ready};
use crate::token::{Refreshes, Token};

impl Client {
    /// Fetches the auth token, so that a wrong password is detected before the first call. Does nothing without a name
    /// and a password.
    pub async fn log_in(&self) -> Result<()> {
        let mut pending = None;
        let deadline = self.deadline().filter(|_| self.has_password());
        let result = with_deadline(deadline, self.token(&mut pending)).await;
        self.explain_timeout(result.map(drop), pending)
    }

    /// Fetches a token for any user, for use as [`Credentials::Token`]. This client keeps its own identity.
    pub async fn authenticate(&self, name: &str, password: &str) -> Result<AuthenticateResponse> {
        let mut pending = None;
        let result = with_deadline(self.deadline(), self.send_login(name, password, &mut pending)).await;
        self.explain_timeout(result, pending)
    }

    pub(crate) fn has_password(&self) -> bool {
        matches!(self.config().credentials, Some(Credentials::User { .. }))
    }

    /// The limit on repetitions with a new identity, for a call that starts now.
    pub(crate) fn refreshes(&self) -> Refreshes {
        Refreshes::new(self.config().credentials.as_ref())
    }

    /// The token to send. Logs in if there is none yet, or if a member has refused it.
    pub(crate) async fn token<'a>(&'a self, pending: &mut Pending<'a>) -> Result<Token> {
        let Some(credentials) = &self.config().credentials else {
            return Ok(Token::default());
        };
        let mut held = self.login().token.lock().await;
        if !held.is_current() {
            *held = match credentials {
                Credentials::Token(token) => Token::new(Some(token))?,
                Credentials::User { name, password, reload } => match self
                    .send_login(name, reload().as_ref().unwrap_or(password), pending)
                    .await
                {
                    Ok(response) => Token::new(Some(&response.token))?,
                    Err(error) if error.has_message("etcdserver: authentication is not enabled") => Token::new(None)?,
                    Err(error) => return Err(error),
                },
            };
        }
        Ok(held.clone())
    }

    /// Does not use `unary`, which itself needs the token.
    async fn send_login<'a>(
        &'a self,
        name: &str,
        password: &str,
        pending: &mut Pending<'a>,
    ) -> Result<AuthenticateResponse> {
        let endpoints = &self.login().endpoints;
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
                    return Ok(response);
                }
                Err(failed) => failed,
            };
            let error = connection.failed(&status, None);
            if is_unprocessed && lost < ATTEMPTS_MAX {
                lost += 1;
                match not_ready(&status) {
                    // A member that is not ready accepts a login that is repeated at short intervals.
                    Some(_) => back_off(usize::from(lost >= endpoints.len())).await,
                    None => back_off_after_loss(lost, endpoints.len()).await,
                }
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
