//! The wrapper of actions; see the library.

fn main() -> std::process::ExitCode {
    flotilla_wrapper::main()
}
