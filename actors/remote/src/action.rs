//! From a plan of the wrapper to its report.
//!
//! The input root of an action has the tree, the wrapper, and where needed the built-in shell and made files.

#![allow(
    clippy::disallowed_methods,
    reason = "it reads this program, which may exceed the limit for files of tests"
)]

use std::cell::Cell;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use bazel_remote_apis::build::bazel::remote::execution::v2::{
    Action, ActionResult, Command, Digest, Directory, DirectoryNode, ExecuteRequest,
    ExecutionPolicy, Platform, platform,
};
use bazel_remote_apis::google::protobuf;
use flotilla_cluster::proxy::GatewayEvent;
use flotilla_messages::Captured;
use flotilla_messages::inputs::Digest as OwnDigest;
use flotilla_messages::untrusted::{SHORT, untrusted_text};
use flotilla_store::inputs::{Source, Tree};
use flotilla_wrapper::{MADE, OUTPUTS, Plan, Report, STREAM_LIMIT};
use prost::Message;
use tokio::sync::mpsc::UnboundedSender;
use tokio::sync::{Mutex, OnceCell};
use tokio::task::spawn_blocking;

use crate::blobs::{BlobSet, Content};
use crate::error::{RemoteError, check};
use crate::inputs::{convert, file};
use crate::operation::Watch;
use crate::server::Server;
use crate::settings::{CacheUse, RemoteSettings};

/// The static program; see `build.rs`.
pub const WRAPPER: &[u8] = include_bytes!(concat!(env!("OUT_DIR"), "/program"));
/// The name of the tree in the input root. Its path is replaced in the output of tests, and the input root may be `/`, so
/// this is no word that a test prints by chance.
pub const TREE: &str = "tree-of-flotilla";
/// The name of the built-in shell's program there.
pub const SHELL: &str = "runner";
/// The time that an action has beyond the limits that the wrapper enforces.
const MARGIN: Duration = Duration::from_secs(60);
/// The longest time limit that an action asks for; servers refuse what they think too long.
const LONGEST: Duration = Duration::from_secs(24 * 60 * 60);

/// All that one action needs besides the tree.
pub struct ActionSpec {
    pub plan: Plan,
    /// The files that were made for the test, by name.
    pub made: BTreeMap<String, Vec<u8>>,
    pub needs_shell: bool,
}

/// What the wrapper has found.
pub struct ActionEnd {
    pub report: Report,
    /// Standard output and standard error.
    pub streams: [Captured; 2],
    /// Whether it is from the action cache.
    pub cached: bool,
}

/// A server that has the inputs of a run.
pub struct Actions {
    pub server: Server,
    settings: Arc<RemoteSettings>,
    events: UnboundedSender<GatewayEvent>,
    tree: Digest,
    wrapper: Digest,
    shell: OnceCell<(Digest, BlobSet)>,
    inputs: BlobSet,
    /// How often the inputs were sent again, and the right to do so.
    repairs: (Cell<u32>, Mutex<()>),
    /// Whether the server has failed to look into its action cache.
    is_cache_closed: Cell<bool>,
}

impl Actions {
    /// Sends what the server lacks of the tree.
    pub async fn prepare(
        server: Server,
        settings: Arc<RemoteSettings>,
        tree: Arc<Tree>,
        events: UnboundedSender<GatewayEvent>,
    ) -> Result<Self, RemoteError> {
        let function = server.function;
        let dir = settings.digests.clone();
        let shared = Arc::clone(&tree);
        let files = spawn_blocking(move || function.of_files(&shared.files, dir.as_deref()))
            .await
            .map_err(internal)??;
        let (tree, mut inputs) = convert(&tree, &files, &server)?;
        let wrapper = inputs.add(&server, WRAPPER);
        let (shell, repairs, is_cache_closed) = Default::default();
        let actions = Self {
            server,
            settings,
            events,
            tree,
            wrapper,
            shell,
            inputs,
            repairs,
            is_cache_closed,
        };
        actions.send(&actions.inputs).await?;
        Ok(actions)
    }

    async fn send(&self, blobs: &BlobSet) -> Result<(), RemoteError> {
        let missing = self.server.missing(blobs).await?;
        let _ = self.events.send(GatewayEvent::Lacks(missing.size()));
        self.server
            .upload(&missing, &|packed, unpacked| {
                drop(self.events.send(GatewayEvent::Sent { packed, unpacked }));
            })
            .await
    }

