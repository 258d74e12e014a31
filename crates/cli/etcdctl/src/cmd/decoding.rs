//! The flags and the output of commands that decode Kubernetes objects.

use clap::ArgMatches;
use cmdline::flag::Flag;
use k8s::{Secrets, View};
use proto::mvccpb::KeyValue;

pub const SHOW_SECRETS: Flag = Flag::switch("show-secrets", "Do not mask the data of decoded Kubernetes Secrets");
pub const SHOW_MANAGED_FIELDS: Flag =
    Flag::switch("show-managed-fields", "Keep metadata.managedFields in decoded Kubernetes objects");

/// What the flags select.
pub fn view(matches: &ArgMatches) -> View {
    let secrets = if SHOW_SECRETS.is_on(matches) { Secrets::Shown } else { Secrets::Masked };
    View { secrets, managed_fields: SHOW_MANAGED_FIELDS.is_on(matches) }
}

/// Replaces the values that Kubernetes has written by YAML. Without their keys, they form a stream of documents.
pub fn replace_values(kvs: &mut [KeyValue], view: View, is_value_only: bool) {
    for (at, kv) in kvs.iter_mut().enumerate() {
        let text = k8s::decode(&kv.value).text(view, None);
        let value = text.as_ref().map_or(&kv.value[..], |text| text.trim_end_matches('\n').as_bytes());
        // Without a separator, another value would continue the object before it.
        let separator = if is_value_only && at > 0 { "---\n" } else { "" };
        kv.value = [separator.as_bytes(), value].concat().into();
    }
}
