//! For release builds: tells `--version` the commit, and has `runner` linked so that a run loads little of it.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::{env, fs};

/// Patterns of symbols, one on each line.
const HOT_FUNCTIONS: &str = "bin/hot-functions.txt";
/// What comes before them in the linker script: code that has no section of its own, and that every run calls.
const SCRIPT_START: &str = "\
SECTIONS {
.init : { KEEP(*(SORT_NONE(.init))) }
.fini : { KEEP(*(SORT_NONE(.fini))) }
.plt : { *(.plt) }
.text.hot : {
*crt*.o(.text) *libblake3*(.text)
";
/// What comes after them: the constants of the network and of the wrapper of `--remote` move out of the way.
const SCRIPT_END: &str = "\
} } INSERT BEFORE .text;
SECTIONS { .rodata.cold : {
*flotilla_remote*(.rodata .rodata.*) *libring*(.rodata .rodata.*) *curve25519*(.rodata .rodata.*)
*.h2-*(.rodata .rodata.*) *.rustls-*(.rodata .rodata.*) *.tonic-*(.rodata .rodata.*)
} } INSERT AFTER .eh_frame;
";

/// Links the unwinder into the program, so that no start has to load `libgcc_s`.
const OWN_UNWINDER: &str = "-Wl,--push-state,--whole-archive,-l:libgcc_eh.a,--pop-state";

fn main() {
    println!("cargo:rerun-if-changed=build.rs");
    // Tests are built far more often than commits matter to them.
    if env::var("PROFILE").as_deref() == Ok("release") {
        name_commit();
        link_compactly();
    }
}

/// Puts the functions that a usual run calls next to each other, and packs the table of relocations. That saves a third
/// of a run's memory. Whatever this toolchain cannot do is left out.
fn link_compactly() -> Option<()> {
    println!("cargo:rerun-if-changed={HOT_FUNCTIONS}");
    println!("cargo:rerun-if-env-changed=FLOTILLA_PORTABLE");
    let out = PathBuf::from(env::var_os("OUT_DIR")?);
    let script = out.join("layout.ld");
    fs::write(&script, linker_script(&fs::read_to_string(HOT_FUNCTIONS).ok()?)).ok()?;
    let mut options = vec![format!("-T{}", script.to_str()?), OWN_UNWINDER.into()];
    // The program then needs glibc 2.36.
    options.extend(env::var_os("FLOTILLA_PORTABLE").is_none().then(|| "-Wl,-z,pack-relative-relocs".into()));
    for option in options.iter().filter(|option| works(option, &out) == Some(true)) {
        println!("cargo:rustc-link-arg-bin=runner={option}");
    }
    Some(())
}

fn linker_script(patterns: &str) -> String {
    let mut script = format!("{SCRIPT_START}*(\n");
    for line in patterns.lines().filter(|line| !line.is_empty()) {
        if line.starts_with('#') {
            // Within one pair of parentheses, functions keep the order of their object files.
            script += ".text.hot.*)\n*(\n";
            continue;
        }
        // A pattern that began with `.text*` would take minutes to match.
        for section in [".text", ".text.unlikely"] {
            script += &format!("{section}.{line}\n");
            if !line.ends_with('*') {
                // The copies that a C compiler makes of a function.
                script += &format!("{section}.{line}.*\n");
            }
        }
    }
    script + ")\n" + SCRIPT_END
}

/// Whether a program that is linked with this option runs here, and can catch a panic.
fn works(option: &str, out: &Path) -> Option<bool> {
    let (source, program) = (out.join("probe.rs"), out.join("probe"));
    fs::write(&source, "fn main() { std::panic::catch_unwind(|| panic!()).unwrap_err(); }").ok()?;
    let flags = env::var("CARGO_ENCODED_RUSTFLAGS").unwrap_or_default();
    let mut rustc = Command::new(env::var_os("RUSTC")?);
    rustc.arg(source).arg("-o").arg(&program).arg("--target").arg(env::var_os("TARGET")?);
    rustc.args(flags.split('\x1f').filter(|flag| !flag.is_empty())).arg(format!("-Clink-arg={option}"));
    rustc.args(env::var("RUSTC_LINKER").map(|linker| format!("-Clinker={linker}")));
    Some(rustc.output().ok()?.status.success() && Command::new(program).output().ok()?.status.success())
}

fn name_commit() {
    // Without git, or outside a checkout, there is no commit to name.
    let Some(commit) = git(&["rev-parse", "--short=9", "HEAD"]) else { return };
    println!("cargo:rustc-env=FLOTILLA_COMMIT={commit}");
    if let Some(log) = git(&["rev-parse", "--git-path", "logs/HEAD"]) {
        println!("cargo:rerun-if-changed={log}");
    }
}

fn git(words: &[&str]) -> Option<String> {
    let done = Command::new("git").args(words).output().ok().filter(|done| done.status.success())?;
    Some(String::from_utf8(done.stdout).ok()?.trim().to_owned()).filter(|text| !text.is_empty())
}
