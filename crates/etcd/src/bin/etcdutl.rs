//! The program `etcdutl`.

fn main() -> std::process::ExitCode {
    etcdctl::utl::main()
}
