//! Users, roles, tokens and permissions.

mod auth;
mod permissions;
