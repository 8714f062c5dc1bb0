//! A realm and its event loop: scripts, modules, promise jobs and timers.

use std::ffi::OsString;
use std::io::Write;
use std::mem::ManuallyDrop;
use std::path::{Path, PathBuf};
use std::rc::Rc;

use flotilla_messages::ErrorPhase;
use flotilla_os::machine::max_stack_size;
use rquickjs::{Context, Ctx, Function, Persistent, Promise, Runtime, Value};

use crate::args::{self, ScriptSource, ShellAction, ShellOptions};
use crate::host::{self, BufferedStdout, HostState, UNNAMED};
use crate::modules::{ModuleLoader, declare, module_name};
use crate::{exception, globals};

/// The stack limit for scripts, in bytes. Exceeding it throws a RangeError. d8 allows 1 MiB, but
/// QuickJS's frames are larger; this allows about 8000 nested calls.
const STACK_LIMIT_BYTES: usize = 5 << 20;

/// The memory limit for scripts, in bytes. Exceeding it throws an exception. V8's limit is about
/// the same.
const MEMORY_LIMIT_BYTES: usize = 2 << 30;

/// The heap size that triggers the first garbage collection in a forked child.
const FIRST_COLLECTION_BYTES: usize = 2 << 20;

/// Why execution stopped early. The error has already been reported.
enum ExecutionAbort {
    /// An uncaught exception, an unhandled rejection, or a test262 module that never finished.
    Threw,
    /// A file on the command line cannot be read, or a realm cannot be created.
    SetupFailed,
}

/// Runs a command line. Returns the exit code.
pub fn run(arguments: &[OsString]) -> u8 {
    let options = match args::parse(arguments.iter().cloned()) {
        Ok(ShellAction::Run(options)) => options,
        Ok(ShellAction::Help) => {
            // An error is ignored: printing help to a closed stdout is not a failure.
            let _ = std::io::stdout().write_all(args::HELP.as_bytes());
            return 0;
        }
        Err(error) => {
            print_error(&format!("runner shell: cannot run: {error}"));
            return 2;
        }
    };
    let options = Rc::new(options);
    run_groups(None, &options.groups, &options, &Rc::default())
}

/// Returns the stack size available to scripts, in bytes. It is capped at five eighths of `ulimit
/// -s`, because arguments and environment may take up to a quarter, and the engine needs room too.
/// (Spawning a thread with a larger stack would add half a millisecond to every start.)
fn stack_limit() -> usize {
    let limit = max_stack_size().and_then(|bytes| usize::try_from(bytes).ok());
    limit.map_or(STACK_LIMIT_BYTES, |bytes| {
        STACK_LIMIT_BYTES.min(bytes / 8 * 5)
    })
}

/// Runs each group in a separate realm. The first group uses `first`, if given.
fn run_groups(
    mut first: Option<&Realm>,
    groups: &[Vec<ScriptSource>],
    options: &Rc<ShellOptions>,
    output: &Rc<BufferedStdout>,
) -> u8 {
    let mut threw = false;
    for group in groups {
        let run_in_new_realm =
            || Realm::new(Rc::clone(options), Rc::clone(output)).map(|realm| realm.run(group));
        let result = match first
            .take()
            .map_or_else(run_in_new_realm, |realm| Ok(realm.run(group)))
        {
            Ok(result) => result,
            Err(error) => {
                print_error(&format!("runner shell: cannot start the engine: {error}"));
                Err(ExecutionAbort::SetupFailed)
            }
        };
        match result {
            Ok(()) => {}
            Err(ExecutionAbort::Threw) => threw = true,
            Err(ExecutionAbort::SetupFailed) => {
                output.flush();
                return 1;
            }
        }
    }
    output.flush();
    u8::from(threw != options.throws)
}

/// A global object with the shell's functions, and its queue of pending tasks.
pub struct Realm {
    host: Rc<HostState>,
    // Never dropped: the process is about to exit anyway, and freeing the heap takes time.
    context: ManuallyDrop<Context>,
    runtime: ManuallyDrop<Runtime>,
}

impl Realm {
    fn new(options: Rc<ShellOptions>, output: Rc<BufferedStdout>) -> rquickjs::Result<Self> {
        let host = HostState::new(options, output);
        let runtime = ManuallyDrop::new(Runtime::new()?);
        runtime.set_max_stack_size(stack_limit());
        runtime.set_memory_limit(MEMORY_LIMIT_BYTES);
        let loader = ModuleLoader(Rc::clone(&host));
        runtime.set_loader(loader.clone(), loader);
        let tracker = Rc::clone(&host);
        runtime.set_host_promise_rejection_tracker(Some(Box::new(
            move |ctx, promise, reason, handled| {
                tracker.track_rejection(&ctx, promise, reason, handled);
            },
        )));
        let watched = Rc::clone(&host);
        runtime.set_interrupt_handler(Some(Box::new(move || {
            watched.output.flush_if_late();
            watched.should_abort_preload()
        })));
        let context = ManuallyDrop::new(Context::full(&runtime)?);
        context.with(|ctx| {
            exception::install(&ctx, Rc::clone(&host.last_thrown))?;
            globals::install(&ctx, &host)
        })?;
        Ok(Self {
            host,
            context,
            runtime,
        })
    }

    /// Creates a realm for the fork server and preloads `harness` (a path and its source) into it.
    /// Returns `None` if the harness fails, takes too long, has side effects outside the realm, or
    /// needs additional realms.
    pub fn prepared(options: ShellOptions, harness: Option<(PathBuf, String)>) -> Option<Self> {
        let realm = Self::new(Rc::new(options), Rc::new(BufferedStdout::held())).ok()?;
        if let Some((path, source)) = harness {
            // Don't preload additional realms, since every child would see the same random numbers
            // in them.
            if globals::needs_realms(&source) {
                return None;
            }
            realm
                .host
                .preload(|| realm.run_script(&path.to_string_lossy(), source))?
                .ok()?;
        }
        // Collect now: a GC writes to every object, which would make each child copy all those
        // pages.
        realm.runtime.run_gc();
        realm.runtime.set_gc_threshold(FIRST_COLLECTION_BYTES);
        Some(realm)
    }