    /// Returns the digest of the built-in shell's program, which is sent when it is first needed.
    async fn shell(&self) -> Result<Digest, RemoteError> {
        let send = || async {
            let function = self.server.function;
            let settings = Arc::clone(&self.settings);
            let read = move || {
                let path =
                    std::path::PathBuf::from(settings.builtin.first().cloned().unwrap_or_default());
                let unreadable = |error| {
                    RemoteError::Refused(format!("cannot read {}: {error}", path.display()))
                };
                let bytes = std::fs::read(&path).map_err(unreadable)?;
                let own = OwnDigest::of(&bytes);
                let source = Source {
                    path,
                    size: bytes.len() as u64,
                    order: 0,
                    content: None,
                };
                let digests = function
                    .of_files(&[(own, source.clone())].into(), settings.digests.as_deref())?;
                let mut blobs = BlobSet::default();
                let digest = blobs.insert(
                    digests.into_values().next().unwrap_or_default(),
                    Content::File(own, source),
                );
                Ok::<_, RemoteError>((digest, blobs))
            };
            let (digest, blobs) = spawn_blocking(read).await.map_err(internal)??;
            self.send(&blobs).await.map(|()| (digest, blobs))
        };
        self.shell
            .get_or_try_init(send)
            .await
            .map(|(digest, _)| digest.clone())
    }

    /// Has an action executed. With `may_be_cached`, the result may be one from the action cache.
    pub async fn run(
        &self,
        spec: &ActionSpec,
        may_be_cached: bool,
        watch: &Watch<'_>,
    ) -> Result<ActionEnd, RemoteError> {
        let repairs = self.repairs.0.get();
        match self.run_once(spec, may_be_cached, watch).await {
            // Servers evict blobs at any time.
            Err(RemoteError::Missing(_)) => {
                let turn = self.repairs.1.lock().await;
                if self.repairs.0.get() == repairs {
                    for blobs in [&self.inputs]
                        .into_iter()
                        .chain(self.shell.get().map(|(_, blobs)| blobs))
                    {
                        self.send(blobs).await?;
                    }
                    self.repairs.0.set(repairs + 1);
                }
                drop(turn);
                self.run_once(spec, false, watch).await
            }
            result => result,
        }
    }

    async fn run_once(
        &self,
        spec: &ActionSpec,
        may_be_cached: bool,
        watch: &Watch<'_>,
    ) -> Result<ActionEnd, RemoteError> {
        let server = &self.server;
        let cache = self.settings.cache;
        let mut blobs = BlobSet::default();
        let action = self.action(spec, &mut blobs).await?;
        if may_be_cached
            && cache != CacheUse::Off
            && let Some(end) = self.cached(&action).await
        {
            return Ok(end);
        }
        let action = Action {
            do_not_cache: cache != CacheUse::On,
            ..action
        };
        let request = ExecuteRequest {
            instance_name: server.instance.clone(),
            skip_cache_lookup: true,
            action_digest: Some(blobs.add(server, action.encode_to_vec())),
            execution_policy: Some(ExecutionPolicy {
                priority: self.settings.priority,
            }),
            digest_function: server.function.0.into(),
            inline_output_files: OUTPUTS.map(String::from).into(),
            ..ExecuteRequest::default()
        };
        server.upload(&blobs, &|_, _| ()).await?;
        let response = server.execute(&request, watch).await?;
        check(response.status).map_err(|error| match error {
            // The server itself answers.
            RemoteError::Unavailable(why) | RemoteError::Refused(why) => RemoteError::Failed(why),
            error => error,
        })?;
        self.outputs(response.result.unwrap_or_default(), response.cached_result)
            .await
    }

    /// Returns the result that the action cache has, if it is whole. The cache only saves time, so no error of it counts.
    async fn cached(&self, action: &Action) -> Option<ActionEnd> {
        if self.is_cache_closed.get() {
            return None;
        }
        match self
            .server
            .cached(&self.server.function.of(&action.encode_to_vec()))
            .await
        {
            Ok(result) => self.outputs(result?, true).await.ok(),
            Err(error) => {
                if !self.is_cache_closed.replace(true) {
                    let text =
                        format!("runs all tests, because its action cache cannot be read: {error}");
                    let _ = self.events.send(GatewayEvent::Notice(text));
                }
                None
            }
        }
    }

