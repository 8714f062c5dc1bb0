//! Executes a wrapper plan as an action, and retrieves the wrapper's report.
//!
//! An action's input root contains the tree, `runner`, and the files generated for the test.

use std::cell::Cell;
use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use bazel_remote_apis::build::bazel::remote::execution::v2::{
    Action, ActionResult, Command, Digest, Directory, DirectoryNode, ExecuteRequest,
    ExecutionPolicy, FileNode, Platform, SymlinkNode, platform,
};
use bazel_remote_apis::google::protobuf;
use flotilla_messages::CapturedStream;
use flotilla_messages::inputs::{Digest as LocalDigest, Directory as LocalDirectory, EntryKind};
use flotilla_messages::untrusted::{NAME, SHORT, untrusted_text};
use flotilla_proxy::proxy::GatewayEvent;
use flotilla_store::inputs::MerkleTree;
use prost::Message;
use tokio::sync::Mutex;
use tokio::sync::mpsc::UnboundedSender;
use tokio::task::spawn_blocking;

use crate::blobs::{BlobContent, BlobSet};
use crate::error::{RemoteError, check};
use crate::hashing::HashFunction;
use crate::server::{ExecutionObserver, ExecutionServer, read};
use crate::wrapper::{self, ActionPlan, GENERATED, OUTPUTS, STREAM_LIMIT, TREE, WrapperReport};
use crate::{ActionCachePolicy, RemoteSettings};

/// The name of `runner` in the input root. It serves as both the wrapper and the built-in shell.
pub const RUNNER: &str = "runner";
/// The extra time that an action is allowed beyond the timeouts that the wrapper enforces.
const MARGIN: Duration = Duration::from_mins(1);
/// The longest timeout that an action requests, since servers reject timeouts that they consider
/// too long.
const MAX_TIMEOUT: Duration = Duration::from_hours(24);

/// Everything that one action needs besides the tree.
pub struct ActionSpec {
    pub plan: ActionPlan,
    /// The files generated for the test, by name.
    pub generated_files: BTreeMap<String, Vec<u8>>,
}

/// The wrapper's results for one action.
pub struct ActionOutcome {
    pub report: WrapperReport,
    /// Standard output and standard error.
    pub streams: [CapturedStream; 2],
    /// Whether the result is from the action cache.
    pub cached: bool,
}

/// A server to which a run's inputs have been uploaded.
pub struct ActionExecutor {
    pub server: ExecutionServer,
    settings: Arc<RemoteSettings>,
    events: UnboundedSender<GatewayEvent>,
    tree: Digest,
    runner: Digest,
    /// The blobs of the tree and of `runner`.
    inputs: BlobSet,
    /// How many times the inputs have been re-uploaded.
    reupload_count: Cell<u32>,
    /// Held during a re-upload.
    reupload_lock: Mutex<()>,
    /// Whether an action cache lookup has failed, which disables further lookups.
    is_cache_disabled: Cell<bool>,
}

impl ActionExecutor {
    /// Uploads the missing blobs of the tree and of `program`, the build of `runner` for the
    /// server's workers.
    pub async fn prepare(
        server: ExecutionServer,
        settings: Arc<RemoteSettings>,
        tree: Arc<MerkleTree>,
        program: PathBuf,
        events: UnboundedSender<GatewayEvent>,
    ) -> Result<Self, RemoteError> {
        let function = server.function;
        let cache_dir = settings.digest_cache_dir.clone();
        let hash_inputs = move || {
            let mut inputs = BlobSet::default();
            let file_digests = function.digest_files(&tree.files, cache_dir.as_deref())?;
            for ((local_digest, source), digest) in tree.files.iter().zip(file_digests.values()) {
                inputs.insert(
                    digest.clone(),
                    BlobContent::File(*local_digest, source.clone()),
                );
            }
            let runner = inputs.add(function, read(&program)?);
            let mut conversion = Conversion {
                tree: &tree,
                function,
                digests: file_digests,
                directories: BTreeMap::new(),
                blobs: &mut inputs,
            };
            let root = conversion.directory(tree.root)?;
            Ok::<_, RemoteError>((root, runner, inputs))
        };
        let (tree, runner, inputs) = spawn_blocking(hash_inputs).await.map_err(internal)??;
        let actions = Self {
            server,
            settings,
            events,
            tree,
            runner,
            inputs,
            reupload_count: Cell::new(0),
            reupload_lock: Mutex::new(()),
            is_cache_disabled: Cell::new(false),
        };
        actions.send_inputs().await?;
        Ok(actions)
    }

    async fn send_inputs(&self) -> Result<(), RemoteError> {
        let missing = self.server.missing(&self.inputs).await?;
        let _ = self.events.send(GatewayEvent::Lacks(missing.size()));
        let progress = |packed, unpacked| {
            let _ = self.events.send(GatewayEvent::Sent { packed, unpacked });
        };
        self.server.upload(&missing, &progress).await
    }

