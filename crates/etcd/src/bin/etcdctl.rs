//! The program `etcdctl`.

fn main() -> std::process::ExitCode {
    etcdctl::main()
}
