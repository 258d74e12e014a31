//! `salvage`: writes a snapshot from damaged data directories. etcd has no such command.

use std::path::{Path, PathBuf};

use clap::ArgMatches;
use cmdline::cli::Program;
use cmdline::fail::{Exit, Failure, Result};
use cmdline::flag::Flag;
use cmdline::format::Format;
use cmdline::out;
use cmdline::spec::CommandSpec;
use offline::Salvaged;
use serde_json::json;

use crate::args::{lock_timeout, paths, require, usage_error};
use crate::failure;
use crate::show::format;

const OUTPUT: Flag = Flag::text("output", "", "Required. The snapshot file to write. It must not exist.");
const ALLOW_LOSS: Flag =
    Flag::switch("allow-loss", "Write the snapshot, and succeed, even if data is or may be missing.");

/// The most losses of one kind that are printed as text.
const LOSSES_MAX: usize = 20;

/// The command.
pub const COMMAND: CommandSpec = CommandSpec {
    long: "Writes a snapshot from the damaged data directories of one cluster. Each record is taken from a directory in \
           which it is intact, so give those of all members, after stopping them. The directories are not changed.\n",
    ..CommandSpec::new("salvage <data-dir> [data-dir]...", "Writes a snapshot from damaged data directories")
        .flags(&[OUTPUT, ALLOW_LOSS])
};

/// Warns if another command has read a data directory despite damage, a rollback or a lost end.
pub fn warn_of_defects(dir: &Path, offline::Defects { damage, loss }: &offline::Defects) {
    if offline::Location::of(dir).is_rolled_back() {
        let dir = dir.display();
        out::warning(&format!(
            "{dir} was rolled back (member/rolled-back), and may lack writes that it has acknowledged"
        ));
    }
    if let Some(loss) = loss {
        out::warning(&format!("{} may lack acknowledged writes: {loss}", dir.display()));
    }
    if let Some(damage) = damage {
        let dir = dir.display();
        out::warning(&format!("{dir} is damaged, but its intact parts have all its data. Check its disk: {damage}"));
    }
}

/// Runs the command.
pub fn run(program: &Program, path: &[&'static CommandSpec], matches: &ArgMatches) -> Result<()> {
    let dirs = paths(matches);
    if dirs.is_empty() {
        return Err(usage_error(program, path, "requires at least 1 arg(s), only received 0"));
    }
    require(program, path, matches, &[OUTPUT])?;
    let describe = match format(matches)? {
        Format::Simple => text,
        Format::Json => object,
        _ => return Err(Failure::new(Exit::BadFeature, "salvage supports only the output formats simple and json")),
    };
    let output = PathBuf::from(OUTPUT.value(matches));
    let salvaged = offline::salvage(&dirs, &output, ALLOW_LOSS.is_on(matches), lock_timeout(matches))
        .map_err(failure::of_offline)?;
    out::line(&describe(&salvaged, &output))?;
    for dir in &salvaged.with_dropped {
        out::warning(&format!(
            "the files member/dropped-* of {dir} are not included. Keep them, because they may have the last copy of \
             a write. `etcdutl dropped` prints them"
        ));
    }
    if !salvaged.is_written {
        let text = "data is missing, so no snapshot was written: add the directories of other members or older copies, \
                    or accept the loss with --allow-loss";
        return Err(Failure::new(Exit::Error, text));
    }
    if !salvaged.has_quorum && !ALLOW_LOSS.is_on(matches) {
        let text = "the snapshot is written, but too few voters have an intact write-ahead log here to prove that no later \
                    write was acknowledged: add the directories of other members, or accept that with --allow-loss";
        return Err(Failure::new(Exit::Error, text));
    }
    Ok(())
}

fn text(salvaged: &Salvaged, output: &Path) -> String {
    let Salvaged { is_written, revision, applied, keys, losses, has_quorum, bump_revision, .. } = salvaged;
    let verdict = match (losses.is_empty(), has_quorum) {
        (true, true) => "Nothing is missing.",
        (true, false) => "Nothing is missing up to that revision.",
        (false, _) => "Missing:",
    };
    let mut lines = vec![format!("Reached revision {revision} (log entry {applied}, keys: {keys}). {verdict}")];
    lines.extend(self::losses(losses));
    if *is_written {
        lines.push(next_step(output, *bump_revision));
    }
    lines.join("\n")
}

/// The items of a list of losses.
pub fn losses(losses: &[offline::Loss]) -> Vec<String> {
    let mut lines = Vec::new();
    for kind in losses.chunk_by(|one, other| std::mem::discriminant(one) == std::mem::discriminant(other)) {
        lines.extend(kind.iter().take(LOSSES_MAX).map(|loss| format!("- {loss}")));
        if kind.len() > LOSSES_MAX {
            lines.push(format!(
                "- {} more of this kind, which `etcdutl salvage -w json` lists",
                kind.len() - LOSSES_MAX
            ));
        }
    }
    lines
}

/// How to restore a snapshot that was written.
pub fn next_step(output: &Path, bump_revision: Option<u64>) -> String {
    let bump = bump_revision.map(|bump| format!(" --bump-revision {bump} --mark-compacted")).unwrap_or_default();
    let older = "If the data is from an earlier time, as in disk images, clients have seen later revisions. Then add \
                 --bump-revision 1000000000 --mark-compacted to the command below. ";
    let again = bump_revision.map_or(older, |_| {
        "If this data has been restored before, clients may have seen revisions beyond the bump below. Then choose a \
         larger one. "
    });
    format!(
        "Wrote {}. For a cluster from `cluster init`, give the file to `etcdutl cluster restore`, which does all the \
         rest. {again}Restore any other cluster on every member, and add that member's --name, --initial-cluster and \
         --initial-advertise-peer-urls, an empty --data-dir, and one new --initial-cluster-token for all. Put \
         that token into their configuration too:\n  \
         etcdutl snapshot restore {}{bump}",
        output.display(),
        offline::advice::argument(output)
    )
}

fn object(salvaged: &Salvaged, output: &Path) -> String {
    let Salvaged { is_written, revision, applied, keys, losses, has_quorum, bump_revision, .. } = salvaged;
    let missing: Vec<String> = losses.iter().map(ToString::to_string).collect();
    json!({
        "output": is_written.then(|| output.display().to_string()), "revision": revision, "appliedIndex": applied,
        "keys": keys, "missing": missing, "quorum": has_quorum, "bumpRevision": bump_revision,
    })
    .to_string()
}
