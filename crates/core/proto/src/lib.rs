//! Rust types for etcd's protobuf messages, both those on the network and those on disk.
//!
//! The files in `proto/` are written for this project. Their packages, names and numbers are etcd's, because clients
//! and peers depend on them. `cargo x fix` writes the types to `generated/`, with one module per package. All `bytes`
//! fields are [`bytes::Bytes`], so decoding shares the receive buffer instead of copying it.
//!
//! `prost` writes fields in snake case (`TTL` is `ttl`) and types in its own camel case (`HashKVRequest` is
//! `HashKvRequest`). This does not affect the encoding.
//!
//! This crate defines only encodings. It must never contain stubs, handlers, defaults, validation, I/O or storage.

pub mod methods;
mod replicas;
pub mod status;

/// Every file of `proto/` with its imports, as an encoded `FileDescriptorSet`.
///
/// The names in it are exactly etcd's. Server reflection returns these descriptors.
pub const FILE_DESCRIPTOR_SET: &[u8] = include_bytes!("../generated/descriptors.bin");

/// The client API (`rpc.proto`) and the payload of log entries (`raft_internal.proto`).
#[allow(clippy::all, missing_docs)]
pub mod etcdserverpb {
    include!("../generated/etcdserverpb.rs");
}

/// Keys with their history (`kv.proto`).
#[allow(clippy::all, missing_docs)]
pub mod mvccpb {
    include!("../generated/mvccpb.rs");
}

/// Users, roles and permissions as stored (`auth.proto`).
#[allow(clippy::all, missing_docs)]
pub mod authpb {
    include!("../generated/authpb.rs");
}

/// Membership changes that are ordinary log entries (`membership.proto`).
#[allow(clippy::all, missing_docs)]
pub mod membershippb {
    include!("../generated/membershippb.rs");
}

/// Raft's log, state and peer messages (`raft.proto`).
#[allow(clippy::all, missing_docs)]
pub mod raftpb {
    include!("../generated/raftpb.rs");
}

/// Options that record which etcd version introduced an element (`version.proto`).
///
/// The package has extensions and no messages, so there is nothing to generate;
/// these are the numbers of the extensions, each of type string.
pub mod versionpb {
    /// Extension of `google.protobuf.MessageOptions`.
    pub const ETCD_VERSION_MSG: u32 = 50000;
    /// Extension of `google.protobuf.FieldOptions`.
    pub const ETCD_VERSION_FIELD: u32 = 50001;
    /// Extension of `google.protobuf.EnumOptions`.
    pub const ETCD_VERSION_ENUM: u32 = 50002;
    /// Extension of `google.protobuf.EnumValueOptions`.
    pub const ETCD_VERSION_ENUM_VALUE: u32 = 50003;
}

/// Locks served by the cluster (`lock.proto`).
#[allow(clippy::all, missing_docs)]
pub mod v3lockpb {
    include!("../generated/v3lockpb.rs");
}

/// Elections served by the cluster (`election.proto`).
#[allow(clippy::all, missing_docs)]
pub mod v3electionpb {
    include!("../generated/v3electionpb.rs");
}

/// The services that only Quorate has (`inspect.proto`, `replicas.proto`).
#[allow(clippy::all, missing_docs)]
pub mod quoratepb {
    include!("../generated/quoratepb.rs");
}

/// Leases as stored, and lease requests on the peer port (`lease.proto`).
#[allow(clippy::all, missing_docs)]
pub mod leasepb {
    include!("../generated/leasepb.rs");
}

/// Records of the write-ahead log (`record.proto`).
#[allow(clippy::all, missing_docs)]
pub mod walpb {
    include!("../generated/walpb.rs");
}

/// The content of a `.snap` file (`snap.proto`).
#[allow(clippy::all, missing_docs)]
pub mod snappb {
    include!("../generated/snappb.rs");
}

/// gRPC's standard health service, package `grpc.health.v1` (`health.proto`).
#[allow(clippy::all, missing_docs)]
pub mod health {
    include!("../generated/grpc.health.v1.rs");
}

/// gRPC's standard reflection service, package `grpc.reflection.v1` (`reflection.proto`); `v1alpha` has the same messages.
#[allow(clippy::all, missing_docs)]
pub mod reflection {
    include!("../generated/grpc.reflection.v1.rs");
}

/// The header of the responses of a member that waits before it opens its data. Their body has the reason.
pub const WAITING_HEADER: &str = "x-quorate-waiting";
