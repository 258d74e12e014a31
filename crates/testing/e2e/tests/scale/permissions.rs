//! Many permissions, roles and users. Each change writes a whole role or user to the revision log.

use crate::memory::{self, MIB};
use futures_util::StreamExt;
use prost::Message;
use proto::authpb::{Permission, UserAddOptions};
use proto::etcdserverpb::{
    AuthRoleAddRequest, AuthRoleGrantPermissionRequest, AuthRoleRevokePermissionRequest, AuthUserAddRequest,
    AuthUserGrantRoleRequest,
};
use proto::methods::path;
use testkit::{Member, grpc, put_request};
use tonic::transport::Channel;

const COUNT: usize = 5_000;
/// The limit on the memory that each test adds. The data has less than 1 MiB.
const ADDED_BYTES: u64 = 24 * MIB;
/// The limit on the size of the revision log.
const DISK_BYTES: u64 = 8 * MIB;

async fn call(channel: &Channel, path: &'static str, message: impl Message + 'static) {
    let () = grpc::unary(channel, path, message).await.expect(path);
}

fn name(number: usize) -> String {
    format!("/tenants/{number:06}/")
}

async fn add_user(channel: &Channel, name: String) {
    let options = Some(UserAddOptions { no_password: true });
    call(channel, path::USER_ADD, AuthUserAddRequest { name, options, ..AuthUserAddRequest::default() }).await;
}

async fn grant(channel: &Channel, number: usize) {
    let perm = Some(Permission { key: name(number).into(), ..Permission::default() });
    call(channel, path::ROLE_GRANT_PERMISSION, AuthRoleGrantPermissionRequest { name: "app".into(), perm }).await;
}

async fn check(what: &str, member: &Member, before: u64) {
    memory::check(what, memory::peak(member).saturating_sub(before), ADDED_BYTES);
    let disk_bytes = member.status().await.expect("a status").db_size;
    memory::check(&format!("{what}, on disk"), disk_bytes.unsigned_abs(), DISK_BYTES);
}

#[tokio::test]
async fn many_permissions_of_one_role_take_little_space() {
    let cluster = memory::start_single("scale-permissions").await;
    let member = &cluster.members[0];
    let (channel, before) = (grpc::channel(member), memory::resident(member));
    call(&channel, path::ROLE_ADD, AuthRoleAddRequest { name: "app".into() }).await;
    for number in 0..COUNT {
        grant(&channel, number).await;
        // Records share their buffers with the versions of the role.
        call(&channel, path::PUT, put_request("key", "")).await;
    }
    check("grants", member, before).await;
    for number in 0..100 {
        let revoke =
            AuthRoleRevokePermissionRequest { role: "app".into(), key: name(number).into(), ..Default::default() };
        call(&channel, path::ROLE_REVOKE_PERMISSION, revoke).await;
        grant(&channel, number).await;
    }
    check("revocations", member, before).await;
}

#[tokio::test]
async fn concurrent_grants_do_not_fill_the_disk() {
    let cluster = memory::start_single("scale-concurrent-grants").await;
    let member = &cluster.members[0];
    let (channel, before) = (grpc::channel(member), memory::resident(member));
    call(&channel, path::ROLE_ADD, AuthRoleAddRequest { name: "app".into() }).await;
    let grants = futures_util::stream::iter(0..COUNT);
    grants.for_each_concurrent(16, |number| grant(&channel, number)).await;
    check("concurrent grants", member, before).await;
}

#[tokio::test]
async fn many_users_and_many_roles_of_one_user_take_little_space() {
    let cluster = memory::start_single("scale-roles").await;
    let member = &cluster.members[0];
    let (channel, before) = (grpc::channel(member), memory::resident(member));
    add_user(&channel, "ann".into()).await;
    for number in 0..COUNT {
        add_user(&channel, name(number)).await;
        call(&channel, path::ROLE_ADD, AuthRoleAddRequest { name: name(number) }).await;
        call(&channel, path::USER_GRANT_ROLE, AuthUserGrantRoleRequest { user: "ann".into(), role: name(number) })
            .await;
    }
    check("users and roles", member, before).await;
}
