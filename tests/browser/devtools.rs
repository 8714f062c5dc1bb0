//! A headless Chromium and its DevTools protocol: JSON texts that end with a zero byte, over two pipes.

use std::fs::{self, File};
use std::io::{BufRead, BufReader, Write};
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::sync::mpsc::{self, Receiver};
use std::time::Duration;

use rustix::process::{Pid, Signal, kill_process_group};
use serde_json::{Value, json};

/// How long Chromium may be silent while a message is awaited.
const PATIENCE: Duration = Duration::from_secs(120);

const FLAGS: [&str; 9] = [
    "--headless",
    "--remote-debugging-pipe",
    // Its sandbox refuses to work for root.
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
        // Chromium wants the pipes as descriptors 3 and 4, which a shell arranges without unsafe code.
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
