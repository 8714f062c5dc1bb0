//! The globals available to scripts: d8's functions, and the `$262` object that test262 requires.

use std::io::{self, BufRead as _};
use std::path::Path;
use std::rc::Rc;

use flotilla_messages::ErrorPhase;
use rquickjs::function::{Opt, Rest, This};
use rquickjs::{
    ArrayBuffer, Coerced, Context, Ctx, Function, IntoJs, Object, Persistent, Result, Runtime,
    Value,
};

use crate::host::{
    self, BufferedStdout, HostState, define, define_non_enumerable, define_print, printer, text,
    throw,
};

/// The result of `version()`.
const VERSION: &str = "quickjs-ng (rquickjs 0.14)";

/// Defines the functions in the realm's global object.
pub fn install<'js>(ctx: &Ctx<'js>, host: &Rc<HostState>) -> Result<()> {
    let globals = ctx.globals();
    let console = Object::new(ctx.clone())?;
    for name in ["log", "info", "debug"] {
        define(&console, name, printer(host, true, false))?;
    }
    for name in ["warn", "error"] {
        define(&console, name, printer(host, true, true))?;
    }
    globals.set("console", console)?;
    if !host.options.test262 {
        define(&globals, "print", printer(host, true, false))?;
    }
    define(&globals, "write", printer(host, false, false))?;
    define(&globals, "printErr", printer(host, true, true))?;
    define(&globals, "load", loader(host))?;
    let shared_host = Rc::clone(host);
    define(
        &globals,
        "read",
        move |ctx: Ctx<'js>, path: String, format: Opt<String>| {
            read(ctx, &shared_host, &path, format)
        },
    )?;
    let shared_host = Rc::clone(host);
    define(
        &globals,
        "readbuffer",
        move |ctx: Ctx<'js>, path: String| read_buffer(ctx, &shared_host, &path),
    )?;
    let shared_host = Rc::clone(host);
    define(&globals, "readline", move || read_line(&shared_host))?;
    define(&globals, "version", || VERSION)?;
    let shared_host = Rc::clone(host);
    define(&globals, "quit", move |code: Opt<Coerced<i32>>| {
        if shared_host.request_side_effect() {
            shared_host.output.flush();
            std::process::exit(code.0.map_or(0, |code| code.0));
        }
    })?;
    let shared_host = Rc::clone(host);
    let random = Function::new(ctx.clone(), move || shared_host.random())?;
    // Unlike a function created by the bindings, a bound function passes test262's checks for
    // built-ins.
    let bound: Function<'js> = random
        .get::<_, Function<'js>>("bind")?
        .call((This(random.clone()),))?;
    globals
        .get::<_, Object<'js>>("Math")?
        .set("random", bound.with_name("random")?)?;
    let shared_host = Rc::clone(host);
    define(
        &globals,
        "setTimeout",
        move |task: Persistent<Function<'static>>| {
            shared_host.tasks.borrow_mut().push_back(task);
            0
        },
    )?;
    if host.options.test262 {
        install_test262(ctx, host)?;
        define_print(ctx, host)?;
    }
    if let Some(name) = &host.options.gc_name {
        define(&globals, name, |ctx: Ctx<'_>| ctx.run_gc())?;
    }
    if !host.options.no_arguments {
        globals.set("arguments", host.options.arguments.as_slice().into_js(ctx)?)?;
    }
    Ok(())
}

/// `load(file...)`: runs scripts; paths are relative to the working directory.
fn loader<'js>(host: &Rc<HostState>) -> impl Fn(Ctx<'js>, Rest<String>) -> Result<()> + use<'js> {
    let host = Rc::clone(host);
    move |ctx, paths| {
        for path in paths.0 {
            let source = text(contents(&ctx, &host, &path)?);
            host.run_script(&ctx, &path, source)?;
        }
        Ok(())
    }
}

/// `read(file[, "binary"])`: the text of a file, or its bytes in an ArrayBuffer.
fn read<'js>(
    ctx: Ctx<'js>,
    host: &HostState,
    path: &str,
    format: Opt<String>,
) -> Result<Value<'js>> {
    if format.0.as_deref() == Some("binary") {
        return Ok(read_buffer(ctx, host, path)?.into_value());
    }
    text(contents(&ctx, host, path)?).into_js(&ctx)
}

fn read_buffer<'js>(ctx: Ctx<'js>, host: &HostState, path: &str) -> Result<ArrayBuffer<'js>> {
    let bytes = contents(&ctx, host, path)?;
    ArrayBuffer::new(ctx, bytes)
}

