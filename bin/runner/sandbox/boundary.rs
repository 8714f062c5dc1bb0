//! Decides what the sandbox contains, and starts `runner` in it.

use std::ffi::OsString;
use std::fs::{self, File};
use std::hash::Hasher;
use std::io;
use std::os::fd::RawFd;
use std::path::{Path, PathBuf};

use flotilla_messages::hash::Fnv;
use flotilla_os::PathExt;
use flotilla_os::files::{check_not_planted, create_private_dirs, is_pipe};
use flotilla_run::helper_commands::SANDBOX_INIT;
use flotilla_run::linux::{checkout_confinement, home_with_key, is_system_path};
use flotilla_run::request::{BUILTIN, Environment, SandboxView, expanded};
use flotilla_run::tree::environment::affects_output;
use flotilla_sandbox::confine::{Confinement, SPARE_CACHE_DIR, TEMP_DIR, guest_user, is_installed};
use flotilla_sandbox::outer::ConfinedCommand;

use super::error::{PathProblem, SandboxError, shown};
use super::options::{UserOption, UserOptions};
use super::paths::{Location, Resolver};
use crate::runner::config;
use crate::runner::resolve::SANDBOX_VIEW_VARIABLE;

/// The options that specify a file or directory to read. Omitting one from this list fails safe:
/// its path does not exist inside the sandbox.
const INPUTS: [&str; 11] = [
    "inputs",
    "outdir",
    "shell-dir",
    "test-root",
    "test262",
    "wpt",
    "gtest",
    "expectations",
    "skip-list",
    "shell",
    "program",
];
/// The options whose value is either a file to read or a name, such as a run or a revision.
const INPUT_FILES: [&str; 10] = [
    "host",
    "test-list",
    "changes",
    "rerun-failed",
    "run",
    "runs",
    "old",
    "new",
    "against",
    "log",
];
/// The options that specify a file to write.
const REPORTS: [&str; 13] = [
    "json-report",
    "junit",
    "logfile",
    "html",
    "events",
    "conformance",
    "write-expectations",
    "ci-test-completion",
    "flakiness-results",
    "wptreport",
    "log-test-schedule",
    "log-system-memory",
    "file",
];
/// The options that specify a location for new files. The sandbox would have to expose a whole
/// directory, so it must be inside the checkout.
const OUTPUT_LOCATIONS: [&str; 4] = ["keep-compiled", "temp-dir", "sancov-dir", "output"];

/// The environment variables that `runner` needs, besides its settings and those that [affect
/// output](affects_output).
const VARIABLES: [&str; 17] = [
    "PATH",
    "HOME",
    "TERM",
    "NO_COLOR",
    "CLICOLOR",
    "CLICOLOR_FORCE",
    "CI",
    "GITHUB_ACTIONS",
    "GITHUB_STEP_SUMMARY",
    "GITHUB_WORKSPACE",
    "GTEST_SHARD_INDEX",
    "GTEST_TOTAL_SHARDS",
    "JOBS",
    "ASAN",
    "COLUMNS",
    "FLOTILLA_LOG",
    "RUST_BACKTRACE",
];

/// Re-executes this command line inside the sandbox and returns its exit code. `options` are the
/// command-line options.
///
/// # Errors
/// Fails if a path cannot be exposed safely or the machine does not support the sandbox.
pub fn enter(mut options: UserOptions, environment: &Environment) -> Result<u8, SandboxError> {
    let mut boundary = Boundary::around_checkout(&options, environment)?;
    let is_root = rustix::process::geteuid().is_root();
    if is_root && boundary.user.is_none() {
        return Err(SandboxError::NoGuestUser);
    }
    options.add_variables(environment)?;
    boundary.add_user_config(&mut options)?;
    let program = boundary.add_program()?;
    boundary.add_cache();
    boundary.add_inputs(&options)?;
    boundary.add_outputs(&options)?;
    let command = boundary.command(program, &options)?;

    let init = [
        flotilla_os::machine::own_program().into_os_string(),
        SANDBOX_INIT.into(),
    ];
    command.run(&init).map_err(|source| SandboxError::Setup {
        source: source.into(),
        is_root,
    })
}

