//! Sets up a secure cluster as folders of ordinary files, and maintains them.
//!
//! ```text
//!   admin ── two issuers, settings ────▶ a folder for each member
//!         ── a certificate ────────────▶ a folder for each application
//! ```
//!
//! [`init()`] writes the first folders, [`adopt()`] those of a running cluster, and [`Layout`] those of a restored one.
//! All other operations take the [`Admin`] folder.
//! Only [`renew`] and [`rotate()`] replace keys. They, [`add_member`] and [`remove_member`] also
//! update the lists of members.
//!
//! This crate must never print, or put a key into a message. Warnings go to a callback.

mod add;
mod admin;
mod adopt;
mod adoption;
mod choices;
mod clients;
mod error;
mod files;
mod folders;
mod host;
mod init;
mod issue;
mod listing;
mod login;
mod overrides;
mod port;
mod rehearsal;
mod remove;
mod replaced;
mod restore;
mod roles;
mod rotate;
mod running;
mod security;
mod settings;
mod shared;
mod texts;
mod update;
mod variables;

pub use add::{AddedMember, add_member};
pub use admin::{ADMIN_VARIABLE, Admin};
pub use adopt::{Adopted, adopt};
pub use adoption::{Adoption, Values};
pub use choices::Choices;
pub use clients::{Access, AddedClient, Application, Existing, add_client};
pub use error::{Error, Skip, Warn, Warning};
pub use files::hide_from_git;
pub use files::{check_unused, read_text};
pub use host::{Address, Host, address_in, check_name};
pub use init::{archive_location, init};
pub use issue::host_names;
pub use listing::{ClientFolder, MemberFolder};
pub use login::Login;
pub use port::Port;
pub use remove::{remove_client, remove_member};
pub use replaced::{FormerHost, Position, Recovery, Replaced};
pub use restore::{Backup, Layout, first_revision};
pub use roles::{MemberRole, Roles};
pub use rotate::{Checks, Rotation, Step, rotate};
pub use running::reason;
pub use settings::Settings;
pub use shared::{Shared, VARIABLES_FILE, store_variables};
pub use texts::{STATE_DIRECTORY, joining};
pub use update::{Changes, Renewal, Renewed, follow_roles, renew};
pub use variables::variables;
