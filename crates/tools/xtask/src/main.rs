//! `cargo x …`: the project's development commands.
//!
//! CI runs `check`, which never changes a tracked file. `fix` does. This crate depends on no other crate of the
//! project.

mod arguments;
mod bench;
mod build;
mod chaos;
mod chart;
mod check;
mod clients;
mod compat;
mod console;
mod dist;
mod e2e;
mod features;
mod fuzz;
mod go;
mod imports;
mod kubernetes_schema;
mod kubernetes_storage;
mod migrate;
mod mutants;
mod outcome;
mod packages;
mod pages;
mod real_etcd;
mod reference;
mod rules;
mod schedule;
mod shell;
mod soak;
mod tidy;
mod tools;
mod workflows;

use anyhow::Result;
use arguments::{Arguments, Task};
use clap::Parser;

fn main() -> Result<()> {
    match Arguments::parse().task {
        Task::Check { quick: true, .. } => check::quick(),
        Task::Check { all, only, after_tests, .. } => check::check(all, only.as_deref(), after_tests),
        Task::Fix => check::fix(),
        Task::Reference => reference::write(),
        Task::Chart => chart::write(),
        Task::Tidy => tidy::tidy(),
        Task::Sim { seed, seeds, unlimited_faults: true, .. } => check::sim_unlimited_faults(seed, seeds),
        Task::Sim { seed, seeds, minutes, members, unlimited_faults: false } => {
            check::sim(seed, seeds, minutes, members)
        }
        Task::Advisories => dist::check_advisories(),
        Task::Dist { arch } => dist::run(arch),
        Task::Bench { rest } => bench::run(&rest),
        Task::Compat { clients: Some(name), .. } => clients::run(Some(&name)),
        Task::Compat { seed, minutes, proxies: true, .. } => compat::proxies(compat::Options { seed, minutes }),
        Task::Compat { seed, minutes, release, .. } => {
            compat::compat(compat::Options { seed, minutes }, release.as_deref())
        }
        Task::Fuzz { minutes, only } => fuzz::run(minutes, only.as_deref()),
        Task::Chaos { clients: true, client_options, .. } => chaos::clients(&client_options),
        Task::Chaos { table, rows, .. } if table || !rows.is_empty() => chaos::table(&rows),
        Task::Chaos { minutes: None, seed: None, members: None, leaders: None, .. } => {
            chaos::run(&[chaos::Options::default()]).and_then(|()| chaos::table(&[]))
        }
        Task::Chaos { minutes, seed, members, leaders, .. } => {
            chaos::run(&[chaos::Options { minutes, seed, members, leaders, ..Default::default() }])
        }
        Task::Soak { minutes, rate } => soak::run(minutes, rate),
        Task::Migrate(options) => migrate::run(options),
        Task::Mutants(options) => mutants::run(options),
        Task::KubernetesSchema => kubernetes_schema::run(),
        Task::RealEtcd { all } => {
            let directories = if all { real_etcd::all()?.to_vec() } else { real_etcd::both()?.to_vec() };
            directories.iter().for_each(|directory| println!("{}", directory.display()));
            Ok(())
        }
    }
}