    /// Returns the action that may be cached, and adds the blobs that it has of its own.
    async fn action(&self, spec: &ActionSpec, blobs: &mut BlobSet) -> Result<Action, RemoteError> {
        let mut add = |bytes: Vec<u8>| Some(blobs.add(&self.server, bytes));
        let mut root = Directory::default();
        if !spec.made.is_empty() {
            let files = spec
                .made
                .iter()
                .map(|(name, bytes)| file(name, add(bytes.clone()), false))
                .collect();
            let digest = add(Directory {
                files,
                ..Directory::default()
            }
            .encode_to_vec());
            root.directories.push(DirectoryNode {
                name: MADE.into(),
                digest,
            });
        }
        root.directories.push(DirectoryNode {
            name: TREE.into(),
            digest: Some(self.tree.clone()),
        });
        if spec.needs_shell {
            root.files
                .push(file(SHELL, Some(self.shell().await?), true));
        }
        root.files
            .push(file("wrapper", Some(self.wrapper.clone()), true));
        let property = |(name, value): (&String, &String)| platform::Property {
            name: name.clone(),
            value: value.clone(),
        };
        let platform = Some(Platform {
            properties: self.settings.platform.iter().map(property).collect(),
        });
        #[expect(
            deprecated,
            reason = "servers before version 2.2 of the API read only these"
        )]
        let command = Command {
            arguments: ["./wrapper".into()]
                .into_iter()
                .chain(spec.plan.words())
                .collect(),
            output_paths: OUTPUTS.map(String::from).into(),
            output_files: OUTPUTS.map(String::from).into(),
            platform: platform.clone(),
            ..Command::default()
        };
        let limits = spec
            .plan
            .steps
            .iter()
            .flat_map(|step| [step.timeout, step.grace.unwrap_or_default()]);
        let seconds = limits
            .fold(MARGIN, Duration::saturating_add)
            .min(LONGEST)
            .as_secs() as i64;
        Ok(Action {
            command_digest: add(command.encode_to_vec()),
            input_root_digest: add(root.encode_to_vec()),
            timeout: Some(protobuf::Duration { seconds, nanos: 0 }),
            platform,
            ..Action::default()
        })
    }

    async fn outputs(&self, result: ActionResult, cached: bool) -> Result<ActionEnd, RemoteError> {
        let files = OUTPUTS.map(|name| result.output_files.iter().find(|file| file.path == name));
        if result.exit_code != 0 || files[0].is_none() {
            return Err(self.wrapper_failure(&result).await);
        }
        let mut contents = Vec::new();
        let mut wanted = Vec::new();
        for file in files {
            let digest = file
                .filter(|file| file.contents.is_empty())
                .and_then(|file| file.digest.clone());
            wanted.extend(digest.map(|digest| (contents.len(), digest)));
            contents.push(file.map(|file| file.contents.clone()).unwrap_or_default());
        }
        let invalid =
            || RemoteError::Failed("the outputs of an action are not those of the wrapper".into());
        let (places, digests): (Vec<usize>, Vec<Digest>) = wanted.into_iter().unzip();
        if !digests
            .iter()
            .all(|digest| (0..=STREAM_LIMIT as i64).contains(&digest.size_bytes))
        {
            return Err(invalid());
        }
        for (place, bytes) in places
            .into_iter()
            .zip(self.server.download(&digests).await?)
        {
            contents[place] = bytes;
        }
        let [report, stderr, stdout] = contents.try_into().map_err(|_| invalid())?;
        let report = Report::read(&String::from_utf8_lossy(&report)).ok_or_else(invalid)?;
        let stream = |bytes: Vec<u8>, total: u64| {
            let tail = if total > STREAM_LIMIT as u64 {
                STREAM_LIMIT / 2
            } else {
                0
            };
            (bytes.len() as u64 == total.min(STREAM_LIMIT as u64))
                .then_some(Captured { bytes, total, tail })
                .ok_or_else(invalid)
        };
        let streams = [
            stream(stdout, report.written[0])?,
            stream(stderr, report.written[1])?,
        ];
        Ok(ActionEnd {
            report,
            streams,
            cached,
        })
    }

    async fn wrapper_failure(&self, result: &ActionResult) -> RemoteError {
        let digest = result
            .stderr_digest
            .clone()
            .filter(|digest| (1..=1 << 20).contains(&digest.size_bytes));
        let fetched = self
            .server
            .download(digest.as_slice())
            .await
            .ok()
            .and_then(|mut all| all.pop());
        let words = untrusted_text(
            fetched.as_ref().unwrap_or(&result.stderr_raw).trim_ascii(),
            SHORT,
        );
        let text = format!(
            "the wrapper ended with exit code {} and no report: {words}",
            result.exit_code
        );
        RemoteError::Failed(text.trim_end_matches(": ").into())
    }
}

fn internal(error: impl std::fmt::Display) -> RemoteError {
    RemoteError::Refused(format!("internal error: {error}"))
}