    /// Executes an action. With `may_be_cached`, the result may come from the action cache.
    pub async fn run(
        &self,
        spec: &ActionSpec,
        may_be_cached: bool,
        observer: &ExecutionObserver<'_>,
    ) -> Result<ActionOutcome, RemoteError> {
        let reupload_count = self.reupload_count.get();
        let result = self.run_once(spec, may_be_cached, observer).await;
        let Err(RemoteError::Missing(why)) = result else {
            return result;
        };
        // Servers evict blobs at any time, and all actions in flight then fail together. The first
        // to take the lock re-uploads the inputs. The others see from the counter that this has
        // happened since they started.
        let guard = self.reupload_lock.lock().await;
        if self.reupload_count.get() == reupload_count {
            log::debug!("sending the inputs again: {why}");
            self.send_inputs().await?;
            self.reupload_count.set(reupload_count + 1);
        }
        drop(guard);
        self.run_once(spec, false, observer).await
    }

    async fn run_once(
        &self,
        spec: &ActionSpec,
        may_be_cached: bool,
        observer: &ExecutionObserver<'_>,
    ) -> Result<ActionOutcome, RemoteError> {
        let server = &self.server;
        let cache = self.settings.cache;
        let mut blobs = BlobSet::default();
        let action = self.action(spec, &mut blobs)?;
        if may_be_cached
            && cache != ActionCachePolicy::Off
            && let Some(end) = self.cached(&action).await
        {
            return Ok(end);
        }
        let action = Action {
            do_not_cache: cache != ActionCachePolicy::On,
            ..action
        };
        let request = ExecuteRequest {
            instance_name: server.instance.clone(),
            skip_cache_lookup: true,
            action_digest: Some(blobs.add(server.function, action.encode_to_vec())),
            execution_policy: Some(ExecutionPolicy {
                priority: self.settings.priority,
            }),
            digest_function: server.function.0.into(),
            inline_output_files: OUTPUTS.map(String::from).into(),
            ..ExecuteRequest::default()
        };
        server.upload(&blobs, &|_, _| ()).await?;
        let response = server.execute(&request, observer).await?;
        check(response.status).map_err(|error| match error {
            // The server responded, so the status only concerns this action.
            RemoteError::Unavailable(why)
            | RemoteError::Throttled(why, _)
            | RemoteError::Refused(why)
            | RemoteError::Failed(why) => action_failed(why),
            error => error,
        })?;
        self.outputs(response.result.unwrap_or_default(), response.cached_result)
            .await
    }

    /// Returns the cached result, if there is a complete one. The cache is only an optimization, so
    /// its errors are not fatal.
    async fn cached(&self, action: &Action) -> Option<ActionOutcome> {
        if self.is_cache_disabled.get() {
            return None;
        }
        match self
            .server
            .cached(&self.server.function.digest(&action.encode_to_vec()))
            .await
        {
            Ok(result) => self
                .outputs(result?, true)
                .await
                .inspect_err(|error| log::debug!("cannot use a cached result: {error}"))
                .ok(),
            Err(error) => {
                if !self.is_cache_disabled.replace(true) {
                    let text =
                        format!("runs all tests, because its action cache cannot be read: {error}");
                    let _ = self.events.send(GatewayEvent::Notice(text));
                }
                None
            }
        }
    }

    /// Builds the cacheable form of the action, and adds its action-specific blobs to `blobs`.
    fn action(&self, spec: &ActionSpec, blobs: &mut BlobSet) -> Result<Action, RemoteError> {
        let mut add = |bytes: Vec<u8>| Some(blobs.add(self.server.function, bytes));
        let mut root = Directory::default();
        if !spec.generated_files.is_empty() {
            let files = spec
                .generated_files
                .iter()
                .map(|(name, bytes)| file(name, add(bytes.clone()), false))
                .collect();
            let digest = add(Directory {
                files,
                ..Directory::default()
            }
            .encode_to_vec());
            root.directories.push(DirectoryNode {
                name: GENERATED.into(),
                digest,
            });
        }
        root.directories.push(DirectoryNode {
            name: TREE.into(),
            digest: Some(self.tree.clone()),
        });
        root.files
            .push(file(RUNNER, Some(self.runner.clone()), true));
        let mut arguments = vec![format!("./{RUNNER}")];
        arguments.extend(spec.plan.arguments().map_err(internal)?);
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
            arguments,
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
            .min(MAX_TIMEOUT)
            .as_secs() as i64;
        Ok(Action {
            command_digest: add(command.encode_to_vec()),
            input_root_digest: add(root.encode_to_vec()),
            timeout: Some(protobuf::Duration { seconds, nanos: 0 }),
            platform,
            ..Action::default()
        })
    }