/// A builder that collects the contents of the sandbox.
struct Boundary<'a> {
    environment: &'a Environment,
    /// The current directory, without symlinks.
    here: &'a Path,
    /// The user to run as inside the sandbox, if this process is root.
    user: Option<u32>,
    resolver: Resolver,
    view: SandboxView,
    /// The directory with this machine's key for `peerd`.
    key_dir: Option<PathBuf>,
    /// The file descriptors that options refer to as `/dev/fd/N`.
    descriptors: Vec<RawFd>,
    /// The report files that this process created.
    created: Vec<PathBuf>,
}

impl<'a> Boundary<'a> {
    /// Starts with just the checkout: `--root`, or else the current directory.
    fn around_checkout(
        options: &UserOptions,
        environment: &'a Environment,
    ) -> Result<Self, SandboxError> {
        let Some(here) = environment.here.as_deref() else {
            return Err(PathProblem::Io(io::ErrorKind::NotFound.into()).at(".".as_ref()));
        };
        let named = options
            .value("root")
            .map_or(here.into(), |root| here.join(root));
        let mut resolver = Resolver {
            home: std::env::home_dir().and_then(|home| home.real_path().ok()),
            ..Resolver::default()
        };
        let checkout =
            find_checkout(&named, &mut resolver).map_err(|problem| problem.at(&named))?;
        resolver.checkout = Some(checkout.clone());
        let boundary = Self {
            environment,
            here,
            user: guest_user(),
            resolver,
            key_dir: home_with_key(options.value("home").map(PathBuf::from), &checkout),
            view: SandboxView {
                checkout: checkout.clone().into(),
                processes: "/proc".into(),
                ..SandboxView::default()
            },
            descriptors: Vec::new(),
            created: Vec::new(),
        };
        boundary
            .check_not_private(&checkout)
            .map_err(|problem| problem.at(&named))?;
        Ok(boundary)
    }

    /// Checks that a path neither overlaps the key's directory nor contains the sandbox's cache.
    fn check_not_private(&self, dir: &Path) -> Result<(), PathProblem> {
        if let Some(key_dir) = &self.key_dir
            && (key_dir.starts_with(dir) || dir.starts_with(key_dir))
        {
            return Err(PathProblem::Exposes {
                what: "the home of peerd",
                path: key_dir.clone(),
            });
        }
        if Path::new(&self.view.cache).starts_with(dir) {
            return Err(PathProblem::Exposes {
                what: "the sandbox's history",
                path: self.view.cache.clone().into(),
            });
        }
        Ok(())
    }

    /// Reads the user's `runner.toml`. The file may contain credentials, so it is not mounted: its
    /// text is passed in without the tables that hold them.
    fn add_user_config(&mut self, options: &mut UserOptions) -> Result<(), SandboxError> {
        if options.value("no-config").is_some() {
            return Ok(());
        }
        let Some(path) = UserOptions::file_path(self.environment) else {
            return Ok(());
        };
        if self.resolver.passes_through_checkout(&path) {
            let help = "set XDG_CONFIG_HOME to another directory, or pass --no-config";
            return Err(PathProblem::InCheckout(help).at(&path));
        }
        if let Some(file) = config::read_user_file(path.clone())? {
            options.add_file(&file, self.environment);
            self.view.user_config = Some((path.into(), file.text_without_tables()));
        }
        Ok(())
    }

    /// Adds this program, and returns its path.
    fn add_program(&mut self) -> Result<PathBuf, SandboxError> {
        let program = flotilla_os::machine::program_path().and_then(|path| path.real_path());
        let program = program.map_err(|error| PathProblem::Io(error).at("runner".as_ref()))?;
        // A test could replace a `runner` inside the checkout, and the next command would run the
        // replacement outside any sandbox.
        if program.starts_with(self.view.checkout()) {
            return Err(PathProblem::InCheckout("install runner elsewhere").at(&program));
        }
        self.view.inputs.push(program.clone().into());
        Ok(program)
    }

