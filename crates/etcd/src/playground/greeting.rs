//! The text that is printed when the cluster is ready: endpoints, files, and example commands that can be pasted into a
//! shell.

use super::commands::Commands;
use super::member::Member;
use std::path::Path;
use syntax::shell_word;

/// Keeps a newcomer from judging the speed by the quick build.
const BUILD_NOTE: &str = if cfg!(debug_assertions) {
    "This build is not optimised, so it is several times slower. To measure, use: cargo run --release -- playground\n\n"
} else {
    ""
};

/// The whole greeting. `etcdctl` is the path of that program.
pub(super) fn text(members: &[Member], leader: &str, commands: &Commands, etcdctl: &Path) -> String {
    let endpoint = |member: &Member| match commands.keys() {
        None => format!("127.0.0.1:{}", member.client_port),
        Some(_) => commands.url(member.client_port),
    };
    let endpoints: Vec<String> = members.iter().map(endpoint).collect();
    let (count, quorum) = (members.len(), members.len() / 2 + 1);
    let survives = match count - quorum {
        0 => "It cannot survive the loss of a member.".to_owned(),
        spare => format!("It works while {quorum} members are up, so it survives the loss of {spare}."),
    };
    let etcdctl = shell_word(&etcdctl.to_string_lossy());
    let variables = commands.keys().map_or_else(String::new, |keys| {
        let file = |path: &Path| shell_word(&path.to_string_lossy());
        format!(
            "\x20 export ETCDCTL_CACERT={} ETCDCTL_CERT={} ETCDCTL_KEY={}\n",
            file(&keys.authority),
            file(&keys.client.certificate),
            file(&keys.client.key)
        )
    });
    let last = format!("{etcdctl} --endpoints {}", endpoints[count - 1]);
    let data = &members[count - 1].data;
    let data = shell_word(&std::path::absolute(data).as_ref().unwrap_or(data).to_string_lossy());
    // The playground ends with its last member. `rm` is repeated, because it fails if the member creates a file meanwhile.
    let failure = match count {
        1 => String::new(),
        _ => format!(
            "Kill a member with kill -9 and its pid: the others keep running. If it was the leader, a remaining majority\n\
             elects a new one at once. kill -USR1 {} restarts the killed member.\n\n\
             Or delete the data of a running member. It restarts, and within seconds it rejoins with a new id and all keys:\n\n\
             \x20 rm -rf {data} 2>/dev/null || rm -rf {data}\n\
             \x20 {etcdctl} member list\n\n",
            std::process::id(),
        ),
    };
    format!(
        "A cluster of {count} is running: {}\n{survives}\n\n\
         \x20 console     {}/console/\n\
         \x20 leader      {leader}\n\
         \x20 processes   {}\n\
         \x20 logs        {}\n\
         \x20 commands    {}\n\n\
         Try, in another terminal:\n\n\
         {variables}\
         \x20 {etcdctl} put name joe\n\
         \x20 {last} get name\n\
         \x20 {etcdctl} endpoint health --cluster\n\
         \x20 {etcdctl} doctor\n\
         \x20 {etcdctl} watch name\n\
         \x20 ETCDCTL_API=2 {etcdctl} set /name joe\n\n\
         {failure}\
         {BUILD_NOTE}\
         Ctrl-C stops the cluster. The data is kept for the next start.\n",
        endpoints.join(","),
        commands.url(members[0].client_port),
        members.iter().map(process_of).collect::<Vec<_>>().join(", "),
        members.iter().map(|member| member.log.display().to_string()).collect::<Vec<_>>().join(", "),
        commands.file().display(),
    )
}

/// The member's name and pid, such as "m1 4711".
fn process_of(member: &Member) -> String {
    match member.pid() {
        0 => format!("{} has exited", member.name),
        process => format!("{} {process}", member.name),
    }
}
