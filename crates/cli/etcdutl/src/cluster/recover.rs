//! `cluster recover`: finds the newest state of a cluster that has lost its majority, and restores that.

use std::fs::File;
use std::os::fd::AsRawFd;
use std::path::{Path, PathBuf};

use crate::archive_flags::{self, CLOUD_CREDENTIALS, IDENTITY, TEMP_DIR, TIMELINE};
use archive::Location;
use archive::read::Target;
use clap::ArgMatches;
use cmdline::confirm::{DRY_RUN, YES};
use cmdline::dispatch::block_on;
use cmdline::fail::{Exit, Failure, Result};
use cmdline::flag::{Flag, Kind};
use cmdline::out;
use cmdline::progress::Progress;
use cmdline::spec::CommandSpec;
use inspect::words::list;
use offline::Salvaged;
use provision::{Admin, Layout};
use rollout::{Decisions, Options, Rollout, Survivor, Survivors};

use super::apply;
use super::flags::{self, ADMIN, LOST, OUTPUT, PROGRAM, SSH};
use super::report::{self, failure, warn};
use super::restore::{Restore, Source, use_variables};
use crate::archive::FALLBACK_TTL;

/// The value of [`FROM`] that names no member.
const FROM_ARCHIVE: &str = "archive";
const FROM: Flag = Flag::new("from", Kind::Texts, "", "Use only the data of these members, or only the `archive`");
const BACKUP: Flag =
    Flag::text("backup", "", "Where this machine reads the archive (default: where the members write it)");
const ALLOW_LOSS: Flag = Flag::switch("allow-loss", "Go on although the data of the survivors is damaged");

pub const COMMAND: CommandSpec = CommandSpec {
    long: "\
For a cluster whose majority cannot return. It copies the data of the remaining hosts over ssh, compares that with the
archive, shows the newest state and what may be lost, and writes restored folders. No host is changed before apply.

The new members are the remaining hosts, and those that you add. Replicas stay replicas, unless no other member is left.
Each host that cannot be reached must be off for good.

Examples:
  etcdutl cluster recover prod --lost m1,m2,m3 --output recovered
  etcdutl cluster recover prod --lost m2,m3 --output recovered m4=10.0.0.4 m5=10.0.0.5
",
    ..CommandSpec::new(
        "recover [<dir>] --output <dir> [<name>=<host>[:port]]... [options]",
        "Writes the files of a cluster that has lost its majority",
    )
    .flags(&[
        Flag { help: "Required. The directory for the new folders. It must be new or empty.", ..OUTPUT },
        ADMIN,
        LOST,
        SSH,
        Flag { help: "A static program or a package that runs on the hosts, if this one does not", ..PROGRAM },
        FROM,
        BACKUP,
        ALLOW_LOSS,
        DRY_RUN,
        YES,
        FALLBACK_TTL,
        IDENTITY,
        TIMELINE,
        TEMP_DIR,
        CLOUD_CREDENTIALS,
    ])
};

pub fn run(matches: &ArgMatches) -> Result<()> {
    let output = flags::new_directory(matches)?;
    let (admin, added) = flags::admin_of_directory(matches)?;
    added.iter().try_for_each(|word| provision::Host::parse(word).map(drop)).map_err(failure)?;

    use_variables(&admin);
    let temp_dir = archive_flags::temp_dir(matches);
    let scratch = tempfile::TempDir::with_prefix_in("etcd-recover-", &temp_dir).map_err(|error| {
        Failure::new(Exit::Error, format!("cannot write in {}: {error}; give --temp-dir", temp_dir.display()))
    })?;
    let survivors = examine(&admin, matches, scratch.path())?;

    let has_voter = !added.is_empty() || survivors.hosts.iter().any(|host| !host.is_replica);
    let voters = survivors.hosts.iter().filter(|host| !host.is_replica || !has_voter);
    let members: Vec<String> = voters.map(|host| host.argument.clone()).chain(added).collect();
    if members.is_empty() {
        return Err(Failure::arguments(
            "no host is left; give the new members, such as m1=10.0.1.1 m2=10.0.1.2 m3=10.0.1.3",
        ));
    }
    let mut layout = Layout::new(Some(&admin), &members, &output, &warn).map_err(failure)?;
    layout.keep_replicas(&survivors.recovery.lost).map_err(failure)?;
    layout.recovery = Some(survivors.recovery.clone());

    let salvaged = salvage(&survivors, matches, scratch.path())?;
    // The copies are not encrypted, so they must not outlast an interruption at the question.
    drop(scratch);

    let archive = flags::non_empty(&BACKUP, matches)?.or_else(|| layout.archive());
    let doubt = block_on(async {
        let source = choose(&survivors, salvaged.as_ref(), archive, matches).await?;
        Restore { admin: Some(&admin), layout, output: &output, source, new_archive: None }.run(matches).await
    })?;
    if !DRY_RUN.is_on(matches) {
        let restored = Admin::open(&output.join("admin")).map_err(failure)?;
        rollout::record_destinations(&restored, &admin, &SSH.list(matches)).map_err(apply::failure)?;
    }
    doubt.map_or(Ok(()), Err)
}

