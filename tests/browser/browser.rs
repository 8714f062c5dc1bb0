//! Drives a headless Chromium with one tab, to simulate user actions and inspect the page. Uses the
//! DevTools protocol, which is NUL-terminated JSON over two pipes.

use std::fs::{self, File};
use std::io::{BufRead, BufReader, Write};
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::sync::mpsc::{self, Receiver};
use std::time::Duration;

use base64ct::{Base64, Encoding};
use rustix::process::{Pid, Signal, kill_process_group};
use serde_json::{Value, json};
use support::until;

/// The keys that have names, with the codes by which Chromium finds their default actions.
const KEYS: [(&str, u8); 11] = [
    ("Tab", 9),
    ("Enter", 13),
    ("Escape", 27),
    ("PageUp", 33),
    ("PageDown", 34),
    ("End", 35),
    ("Home", 36),
    ("ArrowLeft", 37),
    ("ArrowUp", 38),
    ("ArrowRight", 39),
    ("ArrowDown", 40),
];

/// A tab of 1280 by 800 pixels, in the light scheme.
pub struct Browser {
    /// The protocol itself, for what has no method here.
    pub tools: DevTools,
}

impl Browser {
    /// Starts `FLOTILLA_CHROMIUM`, or else `chromium`.
    pub fn start() -> Self {
        let name = std::env::var_os("FLOTILLA_CHROMIUM").unwrap_or("chromium".into());
        let program = which::which(name).unwrap();
        let mut browser = Self {
            tools: DevTools::start(&program),
        };
        for domain in ["Page", "Runtime", "Log", "Network"] {
            browser.tools.call(&format!("{domain}.enable"), json!({}));
        }
        browser.viewport(1280, 800);
        browser.dark(false);
        browser
    }

    /// Goes to an address and waits until the page is loaded.
    pub fn open(&mut self, url: &str) {
        let loads = self.tools.events("Page.loadEventFired").count();
        let result = self.tools.call("Page.navigate", json!({"url": url}));
        assert!(result["errorText"].is_null(), "{url}: {result}");
        // Nothing is loaded if only the fragment changes.
        if result["loaderId"].is_string() {
            self.tools.wait_for_more("Page.loadEventFired", loads);
        }
    }

    /// Opens a file from the disk.
    pub fn open_file(&mut self, path: &Path) {
        self.open(&format!("file://{}", path.display()));
    }

    /// Reloads the page, and waits until it is loaded.
    pub fn reload(&mut self) {
        let loads = self.tools.events("Page.loadEventFired").count();
        self.tools.call("Page.reload", json!({}));
        self.tools.wait_for_more("Page.loadEventFired", loads);
    }

    /// Returns the value of an expression, or of the promise that it yields. Works with JavaScript
    /// turned off, too.
    pub fn eval(&mut self, expression: &str) -> Value {
        self.try_eval(expression)
            .unwrap_or_else(|error| panic!("{expression}: {error:#}"))
    }

    fn try_eval(&mut self, expression: &str) -> Result<Value, Value> {
        let params = json!({"expression": expression, "returnByValue": true, "awaitPromise": true});
        let mut answer = self.tools.try_call("Runtime.evaluate", params)?;
        answer
            .get("exceptionDetails")
            .cloned()
            .map_or_else(|| Ok(answer["result"]["value"].take()), Err)
    }

    /// Waits until an expression is truthy. Until then it may throw, and the page may be replaced.
    pub fn wait_for(&mut self, condition: &str) {
        until(condition, || {
            self.try_eval(&format!("Boolean({condition})")) == Ok(Value::Bool(true))
        });
    }

    /// Waits for an element and returns an expression for it.
    fn element(&mut self, selector: &str) -> String {
        let element = format!("document.querySelector({})", json!(selector));
        self.wait_for(&element);
        element
    }

    /// Waits for an element and returns its text as it is shown.
    pub fn text(&mut self, selector: &str) -> String {
        let element = self.element(selector);
        self.eval(&format!("{element}.innerText"))
            .as_str()
            .unwrap()
            .to_owned()
    }