    /// Adds this checkout's private cache, or else an empty temporary one.
    fn add_cache(&mut self) {
        self.view.cache = SPARE_CACHE_DIR.into();
        let Some(base) = &self.environment.cache_directory else {
            return;
        };
        let checkout = self.view.checkout();
        let name = checkout.file_name().unwrap_or_default().to_string_lossy();
        let mut hash = Fnv::default();
        hash.write(checkout.as_os_str().as_encoded_bytes());
        let path = base.join(format!("sandbox/{name:.40}-{:016x}", hash.finish()));
        let created = match self.resolver.locate(&path) {
            Ok(Location::Outside(real)) => create_cache(real, self.user).map_err(PathProblem::Io),
            // CI systems often keep the cache in the checkout, so don't warn.
            Ok(Location::Checkout | Location::Kernel) => return,
            Err(problem) => Err(problem),
        };
        match created {
            Ok(real) => self.view.cache = real.into(),
            Err(problem) => notice!("runner: warning: no history is kept: {}", problem.at(&path)),
        }
    }

    /// Adds the input paths from the options, and prints those outside the checkout and the system
    /// directories.
    fn add_inputs(&mut self, options: &UserOptions) -> Result<(), SandboxError> {
        let mut added = Vec::new();
        for key in INPUTS.into_iter().chain(INPUT_FILES) {
            for option in options.all(key) {
                let Some(path) = self.absolute(option) else {
                    continue;
                };
                let found = self
                    .prepare_input(&path)
                    .map_err(|problem| problem.at(&path))?;
                if key == "inputs" && found.is_some() {
                    path.metadata()
                        .map_err(|error| PathProblem::Io(error).at(&path))?;
                }
                added.extend(found.filter(|real| INPUTS.contains(&key) || real.is_file()));
            }
        }
        self.view.inputs.extend(added.iter().map(OsString::from));

        added.retain(|path| path.exists());
        added.dedup();
        if options.value("watch").is_some() {
            // An individually mounted file keeps its old content inside the sandbox when it is
            // replaced outside, so `--watch` would miss the change.
            let has_directory =
                |file: &Path| added.iter().any(|dir| file.starts_with(dir) && dir != file);
            if let Some(file) = added
                .iter()
                .find(|path| path.is_file() && !has_directory(path))
            {
                return Err(PathProblem::Unwatchable.at(file));
            }
        }
        if !added.is_empty() {
            let names: Vec<String> = added.iter().map(|path| shown(path)).collect();
            notice!(
                "runner: from outside the checkout, tests can read {}",
                names.join(", ")
            );
        }
        Ok(())
    }

    /// Returns what must be mounted to make a path readable; `None` if it is already visible.
    fn prepare_input(&mut self, path: &Path) -> Result<Option<PathBuf>, PathProblem> {
        match self.locate_and_pass_pipe(path) {
            Ok(Location::Outside(real)) if !is_system_path(&real) => {
                self.check_not_private(&real)?;
                Ok(Some(real))
            }
            // Such a symlink also exists inside the sandbox, where it can only lead to visible
            // files.
            Err(PathProblem::Symlink { link, .. }) if is_system_path(&link) => Ok(None),
            located => located.map(|_| None),
        }
    }

    /// Adds the reports outside the checkout, and creates them, since only an existing file can be
    /// mounted.
    fn add_outputs(&mut self, options: &UserOptions) -> Result<(), SandboxError> {
        for key in OUTPUT_LOCATIONS {
            for path in options.all(key).filter_map(|option| self.absolute(option)) {
                if !self.resolver.passes_through_checkout(&path) {
                    return Err(PathProblem::NotInCheckout(key).at(&path));
                }
            }
        }
        let named = REPORTS.into_iter().flat_map(|key| options.all(key));
        let mut reports: Vec<PathBuf> = named.filter_map(|option| self.absolute(option)).collect();
        if self.environment.text("GITHUB_ACTIONS") == Some("true")
            && let Some(summary) = self.environment.text("GITHUB_STEP_SUMMARY")
        {
            reports.push(self.here.join(summary));
        }
        for path in reports {
            self.add_report(&path)
                .map_err(|problem| problem.at(&path))?;
        }
        Ok(())
    }

