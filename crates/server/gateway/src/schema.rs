//! The types of requests and responses, from the descriptors of etcd's protocol.

use prost_reflect::{DescriptorPool, MessageDescriptor};
use proto::methods::Method;
use std::sync::LazyLock;

/// Built by the first request: a member whose gateway is not used does not pay for it.
pub(crate) static POOL: LazyLock<DescriptorPool> =
    LazyLock::new(|| DescriptorPool::decode(proto::FILE_DESCRIPTOR_SET).expect("the descriptors are complete"));

/// The types of a method's request and response.
pub(crate) fn types(method: &Method) -> (MessageDescriptor, MessageDescriptor) {
    let service = POOL.get_service_by_name(method.service).expect("the table of methods has the descriptors' services");
    let described = service.methods().find(|described| described.name() == method.name);
    let described = described.expect("the table of methods has the descriptors' methods");
    (described.input(), described.output())
}
