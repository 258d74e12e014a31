//! `dump`: writes the keys with a prefix as YAML or JSON.

mod output;

use std::path::PathBuf;

use clap::ArgMatches;
use cmdline::cancellation::Cancellation;
use cmdline::fail::{Exit, Failure, Result};
use cmdline::flag::Flag;
use cmdline::out;
use cmdline::progress::Progress;
use cmdline::spec::{CommandSpec, arguments};
use etcdutl::archive_flags::{ARCHIVE, CLOUD_CREDENTIALS, IDENTITY, TEMP_DIR, TIMELINE, given};
use etcdutl::failure;
use inspect::words::count;
use keyfile::{Format, Writer};
use past::{Keys, describe};

use self::output::Output;
use super::diff::is_json;
use super::past_flags::{READ_REV, READ_TIME, read_prefix, reading_session};

const OUTPUT: Flag =
    Flag::text("output", "", "Write this file, with mode 0600, and only if the dump succeeds").short('o');
const LEASED: Flag = Flag::switch("leased", "Include the keys that have a lease");
const PREFIX: Flag = Flag::switch("prefix", "Has no effect, because the argument is always a prefix");

/// The text is written in pieces of this size.
const PIECE_BYTES: usize = 256 << 10;

/// The command.
pub const COMMAND: CommandSpec = CommandSpec {
    long: "\
Writes the keys of one revision and their values in the order of the keys, for `load`. The format is YAML, or JSON with
-w json or an --output that ends in .json. Bytes that are not text are written in base64. The same keys always give the
same file. The revision and the number of keys go to standard error.

Keys with a lease are left out and counted, unless --leased is given. Nothing is masked, so the file is as sensitive as
the keys. With --archive, no cluster is needed.
",
    ..CommandSpec::new("dump [options] <prefix>", "Writes the keys with a prefix as YAML or JSON").flags(&[
        OUTPUT,
        LEASED,
        PREFIX,
        READ_REV,
        ARCHIVE,
        READ_TIME,
        IDENTITY,
        TIMELINE,
        TEMP_DIR,
        CLOUD_CREDENTIALS,
    ])
};

#[derive(Default)]
struct Counts {
    written: u64,
    left_out: u64,
}

/// Runs the command.
pub async fn run(matches: &ArgMatches) -> Result<()> {
    let Ok([prefix]) = <[Vec<u8>; 1]>::try_from(arguments(matches)) else {
        return Err(Failure::arguments(
            "dump command needs 1 argument, the prefix; \"\" means all keys. --output names a file",
        ));
    };
    let path = given(&OUTPUT, matches).filter(|path| path != "-").map(PathBuf::from);
    let archive = std::fs::canonicalize(ARCHIVE.value(matches));
    if path
        .as_ref()
        .and_then(|path| path.canonicalize().ok())
        .zip(archive.ok())
        .is_some_and(|(path, archive)| path.starts_with(archive))
    {
        return Err(Failure::arguments("--output would replace a file of --archive; name another file"));
    }

    let session = reading_session(matches).await?;
    let has_json_name = path.as_ref().and_then(|path| path.extension()).is_some_and(|extension| extension == "json");
    let format = if is_json(&session)? || has_json_name { Format::Json } else { Format::Yaml };

    let progress = Progress::new("reading the keys");
    let mut keys = read_prefix(&session, matches, &prefix, &progress).await?;
    // A signal must remove the temporary file. Without a file, it must also end a write that blocks.
    let cancellation = path.is_some().then(|| Cancellation::new(None)).transpose()?;
    let output = Output::open(path)?;
    let writing = write(&mut keys, Writer::new(format, &prefix), output, LEASED.is_on(matches), &progress);
    let counts = match cancellation {
        Some(mut cancellation) => cancellation.or(writing).await.map_err(|cancelled| cancelled.failure(""))??,
        None => writing.await?,
    };
    drop(progress);

    out::error_line(format_args!("Dumped {} of revision {}.", count(counts.written, "key"), describe(&keys.point())));
    if counts.left_out > 0 {
        let keys = count(counts.left_out, "key");
        out::error_line(format_args!("Left out: {keys} with a lease. --leased includes such keys."));
    }
    Ok(())
}

async fn write(
    keys: &mut Keys,
    mut writer: Writer,
    mut output: Output,
    with_leased: bool,
    progress: &Progress,
) -> Result<Counts> {
    let mut counts = Counts::default();
    while let Some(kv) = keys.next().await.map_err(failure::of_past)? {
        if kv.lease != 0 && !with_leased {
            counts.left_out += 1;
            continue;
        }

        writer.add(&kv.key, &kv.value, kv.lease != 0);
        counts.written += 1;
        if let Some(piece) = writer.take(PIECE_BYTES) {
            output.write(&piece)?;
            progress.set(format!("dumped {}", count(counts.written, "key")));
        }
    }

    let last = writer.finish();
    // The prefix may be mistyped.
    if counts.written == 0 && output.replaces_more_than(last.len()) {
        let text = "there is no key to dump, so the earlier --output is kept. Check the prefix, or remove that file";
        return Err(Failure::new(Exit::Error, text));
    }

    output.write(&last)?;
    output.finish()?;
    Ok(counts)
}
