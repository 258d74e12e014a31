//! The program `etcdutl`.

fn main() -> std::process::ExitCode {
    etcdutl::main()
}