    /// Waits for an element, scrolls to it and clicks its middle with the mouse.
    pub fn click(&mut self, selector: &str) {
        let element = self.element(selector);
        let at = self.eval(&format!(
            "{{ {element}.scrollIntoView({{block: 'center'}});
                const box = {element}.getBoundingClientRect();
                [box.x + box.width / 2, box.y + box.height / 2] }}"
        ));
        for kind in ["mousePressed", "mouseReleased"] {
            let event =
                json!({"type": kind, "x": at[0], "y": at[1], "button": "left", "clickCount": 1});
            self.tools.call("Input.dispatchMouseEvent", event);
        }
    }

    /// Presses a key: a character, or one of [`KEYS`].
    pub fn press(&mut self, key: &str) {
        let (code, text) = match KEYS.iter().find(|(name, _)| *name == key) {
            Some(("Enter", code)) => (*code, "\r"),
            Some((_, code)) => (*code, ""),
            None => (0, key),
        };
        for kind in ["keyDown", "keyUp"] {
            let event =
                json!({"type": kind, "key": key, "text": text, "windowsVirtualKeyCode": code});
            self.tools.call("Input.dispatchKeyEvent", event);
        }
    }

    /// Enters a text where the focus is.
    pub fn type_text(&mut self, text: &str) {
        self.tools.call("Input.insertText", json!({"text": text}));
    }

    /// Sets the size of the window's content, in pixels.
    pub fn viewport(&mut self, width: u32, height: u32) {
        let metrics =
            json!({"width": width, "height": height, "deviceScaleFactor": 1, "mobile": false});
        self.tools
            .call("Emulation.setDeviceMetricsOverride", metrics);
    }

    /// Sets whether the user prefers the dark scheme.
    pub fn dark(&mut self, dark: bool) {
        let scheme =
            json!({"name": "prefers-color-scheme", "value": if dark { "dark" } else { "light" }});
        self.tools
            .call("Emulation.setEmulatedMedia", json!({"features": [scheme]}));
    }

    /// Sets whether the scripts of pages run.
    pub fn javascript(&mut self, on: bool) {
        self.tools.call(
            "Emulation.setScriptExecutionDisabled",
            json!({"value": !on}),
        );
    }

    /// Returns true if the page is wider than the window.
    pub fn scrolls_sideways(&mut self) -> bool {
        self.eval("document.documentElement.scrollWidth > document.documentElement.clientWidth")
            == true
    }

    /// Saves a picture of the whole page as `target/tmp/screenshots/NAME.png`, and returns that
    /// path.
    pub fn screenshot(&mut self, name: &str) -> PathBuf {
        let picture = self.tools.call(
            "Page.captureScreenshot",
            json!({"captureBeyondViewport": true}),
        );
        let dir = Path::new(env!("CARGO_TARGET_TMPDIR")).join("screenshots");
        fs::create_dir_all(&dir).unwrap();
        let path = dir.join(format!("{name}.png"));
        fs::write(
            &path,
            Base64::decode_vec(picture["data"].as_str().unwrap()).unwrap(),
        )
        .unwrap();
        path
    }

    /// Returns the console's errors so far: exceptions, `console.error`, failed requests,
    /// violations of the page's policy.
    pub fn errors(&mut self) -> Vec<String> {
        self.read_events();
        let thrown = self.tools.events("Runtime.exceptionThrown");
        let printed = self
            .tools
            .events("Runtime.consoleAPICalled")
            .filter(|call| call["type"] == "error");
        let logged = self
            .tools
            .events("Log.entryAdded")
            .filter(|log| log["entry"]["level"] == "error");
        thrown
            .chain(printed)
            .chain(logged)
            .map(Value::to_string)
            .collect()
    }

    /// Returns the addresses that were requested so far, without `data:` ones.
    pub fn requests(&mut self) -> Vec<String> {
        self.read_events();
        let urls = self
            .tools
            .events("Network.requestWillBeSent")
            .filter_map(|sent| sent["request"]["url"].as_str());
        urls.filter(|url| !url.starts_with("data:"))
            .map(str::to_owned)
            .collect()
    }

    /// The page answers a call after the events that it has sent before.
    fn read_events(&mut self) {
        self.eval("0");
    }
}

/// How long Chromium may be silent while a message is awaited.
const PATIENCE: Duration = Duration::from_mins(2);

