//! `cluster apply` and `cluster install`: show a plan, ask, and make hosts match their folders.

use std::path::{Path, PathBuf};
use std::time::Duration;

use crate::archive_flags;
use clap::ArgMatches;
use cmdline::confirm::{DRY_RUN, YES, ask};
use cmdline::fail::{Exit, Failure, Result};
use cmdline::flag::{Flag, Kind};
use cmdline::format::Format;
use cmdline::out;
use cmdline::progress::Progress;
use cmdline::spec::CommandSpec;
use cmdline::text::names;
use provision::Admin;
use rollout::{Decisions, Options, Plan, Rollout};
use serde_json::{Value, json};

use super::flags::{self, ADMIN, LOST, PROGRAM, SSH};
use super::report::{self, warn};

const ADOPT: Flag =
    Flag::new("adopt", Kind::Texts, "", "Take the changes that were made on these hosts into their folders");
const DISCARD: Flag = Flag::new("discard", Kind::Texts, "", "Overwrite the changes that were made on these hosts");
const DISCARD_HERE: Flag = Flag::switch("discard", "Overwrite the changes that were made on this host");
const REPLACE_CLUSTER: Flag =
    Flag::switch("replace-cluster", "Stop another cluster on these hosts, even with a quorum, and move its data aside");
const ONLY: Flag = Flag::new("only", Kind::Texts, "", "Change only these hosts");
const RESTART: Flag = Flag::switch("restart", "Restart the members even if nothing has changed");
const UPGRADE: Flag = Flag::switch("upgrade", "Install the build of this machine in place of that of the members");
const BACK: Flag = Flag::switch("back", "Return adopted hosts to the etcd, the unit and the settings that they had");
const STOP_ALL: Flag = Flag::switch("stop-all", "Switch adopted hosts with all members stopped, which is an outage");
pub const EXIT_CODE: Flag = Flag::switch(
    "exit-code",
    "Exit with 2 if changes are pending, and with 1 if a host is down or a change is refused",
);
const WAIT: Flag = Flag::text("wait", "5m", "How long a member may take to return");

pub const APPLY: CommandSpec = CommandSpec {
    long: "\
Installs the program, the folder and the systemd unit on each host, and starts or restarts what has changed. It shows
its plan, and asks first. Members restart one at a time, and the leader last. If one does not return or serves no
client, it gets its previous settings and program back. Then the members get the roles in admin/roles.yaml. No data is
deleted, and an interrupted run continues with the next.

The hosts are reached with ssh, as root or as a user who may run sudo without a password. The directory is that of init,
adopt or restore. It defaults to the one above $ETCDUTL_ADMIN.

The exit code is 1 unless all hosts match their folders afterwards.

Examples:
  etcdutl cluster apply prod --ssh deploy@
  etcdutl cluster apply prod --dry-run --exit-code
  etcdutl cluster apply prod --program quorate_0.1.0_amd64.deb
",
    ..CommandSpec::new("apply [<dir>] [options]", "Makes the hosts match their folders").flags(&[
        ADMIN,
        SSH,
        ONLY,
        RESTART,
        UPGRADE,
        PROGRAM,
        ADOPT,
        DISCARD,
        LOST,
        REPLACE_CLUSTER,
        BACK,
        STOP_ALL,
        WAIT,
        DRY_RUN,
        EXIT_CODE,
        YES,
    ])
};

pub const INSTALL: CommandSpec = CommandSpec {
    long: "\
Does for this host what apply does for all, for tools such as Ansible and cloud-init. Run it as root, with a copy of the
member's folder. It does not wait for other members at a first start. Later, run it on one host at a time.
",
    ..CommandSpec::new("install <folder> [options]", "Makes this host match the folder of its member").flags(&[
        UPGRADE,
        PROGRAM,
        DISCARD_HERE,
        WAIT,
        DRY_RUN,
        EXIT_CODE,
        YES,
    ])
};

pub fn apply(matches: &ArgMatches) -> Result<()> {
    let (admin, rest) = flags::admin_of_directory(matches)?;
    if let Some(word) = rest.first() {
        return Err(Failure::arguments(format!(
            "apply takes one directory, and works on all its hosts; omit {word:?}"
        )));
    }

    let decisions = Decisions {
        adopt: ADOPT.list(matches),
        discard: DISCARD.list(matches),
        lost: LOST.list(matches),
        replaces_cluster: REPLACE_CLUSTER.is_on(matches),
        restarts: RESTART.is_on(matches),
        only: ONLY.list(matches),
        returns: BACK.is_on(matches),
        stops_all: STOP_ALL.is_on(matches),
        ..program_choice(matches)?
    };
    if ONLY.is_given(matches) && decisions.only.is_empty() {
        return Err(Failure::arguments("--only names no host; omit it to change all"));
    }

    if (decisions.returns || decisions.stops_all) && admin.adoption().is_none() {
        return Err(Failure::arguments("--back and --stop-all are for folders from `etcdutl cluster adopt`"));
    }

    let was_changed = run(matches, &decisions, &SSH.list(matches), Target::Hosts(&admin))?;
    match decisions.only[..] {
        _ if !was_changed => Ok(()),
        [] if decisions.returns => {
            out::line("\nAll hosts run as before the adoption. Another apply switches them again.")
        }
        [] => report::applied(&admin),
        _ => out::line("\nThe other hosts are as they were. Omit --only to change them too."),
    }
}