    /// Fetches the output files of an action, and checks that the wrapper has written them.
    async fn outputs(
        &self,
        result: ActionResult,
        cached: bool,
    ) -> Result<ActionOutcome, RemoteError> {
        let files = OUTPUTS.map(|name| result.output_files.iter().find(|file| file.path == name));
        if result.exit_code != 0 || files[0].is_none() {
            return Err(self.wrapper_failure(&result).await);
        }
        let invalid = || RemoteError::Failed("an action returned invalid wrapper output".into());
        // A server may inline a file's content in the result. The remaining files are downloaded
        // together.
        let mut contents =
            files.map(|file| file.map(|file| file.contents.clone()).unwrap_or_default());
        let mut to_fill = Vec::new();
        let mut digests = Vec::new();
        for (file, content) in files.into_iter().zip(&mut contents) {
            if content.is_empty()
                && let Some(digest) = file.and_then(|file| file.digest.clone())
            {
                if !(0..=STREAM_LIMIT as i64).contains(&digest.size_bytes) {
                    return Err(invalid());
                }
                to_fill.push(content);
                digests.push(digest);
            }
        }
        for (content, bytes) in to_fill
            .into_iter()
            .zip(self.server.download(&digests).await?)
        {
            *content = bytes;
        }
        let (report, streams) = wrapper::parse_outputs(contents).ok_or_else(invalid)?;
        Ok(ActionOutcome {
            report,
            streams,
            cached,
        })
    }

    /// Returns the error for an action that produced no report, quoting its standard error.
    async fn wrapper_failure(&self, result: &ActionResult) -> RemoteError {
        let mut stderr = result.stderr_raw.clone();
        if let Some(digest) = &result.stderr_digest
            && (1..=1 << 20).contains(&digest.size_bytes)
        {
            match self.server.download(std::slice::from_ref(digest)).await {
                Ok(contents) => stderr = contents.concat(),
                Err(error) => log::debug!("cannot fetch the wrapper's standard error: {error}"),
            }
        }
        let text = format!(
            "the wrapper exited with code {} and no report: {}",
            result.exit_code,
            untrusted_text(stderr.trim_ascii(), SHORT)
        );
        action_failed(text.trim_end_matches(": ").into())
    }
}

/// Returns the error for a failed action, with a hint if `runner` cannot start on the worker.
fn action_failed(mut why: String) -> RemoteError {
    // The dynamic loader and the worker mention the program that they cannot start, and an
    // incompatible version of `runner` mentions the option that it does not recognize.
    if why.contains(&format!("/{RUNNER}")) || why.contains(wrapper::OPTION) {
        why.push_str(
            "; this build of runner does not run on the workers, whose C library may be older or missing: pass one that \
             does, such as a static one, with launch.worker-binaries in runner.toml",
        );
    }
    RemoteError::Failed(why)
}

fn internal(error: impl std::fmt::Display) -> RemoteError {
    RemoteError::Refused(format!("internal error: {error}"))
}

/// Converts the tree's Merkle nodes to the server's format and digest function.
struct Conversion<'a> {
    tree: &'a MerkleTree,
    function: HashFunction,
    /// The server's digest of each file, keyed by our digest.
    digests: BTreeMap<LocalDigest, Digest>,
    /// The server's digest of each directory converted so far.
    directories: BTreeMap<LocalDigest, Digest>,
    blobs: &'a mut BlobSet,
}

impl Conversion<'_> {
    fn directory(&mut self, local_digest: LocalDigest) -> Result<Digest, RemoteError> {
        if let Some(done) = self.directories.get(&local_digest) {
            return Ok(done.clone());
        }
        let blob = self.tree.directories.get(&local_digest);
        let blob = blob.ok_or_else(|| internal("a directory is missing"))?;
        let entries = LocalDirectory::decode(blob).map_err(internal)?;
        let mut directory = Directory::default();
        // Both formats sort entries bytewise, so the order carries over.
        for entry in entries.entries() {
            let name = utf8(entry.name.as_bytes())?;
            match &entry.node {
                EntryKind::File { digest, mode, .. } => {
                    directory.files.push(file(
                        &name,
                        self.digests.get(digest).cloned(),
                        mode.bits() & 0o100 != 0,
                    ));
                }
                EntryKind::Directory { digest } => {
                    directory.directories.push(DirectoryNode {
                        name,
                        digest: Some(self.directory(*digest)?),
                    });
                }
                EntryKind::Symlink { target } => {
                    directory.symlinks.push(SymlinkNode {
                        name,
                        target: utf8(target.as_bytes())?,
                        node_properties: None,
                    });
                }
            }
        }
        let digest = self.blobs.add(self.function, directory.encode_to_vec());
        self.directories.insert(local_digest, digest.clone());
        Ok(digest)
    }
}

fn file(name: &str, digest: Option<Digest>, is_executable: bool) -> FileNode {
    FileNode {
        name: name.into(),
        digest,
        is_executable,
        node_properties: None,
    }
}

fn utf8(name: &[u8]) -> Result<String, RemoteError> {
    String::from_utf8(name.to_vec()).map_err(|_| {
        RemoteError::Refused(format!(
            "cannot send the input {}: the API requires UTF-8 names",
            untrusted_text(name, NAME)
        ))
    })
}