    fn add_report(&mut self, path: &Path) -> Result<(), PathProblem> {
        let Location::Outside(real) = self.locate_and_pass_pipe(path)? else {
            return Ok(());
        };
        match File::create_new(&real) {
            Ok(_) => self.created.push(real.clone()),
            Err(error) if error.kind() == io::ErrorKind::AlreadyExists => {
                let kind = real.symlink_metadata()?.file_type();
                if !kind.is_file() && !is_pipe(kind) {
                    return Err(PathProblem::NotFile);
                }
            }
            Err(error) => return Err(error.into()),
        }
        self.view.reports.push(real.into());
        Ok(())
    }

    /// Returns where a path leads. If it refers to an open pipe, as `<(command)` does, the
    /// descriptor is passed in.
    fn locate_and_pass_pipe(&mut self, path: &Path) -> Result<Location, PathProblem> {
        if let Some(descriptor) = descriptor_of(path)
            && is_pipe(path.metadata()?.file_type())
        {
            self.descriptors.push(descriptor);
            // The guest user needs permission to reopen the pipe, so make that user its owner.
            // Named pipes are left unchanged.
            let link = PathBuf::from(format!("/proc/self/fd/{descriptor}"));
            if self.user.is_some() && link.read_link()?.is_relative() {
                std::os::unix::fs::chown(link, self.user, None)?;
            }
        }
        self.resolver.locate(path)
    }

    /// Resolves an option's value to an absolute path, as `runner` would; `None` if the value is
    /// not a path.
    fn absolute(&self, option: &UserOption) -> Option<PathBuf> {
        let path = expanded(option.value.as_ref())?;
        let is_engine = matches!(option.key.as_str(), "shell" | "program");
        if path == Path::new("-") || (is_engine && path == Path::new(BUILTIN)) {
            return None;
        }
        let starts_at_root =
            option.is_from_file || matches!(option.key.as_str(), "inputs" | "outdir");
        let start = if starts_at_root {
            self.view.checkout()
        } else {
            self.here
        };
        let is_name = !option.value.as_encoded_bytes().contains(&b'/');
        if is_engine
            && is_name
            && let Ok(found) = which::which(&path)
        {
            return Some(self.here.join(found));
        }
        Some(start.join(path))
    }

    /// Returns the command that runs `program` inside the sandbox.
    fn command(
        &self,
        program: PathBuf,
        options: &UserOptions,
    ) -> Result<ConfinedCommand, SandboxError> {
        let mut view = self.view.clone();
        for (link, target) in &self.resolver.followed {
            view.links.push((link.into(), target.into()));
        }
        // A variable such as LD_LIBRARY_PATH could make `runner` load a file that a test wrote, so
        // variables that are only meant for tests are passed in the view instead.
        let mut env = vec![("TMPDIR".into(), TEMP_DIR.into())];
        for variable in self.environment.variables.iter() {
            let name = variable.0.to_string_lossy();
            if is_for_runner(&name) {
                env.push(variable.clone());
            } else if name == "LD_LIBRARY_PATH"
                || options.all("env").any(|asked| asked.value == *name)
            {
                view.variables.push(variable.clone());
            }
        }
        view.variables.extend_from_slice(&env);
        let json = serde_json::to_string(&view).map_err(|error| SandboxError::Setup {
            source: error.into(),
            is_root: false,
        })?;
        env.push((SANDBOX_VIEW_VARIABLE.into(), json.into()));
        Ok(ConfinedCommand {
            confinement: self.confinement(&view),
            program: program.into(),
            argv: self.environment.argv.clone(),
            env,
            dir: self.here.into(),
            descriptors: self.descriptors.clone(),
        })
    }

    fn confinement(&self, view: &SandboxView) -> Confinement {
        let mut confinement = checkout_confinement(view);
        confinement.user = self.user;
        confinement.write.extend_from_slice(&view.reports);
        if view.cache != SPARE_CACHE_DIR {
            confinement.write.push(view.cache.clone());
        }
        // Hide these private directories even if they are below a system directory such as /opt.
        let private = [
            &self.resolver.home,
            &self.key_dir,
            &self.environment.cache_directory,
            &self.environment.config_directory,
        ];
        confinement.hide = private.into_iter().flatten().map(Into::into).collect();
        confinement
    }
}