pub fn install(matches: &ArgMatches) -> Result<()> {
    let [folder] = names(matches, "give the folder of this host's member, such as: install m1")?;
    let was_changed = run(matches, &program_choice(matches)?, &[], Target::Here(Path::new(&folder)))?;
    if was_changed { out::line("This host now matches its folder.") } else { Ok(()) }
}

fn program_choice(matches: &ArgMatches) -> Result<Decisions> {
    let program = flags::non_empty(&PROGRAM, matches)?.map(PathBuf::from);
    Ok(Decisions { program, upgrades: UPGRADE.is_on(matches), ..Decisions::default() })
}

#[derive(Clone, Copy)]
enum Target<'a> {
    Hosts(&'a Admin),
    Here(&'a Path),
}

/// Returns whether it has taken a step.
fn run(matches: &ArgMatches, decisions: &Decisions, ssh: &[String], target: Target<'_>) -> Result<bool> {
    let format = crate::show::format(matches)?;
    format.require_text_or_json()?;
    if !DRY_RUN.is_on(matches) && (EXIT_CODE.is_on(matches) || format == Format::Json) {
        return Err(Failure::arguments("--exit-code and --write-out=json describe a plan; add --dry-run"));
    }

    let wait = archive_flags::period(&WAIT, matches)?.min(Duration::from_secs(u32::MAX.into()));
    let progress = Progress::paused();
    let options = Options { decisions, ssh, locks: true, progress: &|text| progress.set(text.to_owned()), warn: &warn };

    let connected = match target {
        Target::Hosts(admin) => Rollout::connect(admin, options),
        Target::Here(folder) => Rollout::local(folder, DISCARD_HERE.is_on(matches), options),
    };
    let mut rollout = connected.map_err(failure)?;
    let plan = rollout.plan().map_err(failure)?;
    progress.pause();

    if format == Format::Json {
        out::line(&object(&plan).to_string())?;
    } else {
        show(&plan)?;
    }
    if DRY_RUN.is_on(matches) {
        fail_with(&[&plan.obstacles[..], &plan.gaps].concat())?;
        return exit_code(&plan, matches).map(|()| false);
    }

    assert!(plan.obstacles.is_empty(), "`show` has failed with them");
    if !plan.steps.is_empty() {
        ask(matches, Some(if plan.has_outage { "Apply this, with that outage?" } else { "Apply this?" }))?;
    }

    // A closed pipe must not end the command between the stop of a member and its return.
    let gaps = rollout.execute(&plan, wait, &|text| drop(out::prose(&format!("{text}.")))).map_err(failure)?;
    progress.pause();
    fail_with(&gaps).map(|()| !plan.steps.is_empty())
}

/// Prints the steps, or fails with the obstacles.
fn show(plan: &Plan) -> Result<()> {
    plan.notes.iter().for_each(|note| out::warning(note));
    if !plan.obstacles.is_empty() {
        let reasons = report::items(&[&plan.obstacles[..], &plan.gaps].concat());
        return Err(Failure::new(Exit::Error, format!("nothing was changed:\n{reasons}")));
    }

    if plan.steps.is_empty() {
        return out::line(if plan.gaps.is_empty() { "Nothing to do." } else { "Nothing can be done now." });
    }
    out::prose(&format!("The plan:\n{}", report::items(&plan.steps)))?;
    if !plan.gaps.is_empty() {
        out::prose(&format!("It leaves out:\n{}", report::items(&plan.gaps)))?;
    }
    if plan.has_outage {
        out::prose("This means an outage: the cluster does not serve until its members are back.")?;
    }
    Ok(())
}

/// The plan as JSON.
pub fn object(plan: &Plan) -> Value {
    json!({ "steps": plan.steps, "obstacles": plan.obstacles, "gaps": plan.gaps, "notes": plan.notes, "hasOutage": plan.has_outage })
}

/// With [`EXIT_CODE`], fails without a further message unless all is applied.
pub fn exit_code(plan: &Plan, matches: &ArgMatches) -> Result<()> {
    let exit = match plan {
        _ if !EXIT_CODE.is_on(matches) => return Ok(()),
        Plan { obstacles, gaps, .. } if !obstacles.is_empty() || !gaps.is_empty() => Exit::Error,
        Plan { steps, .. } if !steps.is_empty() => Exit::Pending,
        _ => return Ok(()),
    };
    Err(Failure { text: None, ..Failure::new(exit, "") })
}

fn fail_with(gaps: &[String]) -> Result<()> {
    if gaps.is_empty() {
        return Ok(());
    }
    Err(Failure::new(Exit::Error, format!("not all is applied:\n{}", report::items(gaps))))
}

/// Chooses the exit code.
pub fn failure(error: rollout::Error) -> Failure {
    match error {
        rollout::Error::Folders(error) => report::failure(error),
        rollout::Error::Argument(text) => Failure::arguments(text),
        rollout::Error::Failed(text) => Failure::new(Exit::Error, text),
    }
}