fn examine(admin: &Admin, matches: &ArgMatches, scratch: &Path) -> Result<Survivors> {
    let program = flags::non_empty(&PROGRAM, matches)?.map(PathBuf::from);
    let progress = Progress::paused();
    let options = Options {
        decisions: &Decisions { lost: LOST.list(matches), program, ..Decisions::default() },
        ssh: &SSH.list(matches),
        locks: true,
        progress: &|text| progress.set(text.to_owned()),
        warn: &warn,
    };
    let survivors =
        Rollout::connect(admin, options).and_then(|mut it| it.survivors(scratch)).map_err(apply::failure)?;
    progress.pause();

    survivors.notes.iter().for_each(|note| out::warning(note));
    let found = survivors.hosts.iter().map(|host| format!("{} {}", host.name, host.description));
    let lost = survivors.lost.iter().map(|host| format!("{host} is lost, and must stay off"));
    out::prose(&format!("The cluster has no quorum:\n{}", report::items(&found.chain(lost).collect::<Vec<_>>())))?;
    Ok(survivors)
}

/// The merged data of the chosen survivors, as a snapshot without a name.
struct Merged {
    names: String,
    salvaged: Salvaged,
    file: File,
}

fn salvage(survivors: &Survivors, matches: &ArgMatches, scratch: &Path) -> Result<Option<Merged>> {
    let from = FROM.list(matches);
    let has_data = |name: &String| survivors.hosts.iter().any(|host| host.name == *name && host.copy.is_some());
    if let Some(name) = from.iter().find(|name| from != [FROM_ARCHIVE] && !has_data(name)) {
        return Err(Failure::arguments(format!(
            "--from takes members with data, or only `archive`; {name} is neither"
        )));
    }

    let is_chosen = |host: &&Survivor| host.copy.is_some() && (from.is_empty() || from.contains(&host.name));
    let chosen: Vec<&Survivor> = survivors.hosts.iter().filter(is_chosen).collect();
    if chosen.is_empty() {
        return Ok(None);
    }

    let _progress = Progress::new("merging the data of the survivors");
    // No member has a name with a space.
    let path = scratch.join("merged data");
    let copies: Vec<PathBuf> = chosen.iter().filter_map(|host| host.copy.clone()).collect();
    let salvaged = offline::salvage(&copies, &path, true, None).map_err(|error| {
        let reason = error.to_string().replace(&format!("{}/", scratch.display()), "");
        Failure::new(
            Exit::Error,
            format!("the data of the survivors cannot be merged: {reason}\n--from chooses members, or the archive"),
        )
    })?;

    let names = list(&chosen.iter().map(|host| host.name.as_str()).collect::<Vec<_>>());
    Ok(Some(Merged { names, salvaged, file: File::open(&path)? }))
}

/// Chooses the archive if it reaches further, and says what may be lost.
async fn choose(
    survivors: &Survivors,
    merged: Option<&Merged>,
    archive: Option<String>,
    matches: &ArgMatches,
) -> Result<Source> {
    let newest = |location| Source { location, target: Target::Newest, cluster_id: survivors.cluster_id };
    let Some(Merged { names, salvaged, file }) = merged else {
        let text = "no host has data, and the folders name no archive. Give it with --backup, or restore a snapshot";
        let location = archive.ok_or_else(|| Failure::new(Exit::Error, text))?;
        out::prose("The newest state is that of the archive. Writes after it are lost.")?;
        return Ok(newest(location));
    };

    if let Some(location) = archive
        && !FROM.is_given(matches)
    {
        let archived = archived_revision(&location, survivors.cluster_id, matches).await.map_err(|reason| {
            Failure::new(
                Exit::Error,
                format!(
                    "the archive may have later writes than {names}, and cannot be compared: {reason}\nGive its \
                     location on this machine with --backup, or choose the members or the archive with --from"
                ),
            )
        })?;

        let revision = salvaged.revision;
        if archived > revision || (archived == revision && !salvaged.losses.is_empty()) {
            out::prose(&format!(
                "The newest state is that of the archive, with revision {archived}. The data of {names} reaches \
                 revision {revision}. Writes after the archive's are lost."
            ))?;
            return Ok(newest(location));
        }
        out::prose(&format!("The archive reaches revision {archived}."))?;
    }

    show_losses(names, salvaged, matches)?;
    Ok(newest(format!("/dev/fd/{}", file.as_raw_fd())))
}

async fn archived_revision(
    location: &str,
    cluster_id: Option<u64>,
    matches: &ArgMatches,
) -> std::result::Result<i64, String> {
    let cluster_id = cluster_id.ok_or("the damaged data does not tell the id of the cluster")?;
    let location = Location::open(location, archive_flags::credentials(matches)).map_err(|error| error.to_string())?;
    archive::read::last_revision(&location, cluster_id).await.map_err(|error| error.to_string())
}

fn show_losses(names: &str, salvaged: &Salvaged, matches: &ArgMatches) -> Result<()> {
    let verdict = if salvaged.has_quorum && salvaged.losses.is_empty() {
        "It has every acknowledged write."
    } else {
        "Writes that only other members had are lost, even if they were acknowledged."
    };
    out::prose(&format!("The newest state is that of {names}, with revision {}. {verdict}", salvaged.revision))?;
    if salvaged.losses.is_empty() {
        return Ok(());
    }

    out::prose(&format!("The data is damaged, and lacks:\n{}", crate::salvage::losses(&salvaged.losses).join("\n")))?;
    if ALLOW_LOSS.is_on(matches) {
        return Ok(());
    }
    Err(Failure::new(Exit::Error, "nothing was written; accept these losses with --allow-loss, or use --from archive"))
}
