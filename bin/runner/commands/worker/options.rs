//! The command line of `runner worker`.

use std::path::PathBuf;

use clap::Parser;

options! {
    /// Runs tests for the runner that started it, over standard input and output
    ///
    /// --ssh and --slurm start it for you. For --launch, write a command that ends in 'runner worker', such as
    /// 'docker exec -i NAME runner worker'. It ends when the runner does.
    #[derive(Debug, Parser)]
    #[command(name = "runner worker", bin_name = "runner worker", max_term_width = 80)]
    pub struct WorkerCommand {
        /// Number of tests to run in parallel [default: one for each processor].
        [harmless] #[arg(short, long, value_name = "N")]
        pub jobs: Option<u16>,

        /// Directory that keeps the inputs for the next run [default: ~/.cache/flotilla/worker/HOSTNAME].
        [path] #[arg(long, value_name = "DIR")]
        pub store: Option<PathBuf>,

        /// Wait for one runner at this unix socket instead. It connects with --launch unix:PATH.
        [path] #[arg(long, value_name = "PATH")]
        pub socket: Option<PathBuf>,

        [network] #[arg(long, hide = true, requires = "pilot", conflicts_with = "socket")]
        pub connect: Option<PathBuf>,
        [harmless] #[arg(long, hide = true, requires = "connect")]
        pub pilot: Option<u32>,
    }
}