impl Drop for Boundary<'_> {
    /// Removes the report files that were created but never written.
    fn drop(&mut self) {
        for path in &self.created {
            if path.metadata().is_ok_and(|file| file.len() == 0) {
                let _ = fs::remove_file(path);
            }
        }
    }
}

/// Returns the checkout that the user has `named`, without symlinks. Tests can write to all of it.
fn find_checkout(named: &Path, resolver: &mut Resolver) -> Result<PathBuf, PathProblem> {
    let Location::Outside(checkout) = resolver.locate(named)? else {
        return Err(PathProblem::System);
    };
    if !checkout.metadata()?.is_dir() {
        return Err(io::Error::from(io::ErrorKind::NotADirectory).into());
    }
    // `/opt` is a system directory, but `/opt/project` is not.
    let is_system = checkout
        .parent()
        .is_none_or(|parent| is_installed(&checkout) && !is_installed(parent));
    if is_system {
        return Err(PathProblem::System);
    }
    if let Some(home) = &resolver.home
        && home.starts_with(&checkout)
    {
        return Err(PathProblem::Exposes {
            what: "your home directory",
            path: home.clone(),
        });
    }
    Ok(checkout)
}

/// Creates the cache, owned by `user` if given. Only the real user can traverse its parent
/// directory.
fn create_cache(dir: PathBuf, user: Option<u32>) -> io::Result<PathBuf> {
    create_private_dirs(&dir)?;
    check_not_planted(dir.parent().unwrap_or(&dir))?;
    if user.is_some() {
        std::os::unix::fs::lchown(&dir, user, user)?;
    }
    Ok(dir)
}

/// Returns N if a path is `/dev/fd/N` or `/proc/self/fd/N`, and 0 for `/dev/stdin`.
fn descriptor_of(path: &Path) -> Option<RawFd> {
    if path == Path::new("/dev/stdin") {
        return Some(0);
    }
    let dir = path.parent()?;
    if dir != Path::new("/dev/fd") && dir != Path::new("/proc/self/fd") {
        return None;
    }
    path.file_name()?.to_str()?.parse().ok()
}

/// Whether an environment variable is passed to `runner` itself. Settings for other machines are
/// withheld, since they may contain credentials.
fn is_for_runner(name: &str) -> bool {
    match name.strip_prefix("FLOTILLA_RUNNER__") {
        Some(key) => !key.starts_with("LAUNCH") && !key.starts_with("REMOTE"),
        None => VARIABLES.contains(&name) || affects_output(name),
    }
}

#[cfg(test)]
mod tests {
    use std::any::TypeId;

    use super::*;

    /// Returns the keys of the options whose values are paths, in a command and in its subcommands.
    fn path_options(command: &clap::Command) -> Vec<String> {
        let mut keys = Vec::new();
        for arg in command.get_arguments() {
            if arg.get_value_parser().type_id() == TypeId::of::<PathBuf>() {
                keys.push(arg.get_id().as_str().replace('_', "-"));
            }
        }
        for subcommand in command.get_subcommands() {
            if !["bisect", "worker", "man"].contains(&subcommand.get_name()) {
                keys.extend(path_options(subcommand));
            }
        }
        keys
    }

    /// An option that is in no list is safe, but does not work with a path outside the checkout.
    #[test]
    fn every_path_option_is_an_input_or_an_output() {
        let neither = ["root", "home", "join-secret-file", "baseline"];
        let lists = [
            &INPUTS[..],
            &INPUT_FILES,
            &REPORTS,
            &OUTPUT_LOCATIONS,
            &neither,
        ]
        .concat();
        let mut keys = path_options(&crate::runner::commands::whole());
        assert!(keys.contains(&"junit".to_owned()));
        keys.retain(|key| !lists.contains(&key.as_str()));
        assert_eq!(keys, [""; 0]);
    }
}