    /// Runs the remaining sources in a forked child. Returns the exit code.
    pub fn resume(&self, groups: &[Vec<ScriptSource>]) -> u8 {
        self.host.output.release();
        run_groups(Some(self), groups, &self.host.options, &self.host.output)
    }

    /// Runs the sources in order, then the tasks that they queued.
    fn run(&self, sources: &[ScriptSource]) -> Result<(), ExecutionAbort> {
        for source in sources {
            match source {
                ScriptSource::Code(code) => {
                    *self.host.code.borrow_mut() = code.clone();
                    self.run_script(UNNAMED, code.clone())?;
                }
                ScriptSource::Script(path) => {
                    let source = self.read(path)?;
                    self.create_extra_realms(&source)?;
                    self.run_script(&path.to_string_lossy(), source)?;
                }
                ScriptSource::Module(path) => {
                    let source = self.read(path)?;
                    self.create_extra_realms(&source)?;
                    self.run_module(&module_name(path), source)?;
                }
            }
        }
        while self.run_task()? {}
        self.report_rejections()
    }

    /// Creates the additional realms that a source needs, before it runs.
    fn create_extra_realms(&self, source: &str) -> Result<(), ExecutionAbort> {
        if !self.host.options.test262 {
            return Ok(());
        }
        globals::prepare_realms(&self.runtime, &self.host, source).map_err(|error| {
            print_error(&format!("runner shell: cannot create a realm: {error}"));
            ExecutionAbort::SetupFailed
        })
    }

    fn read(&self, path: &Path) -> Result<String, ExecutionAbort> {
        host::read_source(path).map_err(|error| {
            self.host.output.flush();
            print_error(&format!("Error reading '{}': {error}", path.display()));
            ExecutionAbort::SetupFailed
        })
    }

    fn run_script(&self, name: &str, source: String) -> Result<(), ExecutionAbort> {
        self.attempt(name, |ctx| {
            self.host.run_top_level_script(ctx, name, source)
        })?;
        self.run_jobs(name)
    }

    /// Runs a module, then runs jobs and tasks until its top-level await settles.
    fn run_module(&self, name: &str, source: String) -> Result<(), ExecutionAbort> {
        let evaluation = self.attempt(name, |ctx| {
            self.host.phase.set(ErrorPhase::Parse);
            let module = declare(ctx, name, source)?;
            self.host.phase.set(ErrorPhase::Resolution);
            let (_, promise) = module.eval()?;
            self.host.phase.set(ErrorPhase::Runtime);
            Ok(Persistent::save(ctx, promise))
        })?;
        loop {
            self.run_jobs(name)?;
            let finished = self.attempt(name, |ctx| {
                let promise: Promise<'_> = evaluation.clone().restore(ctx)?;
                promise
                    .result::<Value<'_>>()
                    .transpose()
                    .map(|value| value.is_some())
            })?;
            if finished {
                return Ok(());
            }
            if !self.run_task()? {
                break;
            }
        }
        if self.host.options.test262 {
            self.host.output.write(globals::UNSETTLED);
            return Err(ExecutionAbort::Threw);
        }
        Ok(())
    }

    /// Runs the oldest `setTimeout` callback, ignoring its delay. Returns whether there was a
    /// callback to run.
    fn run_task(&self) -> Result<bool, ExecutionAbort> {
        let Some(task) = self.host.tasks.borrow_mut().pop_front() else {
            return Ok(false);
        };
        self.attempt("(timer)", |ctx| {
            let task: Function<'_> = task.restore(ctx)?;
            task.call::<_, Value<'_>>(()).map(drop)
        })?;
        self.run_jobs("(timer)")?;
        Ok(true)
    }

    /// Drains the queue of promise jobs.
    fn run_jobs(&self, source_name: &str) -> Result<(), ExecutionAbort> {
        self.attempt(source_name, |ctx| {
            ctx.drain_jobs()
                .or_else(|failure| Err(ctx.throw(failure.into_value(ctx)?)))
        })
    }

    fn report_rejections(&self) -> Result<(), ExecutionAbort> {
        let rejections = self.host.rejections.take();
        if rejections.is_empty() || self.host.options.ignore_unhandled_promises {
            return Ok(());
        }
        self.context.with(|ctx| {
            for (_, reason) in rejections {
                if let Ok(reason) = reason.restore(&ctx) {
                    exception::report_uncaught(&ctx, &self.host, &reason, "(promise)");
                }
            }
        });
        Err(ExecutionAbort::Threw)
    }

    /// Calls `run` in the realm, and reports any exception that it throws.
    fn attempt<T>(
        &self,
        source_name: &str,
        run: impl FnOnce(&Ctx<'_>) -> rquickjs::Result<T>,
    ) -> Result<T, ExecutionAbort> {
        self.context.with(|ctx| {
            run(&ctx).map_err(|error| {
                // Convert an error from the Rust bindings into an ordinary exception.
                if !error.is_exception() {
                    host::throw(&ctx, &error.to_string());
                }

                let exception = ctx.catch();
                exception::report_uncaught(&ctx, &self.host, &exception, source_name);
                ExecutionAbort::Threw
            })
        })
    }
}

/// Writes a line to stderr, best-effort. If the write fails, the exit code still signals the
/// failure.
fn print_error(text: &str) {
    let _ = writeln!(std::io::stderr(), "{text}");
}
