//! Users, roles, tokens, permissions and the audit log.

#![cfg_attr(not(feature = "all"), allow(dead_code, unused_imports, reason = "clippy checks with the feature"))]

mod audit;
mod auth;
mod permissions;
mod root_password;
