//! The users, the roles, and whether authentication is enabled. Changes arrive here already checked.

use std::collections::VecDeque;
use std::fmt;
use std::sync::{Arc, OnceLock};

use bytes::Bytes;
use imbl::OrdMap;
use imbl::ordmap::DiffItem;
use prost::Message;
use proto::authpb::{Role, User};
use proto::etcdserverpb::InternalRaftRequest;
use twox_hash::XxHash3_64;

use super::caller::ROOT;
use super::coverage::{self, Access, Coverage, OPEN_END};
use super::edit::Edit;
use super::reversed::Trees;
use crate::refusal::Refusal;

/// The longest name of a user or role. Names are keys in an image. etcd exits when it applies a longer one.
pub const NAME_BYTES_MAX: usize = bolt::KEY_BYTES_MAX;

/// A member proposes nothing that takes the encoded users and roles beyond this size. Every checkpoint contains them.
pub const PROPOSED_BYTES_MAX: usize = 32 << 20;

/// The size of users and roles that the revision log can store. A checkpoint must fit in one frame.
pub const BYTES_MAX: usize = 128 << 20;

/// The length of a bcrypt hash in base64.
const HASH_BYTES: usize = 80;

/// The auth revision of a new cluster.
const FIRST_REVISION: u64 = 1;

/// How many replaced states are kept for [`Auth::since`].
const FORMER_MAX: usize = 64;

/// The encoded size of replaced users and roles that those states may keep, unless twice the current size is more.
const FORMER_BYTES_MAX: usize = 256 << 10;

/// The seeds that keep a user and a role with the same encoding from hashing alike.
const USER_SEED: u64 = 1;
const ROLE_SEED: u64 = 2;

/// A role and the keys that it covers. Those are computed on first use, because most versions of a role that is being
/// filled or replayed are never used.
struct IndexedRole {
    role: Role,
    read: OnceLock<Coverage>,
    write: OnceLock<Coverage>,
}

impl PartialEq for IndexedRole {
    fn eq(&self, other: &IndexedRole) -> bool {
        self.role == other.role
    }
}

impl IndexedRole {
    fn coverage(&self, access: Access) -> &Coverage {
        let coverage = match access {
            Access::Read => &self.read,
            Access::Write => &self.write,
        };
        coverage.get_or_init(|| Coverage::new(&self.role.key_permission, access))
    }
}

/// A replaced state, without its own predecessors.
#[derive(Clone)]
struct Former {
    auth: Auth,
    /// An upper bound on the encoded size of the users and roles that it shares with no later state.
    unshared_bytes: usize,
}

/// Sums over all users and roles, maintained incrementally.
#[derive(Clone, Copy, Default)]
struct Totals {
    hash: u64,
    bytes: usize,
}

impl Totals {
    fn add(&mut self, seed: u64, message: &impl Message) {
        let encoded = message.encode_to_vec();
        self.hash = self.hash.wrapping_add(XxHash3_64::oneshot_with_seed(seed, &encoded));
        self.bytes += encoded.len();
    }

    fn subtract(&mut self, seed: u64, message: &impl Message) {
        let encoded = message.encode_to_vec();
        self.hash = self.hash.wrapping_sub(XxHash3_64::oneshot_with_seed(seed, &encoded));
        self.bytes -= encoded.len();
    }
}

/// The values that differ between two maps. The parts that they share are skipped.
fn changes<'a, T: PartialEq>(
    before: &'a OrdMap<Bytes, T>,
    after: &'a OrdMap<Bytes, T>,
) -> impl Iterator<Item = [Option<&'a T>; 2]> {
    before.diff(after).map(|item| match item {
        DiffItem::Add(_, new) => [None, Some(new)],
        DiffItem::Update { old: (_, old), new: (_, new) } => [Some(old), Some(new)],
        DiffItem::Remove(_, old) => [Some(old), None],
    })
}

/// The replicated auth state. Clones share their users and roles.
#[derive(Clone)]
pub struct Auth {
    /// `None` until authentication is first enabled. etcd's database, and so its hash, tells that from `false`.
    enabled: Option<bool>,
    revision: u64,
    users: OrdMap<Bytes, Arc<User>>,
    roles: OrdMap<Bytes, Arc<IndexedRole>>,
    totals: Totals,
    /// Whether the latest change may have revoked a permission. In memory only.
    has_revoked: bool,
    /// The latest replaced states for which that holds, oldest first. In memory only.
    former: VecDeque<Former>,
}

impl Default for Auth {
    fn default() -> Auth {
        Auth {
            enabled: None,
            revision: FIRST_REVISION,
            users: OrdMap::default(),
            roles: OrdMap::default(),
            totals: Totals::default(),
            has_revoked: false,
            former: VecDeque::new(),
        }
    }
}

impl Auth {
    /// Whether requests need a user.
    #[inline]
    pub fn is_enabled(&self) -> bool {
        self.enabled == Some(true)
    }

