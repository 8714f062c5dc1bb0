//! A stub engine for the portable tests, which cannot rely on `sh`. It executes the `.js` files
//! passed to it as a list of commands, one per line:
//!
//! | command | effect |
//! |---|---|
//! | `print TEXT`, `warn TEXT` | writes a line to stdout or stderr; `\r` stands for a carriage return |
//! | `arguments`, `variable NAME` | prints each argument in brackets, or the value of a variable |
//! | `exit CODE` | exits with a decimal or hexadecimal code |
//! | `crash` | writes to an invalid address |
//! | `create FILE`, `require FILE` | creates a file; fails unless it exists |
//! | `fail-once FILE` | fails if the file does not exist yet, and creates it |
//! | `lock FILE` | holds a lock until exit, and fails if another process holds it |
//! | `wait NAME` | reports to the Rust test under this name, and blocks until the test releases it |
//! | `leave NAME` | spawns a child that waits likewise and holds stdout open, then continues |
//!
//! A line that starts with `//` is a comment. The stub also responds to the queries that `runner`
//! makes to Node and GoogleTest binaries.

#![allow(
    clippy::unwrap_used,
    clippy::panic,
    reason = "a test that cannot go on has failed"
)]

use std::fs::{self, File};
use std::io::{Read, Write};
use std::net::TcpStream;
use std::path::Path;
use std::process::{Command, Stdio, exit};
use std::{env, io};

use flotilla_os::for_tests;

const NODE_FACTS: &str = r#"{"arch": "x64", "version": "18.20.4", "openssl": "3", "inspector": true, "ffi": true, "asan": false, "pointer_compression": false}"#;

fn main() {
    let args: Vec<String> = env::args().skip(1).collect();
    let args: Vec<&str> = args.iter().map(String::as_str).collect();
    if let Some(runner) = env::var_os("STUB_FORWARDS_TO") {
        let shell = Command::new(runner).arg("shell").args(args).status();
        exit(shell.unwrap().code().unwrap());
    }
    match args[..] {
        ["--press-ctrl-c", pid] => for_tests::press_ctrl_c(pid.parse().unwrap()).unwrap(),
        ["--left-behind", name] => {
            let connection = report(name);
            eprintln!();
            wait(connection);
        }
        ["-e", ..] => println!("{NODE_FACTS}"),
        ["--gtest_list_tests", ..] => println!("Stub.\n  Good\n  Bad"),
        ["--gtest_filter=Stub.Good", ..] => println!("[       OK ] Stub.Good"),
        ["--gtest_filter=Stub.Bad", ..] => exit(1),
        _ => {
            for file in args.iter().filter(|arg| arg.ends_with(".js")) {
                obey(&fs::read_to_string(file).unwrap(), &args);
            }
        }
    }
}

fn obey(orders: &str, args: &[&str]) {
    let mut locks = Vec::new();
    for line in orders.lines() {
        let (order, value) = line.split_once(' ').unwrap_or((line, ""));
        match order {
            "" | "//" => {}
            "print" => println!("{}", value.replace(r"\r", "\r")),
            "warn" => eprintln!("{}", value.replace(r"\r", "\r")),
            "arguments" => println!("[{}]", args.join("] [")),
            "variable" => println!("{value}={}", env::var(value).unwrap_or_default()),
            "exit" => exit(code(value)),
            "crash" => for_tests::crash(),
            "create" => fs::write(value, "").unwrap(),
            "require" => assert!(Path::new(value).exists(), "{value} is missing"),
            "fail-once" => assert!(File::create_new(value).is_err(), "the first time"),
            "lock" => locks.push(lock(value)),
            "wait" => wait(report(value)),
            "leave" => leave(value),
            _ => panic!("unknown order: {line}"),
        }
    }
}

fn code(text: &str) -> i32 {
    match text.strip_prefix("0x") {
        Some(digits) => u32::from_str_radix(digits, 16).unwrap().cast_signed(),
        None => text.parse().unwrap(),
    }
}

fn lock(path: &str) -> File {
    let file = File::create(path).unwrap();
    file.try_lock().unwrap();
    file
}

fn report(name: &str) -> TcpStream {
    let mut connection = TcpStream::connect(env::var("STUB_REPORTS_TO").unwrap()).unwrap();
    writeln!(connection, "{name}").unwrap();
    connection
}

/// Waits until the Rust test closes the connection. It does so at its end at the latest, so no stub
/// stays for ever.
fn wait(mut connection: TcpStream) {
    let _ = io::copy(&mut connection, &mut io::sink());
}

/// Starts a child, and returns when that has reported.
#[expect(clippy::zombie_processes, reason = "the child is to outlive the stub")]
fn leave(name: &str) {
    let mut child = Command::new(env::current_exe().unwrap())
        .args(["--left-behind", name])
        .stderr(Stdio::piped())
        .spawn()
        .unwrap();
    child.stderr.take().unwrap().read_exact(&mut [0]).unwrap();
}
