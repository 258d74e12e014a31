//! Two identical members, one for each etcdctl.

use crate::support::{Etcd, Outcome, closed_port, ours, run_until, run_with, theirs};
use std::path::PathBuf;
use testkit::etcd_3_7;

/// Two single-member clusters with the same ids.
pub struct MemberPair {
    pub for_ours: Etcd,
    pub for_real: Etcd,
}

impl MemberPair {
    pub fn new() -> Self {
        // The advertised URLs determine the ids. Nothing listens at them.
        let [client, peer] = [1, 2].map(|number| format!("http://127.0.0.1:{}", closed_port(number)));
        let cluster = format!("m1={peer}");
        let flags =
            ["--advertise-client-urls", &client, "--initial-advertise-peer-urls", &peer, "--initial-cluster", &cluster];
        let mut pair = [(); 2].map(|()| Etcd::plan(etcd_3_7("etcd"), 1, &flags));
        pair.iter_mut().for_each(|etcd| etcd.cluster.start_all());
        let [for_ours, for_real] = pair.map(Etcd::start);
        Self { for_ours, for_real }
    }

    /// A pair whose cluster version is set.
    pub fn with_versions() -> Self {
        let mut pair = MemberPair::new();
        pair.for_ours.wait_for_versions();
        pair.for_real.wait_for_versions();
        pair
    }

    /// Each etcdctl with the endpoint of its member. Ours is first.
    pub fn sides(&self) -> [(PathBuf, &str); 2] {
        [(ours(), &self.for_ours.endpoint), (theirs(), &self.for_real.endpoint)]
    }

    pub fn both(&self, line: &str) -> [Outcome; 2] {
        self.both_with(&line.split(' ').collect::<Vec<_>>(), "")
    }

    pub fn both_with(&self, arguments: &[&str], input: &str) -> [Outcome; 2] {
        self.sides().map(|(program, endpoint)| run_with(&program, endpoint, arguments, input, &[]))
    }

    /// Asserts that both etcdctls have the same outcome.
    #[track_caller]
    pub fn same(&self, line: &str) -> Outcome {
        self.same_with(&line.split(' ').collect::<Vec<_>>(), "")
    }

    #[track_caller]
    pub fn same_with(&self, arguments: &[&str], input: &str) -> Outcome {
        let [ours, theirs] = self.both_with(arguments, input);
        assert_eq!(ours.text(), theirs.text(), "{arguments:?}");
        assert_eq!(ours, theirs, "{arguments:?}");
        ours
    }

    /// Both must write the same lines before they are stopped.
    #[track_caller]
    pub fn same_until(&self, line: &str, input: &str, lines: usize) -> String {
        let [ours, theirs] = self.sides().map(|(program, endpoint)| run_until(&program, endpoint, line, input, lines));
        assert_eq!(ours, theirs, "{line}");
        ours
    }
}
