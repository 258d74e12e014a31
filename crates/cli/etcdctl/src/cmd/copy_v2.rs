//! `copy-v2`: copies the keys of API version 2 from a running etcd into the format of the crate `v2keys`.
//!
//! `source` reads everything first. `destination` then checks all that it can, and only then writes.

mod destination;
mod hidden;
mod source;

use std::time::Duration;

use clap::ArgMatches;
use cmdline::cancellation::{Cancellation, Cancelled};
use cmdline::fail::{Exit, Failure, Result};
use cmdline::flag::{Flag, Kind};
use cmdline::out;
use cmdline::spec::{CommandSpec, arguments};
use jiff::Timestamp;
use v2keys::{DEPTH_MAX, Path};

use self::destination::Destination;
use self::hidden::{FROM_DATA_DIR, FROM_WAL_DIR, Files, SKIP_HIDDEN};
use self::source::{Contents, is_lossy, name};
use crate::global::Session;
use crate::password;
use crate::secure::TlsFlags;
use crate::v2::cluster::Cluster;

const FROM: Flag = Flag::new("from", Kind::Texts, "", "client URLs of the etcd whose keys are copied");
const FROM_CACERT: Flag = Flag::text("from-cacert", "", "verify the certificates of the source using this CA bundle");
const FROM_CERT: Flag = Flag::text("from-cert", "", "identify to the source using this TLS certificate file");
const FROM_KEY: Flag = Flag::text("from-key", "", "identify to the source using this TLS key file");
const FROM_USER: Flag =
    Flag::text("from-user", "", "username[:password] at the source (prompt if password is not supplied)");
const OVERWRITE: Flag = Flag::switch("overwrite", "first delete the v2 keys at and below each path at the destination");

/// The command.
pub const COMMAND: CommandSpec = CommandSpec {
    long: "\
Copies the keys and directories of API version 2, with their TTLs, from a running etcd to the place where Quorate
serves them. The global flags name the destination, which may be the same cluster. Stop all v2 writers first.

The default path is /. No request lists hidden nodes, whose names begin with _, so the command reads their names from
--from-data-dir. Without access to that directory, add --skip-hidden and give the full path of each, as in
`copy-v2 --from URL --skip-hidden / /_locks /app/_secret`.
",
    ..CommandSpec::new("copy-v2 --from <url> [path...]", "Copies the keys of API version 2 from a running etcd").flags(
        &[FROM, FROM_CACERT, FROM_CERT, FROM_DATA_DIR, FROM_KEY, FROM_USER, FROM_WAL_DIR, OVERWRITE, SKIP_HIDDEN],
    )
};

const INCOMPLETE: &str = "The copy is incomplete; repeat it with the same paths and --overwrite";

/// How long a connection to the source may take.
const DIAL_TIMEOUT: Duration = Duration::from_secs(5);
/// How long one response of the source may take, unless `--command-timeout` is given. It may hold the whole store.
const READ_TIMEOUT: Duration = Duration::from_secs(600);

/// Runs the command.
pub async fn run(matches: &ArgMatches) -> Result<()> {
    let arguments = arguments(matches);
    if arguments.iter().any(Vec::is_empty) {
        return Err(Failure::arguments("a path is empty; write / to copy all keys"));
    }
    let mut paths: Vec<Path> = arguments.iter().map(|path| Path::new(path)).collect();
    paths.extend(paths.is_empty().then(Path::root));
    let mut source = source(matches)?;
    let files = Files::of(matches)?;

    let session = Session::open(matches).await?;
    source.total_timeout = session.given_timeout(matches).unwrap_or(READ_TIMEOUT);
    let contents = source::read(&mut source, &paths, files.as_ref()).await.map_err(unchanged)?;
    let destination = Destination(session.timed());
    let overwrite = OVERWRITE.is_on(matches);
    if source.credentials.is_some() {
        check_protected(&destination).await.map_err(unchanged)?;
    }
    check(&destination, &paths, &contents, overwrite).await.map_err(unchanged)?;

    let index = contents.index;
    let deep = contents.nodes.keys().filter(|path| path.depth() > DEPTH_MAX).count();
    let write = async {
        destination.raise_offset(contents.offset).await?;
        if overwrite {
            out::line(&format!("Deleted {} v2 nodes at the destination", destination.delete(&paths).await?))?;
        }
        destination.write(contents.clone()).await
    };
    let interrupted = |why: Cancelled| Failure { text: Some("interrupted".to_owned()), ..why.failure("") };
    let mut cancellation = Cancellation::new(None)?;
    let counts = cancellation.or(write).await.map_err(interrupted).flatten();
    let counts = counts.map_err(|failure| advise(failure, INCOMPLETE))?;
    out::line(&format!(
        "Copied {} keys and {} directories, {} of them with a TTL, from index {index} of the source",
        counts.keys, counts.directories, counts.expiring
    ))?;
    if deep > 0 {
        out::warning(&format!(
            "{deep} nodes have more than {DEPTH_MAX} names in their path. Only recursive requests can reach them"
        ));
    }

    let verified = verify(&mut source, &paths, files.as_ref(), &contents, counts.skipped);
    cancellation.or(verified).await.map_err(|why| why.failure(""))?
}