    /// The auth revision. Changes of users and roles increase it, and so does disabling, but not enabling.
    pub fn revision(&self) -> u64 {
        self.revision
    }

    /// The users that differ between this state and a later one, as they were and are, in the order of their names.
    pub fn user_changes<'a>(&'a self, after: &'a Auth) -> impl Iterator<Item = [Option<&'a User>; 2]> {
        changes(&self.users, &after.users).map(|both| both.map(|user| user.map(Arc::as_ref)))
    }

    /// Like [`Auth::user_changes`], for roles.
    pub fn role_changes<'a>(&'a self, after: &'a Auth) -> impl Iterator<Item = [Option<&'a Role>; 2]> {
        changes(&self.roles, &after.roles).map(|both| both.map(|indexed| indexed.map(|indexed| &indexed.role)))
    }

    /// A user by name.
    pub fn user(&self, name: &str) -> Option<&User> {
        self.user_by_bytes(name.as_bytes())
    }

    /// The hash that a user's password must match, or `None` if there is no such user.
    ///
    /// # Errors
    /// If authentication is disabled, or the user cannot log in with a password.
    pub fn password_hash(&self, name: &str) -> Result<Option<Bytes>, Refusal> {
        match self.user(name) {
            _ if !self.is_enabled() => Err(Refusal::AuthNotEnabled),
            Some(user) if user.options.as_ref().is_some_and(|it| it.no_password) => Err(Refusal::NoPasswordUser),
            user => Ok(user.map(|user| user.password.clone())),
        }
    }

    /// A role by name.
    pub fn role(&self, name: &str) -> Option<&Role> {
        self.roles.get(name.as_bytes()).map(|indexed| &indexed.role)
    }

    /// All users, sorted by name.
    pub fn users(&self) -> impl Iterator<Item = &User> {
        self.users.iter().map(|(_, user)| &**user)
    }

    /// All roles, sorted by name.
    pub fn roles(&self) -> impl Iterator<Item = &Role> {
        self.roles.iter().map(|(_, indexed)| &indexed.role)
    }

    /// Whether a request stays within [`PROPOSED_BYTES_MAX`]. Removals and ordinary new passwords always do.
    pub fn has_space_for(&self, request: &InternalRaftRequest) -> bool {
        let grows = request.auth_user_add.is_some()
            || request.auth_role_add.is_some()
            || request.auth_user_grant_role.is_some()
            || request.auth_role_grant_permission.is_some()
            || request.auth_user_change_password.as_ref().is_some_and(|new| new.hashed_password.len() > HASH_BYTES);
        !grows || self.size_bytes() + request.encoded_len() <= PROPOSED_BYTES_MAX
    }

    /// This state and, backwards, those that followed a revocation, as far as they are newer than `earlier`. They reveal
    /// a permission that was revoked and granted again in between. They go back at most 64 revocations, fewer in large
    /// roles, and not beyond a snapshot.
    pub fn since(&self, earlier: &Auth) -> impl Iterator<Item = &Auth> {
        let position = |auth: &Auth| (auth.revision, auth.is_enabled());
        let known = position(earlier);
        let former = self.former.iter().rev().map(|former| &former.auth);
        let current = (position(self) != known).then_some(self);
        current.into_iter().chain(former.take_while(move |auth| position(auth) > known))
    }

    pub(super) fn user_by_bytes(&self, name: &[u8]) -> Option<&User> {
        self.users.get(name).map(|user| &**user)
    }

    /// Whether the roles of a user grant this access to a key or range, which is as on the wire.
    pub(super) fn grants(&self, user: &User, trees: &mut Trees, access: Access, key: &[u8], range_end: &[u8]) -> bool {
        if has_role(user, ROOT) {
            return true;
        }
        let roles = user.roles.iter().filter_map(|name| self.roles.get(name.as_bytes()));
        let covered = roles.clone().map(|indexed| indexed.coverage(access));
        if !coverage::covers(covered, key, range_end) {
            return false;
        }
        if range_end.is_empty() || range_end == OPEN_END || key <= range_end {
            return true;
        }
        let permissions = roles.flat_map(|indexed| &indexed.role.key_permission);
        trees.permit(permissions, access, key, range_end)
    }

    /// The end of a permission that grants a user this access to `key`.
    pub(super) fn reach(&self, user: &User, access: Access, key: &[u8]) -> Option<&coverage::Bound> {
        let roles = user.roles.iter().filter_map(|name| self.roles.get(name.as_bytes()));
        roles.filter_map(|indexed| indexed.coverage(access).reach(key)).max()
    }

    /// Whether authentication is enabled; `None` if it never was.
    pub fn enabled(&self) -> Option<bool> {
        self.enabled
    }

    /// The encoded size of all users and roles.
    pub(crate) fn size_bytes(&self) -> usize {
        self.totals.bytes
    }

    /// The contribution to the hash chain. It is 0 without users and roles, as in versions that do not support them.
    #[inline]
    pub(crate) fn chain_hash(&self) -> u64 {
        if self.totals.bytes == 0 {
            return 0;
        }
        let status = self.revision << 1 | u64::from(self.is_enabled());
        XxHash3_64::oneshot_with_seed(self.totals.hash, &status.to_le_bytes())
    }

    /// The edits that build this state from the default one. There are none if it was never changed.
    pub(crate) fn edits(&self) -> impl Iterator<Item = Edit> {
        let Auth { enabled, revision, .. } = *self;
        let status = (enabled.is_some() || revision != FIRST_REVISION).then_some(Edit::Status { enabled, revision });
        self.users().cloned().map(Edit::User).chain(self.roles().cloned().map(Edit::Role)).chain(status)
    }

    /// Applies the edits of one entry, and keeps the state before them if [`Auth::since`] needs it.
    pub(crate) fn commit(&mut self, edits: Vec<Edit>) {
        let mut former = std::mem::take(&mut self.former);
        if self.has_revoked {
            former.push_back(Former { auth: self.clone(), unshared_bytes: 0 });
        }
        if let Some(Former { auth, unshared_bytes }) = former.back_mut() {
            let replaced: usize = edits.iter().map(|edit| self.replaced_bytes(edit)).sum();
            *unshared_bytes = auth.size_bytes().min(*unshared_bytes + replaced);
        }
        self.has_revoked = edits.iter().any(|edit| self.may_revoke(edit));
        edits.into_iter().for_each(|edit| self.edit(edit));
        let bytes_max = FORMER_BYTES_MAX.max(2 * self.size_bytes());
        while former.len() > FORMER_MAX || former.iter().map(|former| former.unshared_bytes).sum::<usize>() > bytes_max
        {
            former.pop_front();
        }
        self.former = former;
    }

    /// Whether an edit may take a permission away. No request both adds to a user or role and removes from it.
    fn may_revoke(&self, edit: &Edit) -> bool {
        match edit {
            Edit::Status { enabled, .. } => *enabled == Some(true) && !self.is_enabled(),
            Edit::User(new) => self.users.get(&new.name).is_some_and(|old| new.roles.len() < old.roles.len()),
            // With the same number of permissions, the type of one has changed.
            Edit::Role(new) => {
                self.roles.get(&new.name).is_some_and(|old| new.key_permission.len() <= old.role.key_permission.len())
            }
            Edit::UserDeleted(_) | Edit::RoleDeleted(_) => true,
        }
    }

    /// The encoded size of the user or role that an edit replaces or deletes.
    fn replaced_bytes(&self, edit: &Edit) -> usize {
        match edit {
            Edit::Status { .. } => 0,
            Edit::User(User { name, .. }) | Edit::UserDeleted(name) => {
                self.users.get(name).map_or(0, |old| old.encoded_len())
            }
            Edit::Role(Role { name, .. }) | Edit::RoleDeleted(name) => {
                self.roles.get(name).map_or(0, |old| old.role.encoded_len())
            }
        }
    }

    pub(crate) fn edit(&mut self, edit: Edit) {
        match edit {
            Edit::Status { enabled, revision } => {
                (self.enabled, self.revision) = (enabled, revision.max(FIRST_REVISION));
            }
            Edit::User(user) => {
                self.remove_user(&user.name);
                self.totals.add(USER_SEED, &user);
                self.users.insert(user.name.clone(), Arc::new(user));
            }
            Edit::Role(role) => {
                self.remove_role(&role.name);
                self.totals.add(ROLE_SEED, &role);
                let (read, write) = Default::default();
                self.roles.insert(role.name.clone(), Arc::new(IndexedRole { role, read, write }));
            }
            Edit::UserDeleted(name) => self.remove_user(&name),
            Edit::RoleDeleted(name) => self.remove_role(&name),
        }
    }

    fn remove_user(&mut self, name: &[u8]) {
        if let Some(user) = self.users.remove(name) {
            self.totals.subtract(USER_SEED, &*user);
        }
    }

    fn remove_role(&mut self, name: &[u8]) {
        if let Some(indexed) = self.roles.remove(name) {
            self.totals.subtract(ROLE_SEED, &indexed.role);
        }
    }
}

/// The roles of a user are sorted.
pub(super) fn has_role(user: &User, role: &str) -> bool {
    user.roles.binary_search_by(|held| held.as_str().cmp(role)).is_ok()
}

/// Omits password hashes and keys.
impl fmt::Debug for Auth {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter
            .debug_struct("Auth")
            .field("enabled", &self.is_enabled())
            .field("revision", &self.revision)
            .field("users", &self.users.len())
            .field("roles", &self.roles.len())
            .finish()
    }
}
