//! `etcdctl dump`, `load`, `edit` and `grep`, and the same files in the API of the console.

mod console;
mod edit;
mod files;
mod grep;
mod load;
mod prune;
mod support;
mod undo;

#[cfg(feature = "all")]
mod with_etcd {
    use super::support::Store;
    use super::*;
    use testkit::{command, etcd_3_5, etcd_3_7};

    #[tokio::test]
    async fn etcd_gives_the_same_results() {
        for etcd in [etcd_3_7("etcd"), etcd_3_5("etcd")] {
            let store = Store::of("dump-etcd", etcd, &load::LOW_LIMITS).await;
            files::round_trip(&store).await;
            load::low_limits(&store).await;
            prune::leases(&store).await;
            edit::exact_bytes(&store).await;
            grep::lines(&store).await;
            undo::beside_a_writer(&store).await;
            load::permissions(&store).await;
        }
    }

    #[tokio::test]
    async fn the_output_of_the_get_of_etcd_is_loaded() {
        for etcdctl in [etcd_3_7("etcdctl"), etcd_3_5("etcdctl")] {
            let store = Store::start("dump-etcd-get").await;
            let get = |flags: &str| {
                let mut get = command::new(&etcdctl);
                get.args(["--endpoints", &store.member().client_url()]).args(flags.split(' '));
                command::succeed(get.args(["--dial-timeout=30s", "--command-timeout=30s"]), b"")
            };
            prune::output_of_get(&store, &get).await;
        }
    }
}