fn contents(ctx: &Ctx<'_>, host: &HostState, path: &str) -> Result<Vec<u8>> {
    host.read(Path::new(path))
        .map_err(|error| throw(ctx, &format!("Error loading file: {path}: {error}")))
}

/// `readline()`: the next line of stdin without its newline; `None` at the end of the input.
fn read_line(host: &HostState) -> Option<String> {
    if !host.request_side_effect() {
        return None;
    }
    host.output.flush();
    let mut line = Vec::new();
    match io::stdin().lock().read_until(b'\n', &mut line) {
        Ok(1..) => {
            let line = String::from_utf8_lossy(&line);
            Some(line.trim_suffix('\n').to_owned())
        }
        _ => None,
    }
}

/// The maximum number of realms that a test can create. They are created up front, because the
/// bindings cannot create one while a script is running. No test needs more than four.
const MAX_REALMS: usize = 8;

/// The error printed for a module whose top-level await never settles. No negative test expects
/// this error type.
pub const UNSETTLED: &str = "Test262:Uncaught:runtime:UnsettledAwait: the module never finished\n";

/// Whether a source may create realms.
pub fn needs_realms(source: &str) -> bool {
    source.contains("createRealm")
}

/// Creates realms in advance if a source [needs](needs_realms) them.
///
/// # Errors
/// Fails if the engine cannot create a realm.
pub fn prepare_realms(runtime: &Runtime, host: &Rc<HostState>, source: &str) -> Result<()> {
    if !needs_realms(source) || !host.spare_realms.borrow().is_empty() {
        return Ok(());
    }
    for _ in 0..MAX_REALMS {
        let context = Context::full(runtime)?;
        let host_object = context.with(|ctx| {
            define_print(&ctx, host)?;
            Ok::<_, rquickjs::Error>(Persistent::save(&ctx, install_test262(&ctx, host)?))
        })?;
        host.spare_realms.borrow_mut().push(host_object);
        // Like the main realm, it is never freed.
        std::mem::forget(context);
    }
    Ok(())
}

/// Defines `$262` in the realm's global object.
fn install_test262<'js>(ctx: &Ctx<'js>, host: &Rc<HostState>) -> Result<Object<'js>> {
    let host_object = Object::new(ctx.clone())?;
    host_object.set("global", ctx.globals())?;
    define(&host_object, "gc", |ctx: Ctx<'_>| ctx.run_gc())?;
    define(
        &host_object,
        "detachArrayBuffer",
        |mut buffer: ArrayBuffer<'_>| {
            buffer.detach();
        },
    )?;
    let shared_host = Rc::clone(host);
    define(&host_object, "createRealm", move |ctx: Ctx<'js>| {
        create_realm(&ctx, &shared_host)
    })?;
    // A native function runs in its caller's realm, so wrap it in a JavaScript function from this
    // realm.
    let shared_host = Rc::clone(host);
    let run = Function::new(ctx.clone(), move |ctx: Ctx<'js>, code: Coerced<String>| {
        shared_host.run_script(&ctx, "evalScript", code.0)
    })?;
    let make_wrapper: Function<'js> =
        ctx.eval("(run) => function evalScript(code) { return run(code); }")?;
    host_object.set("evalScript", make_wrapper.call::<_, Function<'js>>((run,))?)?;
    define_non_enumerable(ctx, "$262", host_object.clone().into_value())?;
    Ok(host_object)
}

fn create_realm<'js>(ctx: &Ctx<'js>, host: &HostState) -> Result<Object<'js>> {
    let next = host.spare_realms.borrow_mut().pop();
    match next {
        Some(realm) => realm.restore(ctx),
        None => Err(throw(
            ctx,
            &format!("this shell makes {MAX_REALMS} realms at most"),
        )),
    }
}

/// Prints an uncaught exception for test262's judge: its phase, the name of its constructor, and
/// its message.
pub fn print_uncaught<'js>(
    ctx: &Ctx<'js>,
    output: &BufferedStdout,
    phase: ErrorPhase,
    exception: &Value<'js>,
) {
    let constructor = exception
        .as_object()
        .and_then(|error| error.get::<_, Object<'js>>("constructor").ok());
    let kind = constructor.and_then(|constructor| constructor.get::<_, String>("name").ok());
    let message = exception
        .as_object()
        .and_then(|error| error.get::<_, String>("message").ok());
    // Ignore exceptions that the getters above may have thrown.
    let _ = ctx.catch();
    let kind = kind.unwrap_or_else(|| exception.type_name().to_owned());
    let message = message.unwrap_or_else(|| host::display(ctx, exception).unwrap_or_default());
    output.write(&format!("Test262:Uncaught:{phase}:{kind}: {message}\n"));
}
