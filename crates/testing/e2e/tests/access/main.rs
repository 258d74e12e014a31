//! Users, roles, tokens, permissions and the audit log.

mod audit;
mod auth;
mod permissions;
mod root_password;
