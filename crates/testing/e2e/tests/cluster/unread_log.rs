//! A process whose log nobody reads still serves and exits.

use rustix::process::Signal;
use std::fs::File;
use std::io::{PipeReader, Read};
use std::os::unix::process::ExitStatusExt;
use testkit::{Cluster, Member, Process, command, http1, put_request, until};

/// Starts the process with a full pipe as its stdout and stderr.
fn start_unread(member: &Member) -> (Process, PipeReader) {
    let (reader, writer) = std::io::pipe().expect("a pipe");
    command::fill_pipe(&writer).expect("the pipe can be filled");
    let process = Process::spawn(member.command().stdout(writer.try_clone().expect("a descriptor")).stderr(writer));
    (process.expect("the program starts"), reader)
}

async fn wait_until_serving(member: &Member) {
    until("it serves", async || member.status().await).await;
    member.client().put(put_request("key", "")).await.expect("a put");
}

#[tokio::test]
async fn a_member_and_its_proxies_serve_and_terminate() {
    let mut cluster = Cluster::plan("unread-log", 1, &[]);
    let file = cluster.directory.join("m1.log");
    let outputs = format!("--log-outputs=stderr,stdout,{}", file.display());
    cluster.members[0].flags(&[&outputs]);
    for (command, port) in [("gateway", 2), ("grpc-proxy", 3)] {
        let (port, endpoints) = (cluster.ports.port(port), [cluster.members[0].endpoint()]);
        cluster.members.push(Member::proxy(command, testkit::our_program(), &cluster.directory, port, &endpoints));
    }
    let mut processes = Vec::new();
    for member in &cluster.members {
        processes.push(start_unread(member));
        wait_until_serving(member).await;
    }
    assert_eq!(http1::get(cluster.members[0].client_port, "/livez").await.status, 200);
    // These find their ports in use.
    let refused: Vec<_> = cluster.members.iter().map(start_unread).collect();
    for (process, _reader) in refused {
        assert_eq!(process.wait().expect("it exits").code(), Some(1));
    }
    processes.iter().for_each(|(process, _)| process.signal(Signal::TERM));
    for (process, _reader) in processes {
        assert_eq!(process.wait().expect("it exits").signal(), Some(Signal::TERM.as_raw()));
    }
    let log = std::fs::read_to_string(file).expect("the log exists");
    assert!(log.contains("closed etcd server"), "the file is written independently");
}

#[tokio::test]
async fn a_reader_that_resumes_gets_the_first_and_the_last_lines() {
    let cluster = Cluster::plan("resumed-log", 1, &[]);
    let (process, mut reader) = start_unread(&cluster.members[0]);
    wait_until_serving(&cluster.members[0]).await;
    let reading = std::thread::spawn(move || {
        let mut output = String::new();
        reader.read_to_string(&mut output).map(|_| output)
    });
    process.signal(Signal::TERM);
    process.wait().expect("it exits");
    let output = reading.join().expect("the thread does not panic").expect("text");
    assert!(output.contains("configuring peer listeners"), "{}", output.trim());
    assert!(output.lines().last().is_some_and(|line| line.contains("closed etcd server")), "{}", output.trim());
}

#[tokio::test]
async fn a_metric_counts_dropped_lines() {
    let cluster = Cluster::plan("dropped-log", 1, &[]);
    let member = &cluster.members[0];
    let full = File::options().write(true).open("/dev/full").expect("it exists");
    let _process = Process::spawn(member.command().stderr(full)).expect("the program starts");
    wait_until_serving(member).await;
    until("lines are counted", async || {
        let metrics = http1::get(member.client_port, "/metrics").await.text();
        let count = metrics.lines().find_map(|line| line.strip_prefix("quorate_log_lines_dropped_total "))?;
        (count != "0").then_some(())
    })
    .await;
}