/// Fails unless the destination now has what the source has.
async fn verify(
    source: &mut Cluster,
    paths: &[Path],
    files: Option<&Files>,
    copied: &Contents,
    skipped: usize,
) -> Result<()> {
    let fail = |text: String| Err(Failure::new(Exit::Error, text));
    if skipped > 0 {
        return fail(format!(
            "{skipped} nodes were skipped, because their directory expired or the destination was written meanwhile. \
             {INCOMPLETE}"
        ));
    }

    if source::index(source).await.ok() != Some(copied.index) {
        let unknown =
            |failure| advise(failure, "The source may have changed during the copy; repeat it with --overwrite");
        let later = source::read(source, paths, files).await.map_err(unknown)?;
        let now = u64::try_from(Timestamp::now().as_nanosecond()).unwrap_or(0);
        if let Some(path) = copied.first_change(&later, now) {
            return fail(format!(
                "the source changed during the copy, for example at {}. Stop its writers, and repeat the copy with \
                 --overwrite",
                name(path)
            ));
        }
    }

    let lossy = copied.nodes.iter().filter(|(path, record)| is_lossy(path.text()) || is_lossy(&record.value));
    let lossy: Vec<String> = lossy.map(|(path, _)| name(path)).collect();
    if !lossy.is_empty() {
        return fail(format!(
            "the source returns U+FFFD for bytes that are not UTF-8, so these nodes may differ from the originals: {}. \
             Check them at the destination. All others were copied",
            lossy.join(", ")
        ));
    }
    Ok(())
}

fn source(matches: &ArgMatches) -> Result<Cluster> {
    let urls = FROM.list(matches);
    if urls.is_empty() {
        return Err(Failure::arguments("copy-v2 needs --from, with a client URL of the source"));
    }
    let [cert, key, cacert] = [FROM_CERT, FROM_KEY, FROM_CACERT].map(|flag| flag.value(matches));
    let mut source = Cluster {
        endpoints: Vec::new(),
        tls: TlsFlags { cert, key, cacert, insecure_transport: true, skip_verification: false }.tls()?,
        credentials: password::credentials(&FROM_USER.value(matches), String::new(), "Source Password: ")?,
        dial_timeout: DIAL_TIMEOUT,
        header_timeout: None,
        total_timeout: READ_TIMEOUT,
        is_debug: false,
    };
    for url in urls {
        source.endpoints.push(source.endpoint(&url).map_err(Failure::arguments)?);
    }
    Ok(source)
}

/// Refuses to give everyone the keys that the source shows only to a user.
async fn check_protected(destination: &Destination) -> Result<()> {
    if destination.has_auth().await? {
        return Ok(());
    }
    let text = "users are not copied, and the destination has no authentication, so all clients could access the keys. \
                Enable it there first. If the keys need no protection, disable it at the source and omit --from-user";
    Err(Failure::new(Exit::Error, text))
}

/// The checks of the nodes that precede the first change.
async fn check(destination: &Destination, paths: &[Path], contents: &Contents, overwrite: bool) -> Result<()> {
    let refuse = |text: String| Err(Failure::new(Exit::Error, text));
    if contents.quorate_cluster == Some(destination.cluster_id().await?) {
        return refuse("the source is a Quorate member of the destination cluster, so both have the same keys".into());
    }
    for path in paths {
        if !overwrite && let Some(found) = destination.first_node(path).await? {
            let (path, found) = (name(path), name(&found));
            return refuse(format!(
                "the destination already has {found}. To delete everything at and below {path} first, hidden nodes \
                 included, or to repeat an interrupted copy, add --overwrite"
            ));
        }
    }
    let is_replaced = |node: &Path| paths.iter().any(|path| node.below(path).is_some());
    for ancestor in contents.ancestors.iter().filter(|ancestor| !is_replaced(ancestor)) {
        if destination.is_file(ancestor).await? {
            return refuse(format!("{} is a directory at the source, but not at the destination", name(ancestor)));
        }
    }
    destination.check_largest(contents).await
}

fn unchanged(failure: Failure) -> Failure {
    advise(failure, "Nothing was changed")
}

fn advise(mut failure: Failure, advice: &str) -> Failure {
    failure.text = failure.text.map(|text| format!("{}. {advice}", text.trim_end()));
    failure
}