const FLAGS: [&str; 9] = [
    "--headless",
    "--remote-debugging-pipe",
    // Chromium's sandbox refuses to work for root.
    "--no-sandbox",
    "--no-first-run",
    "--no-proxy-server",
    "--hide-scrollbars",
    "--disable-gpu",
    "--disable-dev-shm-usage",
    "--disable-background-networking",
];

/// The connection to one tab of a Chromium of its own, which is killed when this is dropped.
pub struct DevTools {
    chromium: Child,
    messages: Receiver<Value>,
    calls: u64,
    /// The tab's session, once there is one.
    session: Option<Value>,
    /// The events that have been read so far.
    events: Vec<Value>,
    profile: tempfile::TempDir,
}

impl DevTools {
    /// Starts `program` with an empty profile and opens a tab.
    pub fn start(program: &Path) -> Self {
        let profile = tempfile::tempdir().unwrap();
        // Chromium wants the pipes as descriptors 3 and 4, which a shell arranges without unsafe
        // code.
        let mut chromium = Command::new("/bin/sh")
            .args(["-c", r#"exec "$0" "$@" 3<&0 4>&1 </dev/null >&2"#])
            .arg(program)
            .args(FLAGS)
            .arg(format!("--user-data-dir={}", profile.path().display()))
            .arg("about:blank")
            .env("TMPDIR", profile.path())
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(File::create(profile.path().join("log")).unwrap())
            .process_group(0)
            .spawn()
            .unwrap();
        let texts = BufReader::new(chromium.stdout.take().unwrap()).split(0);
        let (sender, messages) = mpsc::channel();
        std::thread::spawn(move || {
            texts
                .map_while(|text| serde_json::from_slice(&text.ok()?).ok())
                .try_for_each(|one| sender.send(one))
        });
        let mut tools = Self {
            chromium,
            messages,
            calls: 0,
            session: None,
            events: Vec::new(),
            profile,
        };
        let tab = tools.call("Target.createTarget", json!({"url": "about:blank"}));
        let attached = tools.call(
            "Target.attachToTarget",
            json!({"targetId": tab["targetId"], "flatten": true}),
        );
        tools.session = Some(attached["sessionId"].clone());
        tools
    }

    /// Calls a method and returns its result.
    pub fn call(&mut self, method: &str, params: Value) -> Value {
        self.try_call(method, params)
            .unwrap_or_else(|error| panic!("{method}: {error}"))
    }

    /// Calls a method and returns its result or its error.
    pub fn try_call(&mut self, method: &str, params: Value) -> Result<Value, Value> {
        self.calls += 1;
        let mut call = json!({"id": self.calls, "method": method, "params": params});
        if let Some(session) = &self.session {
            call["sessionId"] = session.clone();
        }
        self.chromium
            .stdin
            .as_ref()
            .unwrap()
            .write_all(format!("{call}\0").as_bytes())
            .unwrap();
        loop {
            let mut message = self.receive(method);
            if message["id"] == self.calls {
                return message
                    .get("error")
                    .cloned()
                    .map_or_else(|| Ok(message["result"].take()), Err);
            }
            self.events.push(message);
        }
    }

    /// Returns the parameters of the events of this name that came before the last answer.
    pub fn events(&self, name: &str) -> impl Iterator<Item = &Value> {
        self.events
            .iter()
            .filter(move |event| event["method"] == name)
            .map(|event| &event["params"])
    }

    /// Waits until there have been more than `count` events of this name.
    pub fn wait_for_more(&mut self, name: &str, count: usize) {
        while self.events(name).count() <= count {
            let event = self.receive(name);
            self.events.push(event);
        }
    }

    fn receive(&self, awaited: &str) -> Value {
        self.messages
            .recv_timeout(PATIENCE)
            .unwrap_or_else(|error| {
                let log = fs::read_to_string(self.profile.path().join("log")).unwrap_or_default();
                panic!("{awaited}: {error}; Chromium printed:\n{log}")
            })
    }
}

impl Drop for DevTools {
    fn drop(&mut self) {
        let _ = kill_process_group(Pid::from_child(&self.chromium), Signal::KILL);
        let _ = self.chromium.wait();
    }
}
