//! A server for tests, with the features and faults that BuildGrid does not have. It really runs
//! the wrapper.

use std::collections::BTreeMap;
use std::fs;
use std::net::SocketAddr;
use std::os::unix::fs::symlink;
use std::path::Path;
use std::process::Command as Process;
use std::sync::{Arc, Mutex, MutexGuard};

use bazel_remote_apis::build::bazel::remote::execution::v2::*;
use bazel_remote_apis::google::bytestream::*;
use bazel_remote_apis::google::longrunning::{Operation, operation};
use bazel_remote_apis::google::protobuf::Any;
use bazel_remote_apis::google::rpc;
use flotilla_messages::inputs::Digest as OwnDigest;
use flotilla_os::process::RunId;
use futures_util::stream::{self, BoxStream, StreamExt};
use prost::Message;
use sha2::Digest as _;
use tonic::transport::server::TcpIncoming;
use tonic::{Code, Request, Response, Status, Streaming, async_trait};

type Answer<T> = Result<Response<T>, Status>;
type Answers<T> = BoxStream<'static, Result<T, Status>>;

/// What goes wrong with one execution.
#[derive(Clone, Copy, Debug)]
pub enum Fault {
    /// The stream breaks, and the operation goes on.
    Broken,
    /// The stream breaks, and the operation is forgotten.
    Forgotten,
    /// Streams end without an error and without the result, this many times after the first.
    Short(u32),
    /// All blobs are evicted before it.
    Evicted,
    /// The action ends with this status, and without a result.
    Status(Code),
    /// The action ends with this status after its command has finished.
    LateStatus(Code),
}

#[derive(Default)]
pub struct DoubleState {
    pub blobs: BTreeMap<String, Vec<u8>>,
    cache: BTreeMap<String, ActionResult>,
    operations: BTreeMap<String, Operation>,
    /// The faults of the next executions, the last one first.
    pub faults: Vec<Fault>,
    /// How many more streams of `WaitExecution` end early.
    short_streams: u32,
    /// Whether the action cache may not be read.
    pub denies_cache: bool,
    /// The requests of all executions, with their actions.
    pub executed: Vec<(ExecuteRequest, Action)>,
    /// The number of blobs that arrived compressed: in batches, and by ByteStream.
    pub compressed: [usize; 2],
}

#[derive(Clone)]
pub struct Double {
    function: digest_function::Value,
    zstd: bool,
    state: Arc<Mutex<DoubleState>>,
}

impl Double {
    /// Starts a server that wants the header `token: secret`, and takes batches of 64 KiB.
    pub fn start(function: digest_function::Value, zstd: bool) -> (Self, SocketAddr) {
        let double = Self {
            function,
            zstd,
            state: Arc::default(),
        };
        let incoming = TcpIncoming::bind(([127, 0, 0, 1], 0).into())
            .unwrap()
            .with_nodelay(Some(true));
        let address = incoming.local_addr().unwrap();
        let server = tonic::transport::Server::builder()
            .add_service(capabilities_server::CapabilitiesServer::new(double.clone()))
            .add_service(
                content_addressable_storage_server::ContentAddressableStorageServer::new(
                    double.clone(),
                ),
            )
            .add_service(byte_stream_server::ByteStreamServer::new(double.clone()))
            .add_service(execution_server::ExecutionServer::new(double.clone()))
            .add_service(action_cache_server::ActionCacheServer::new(double.clone()));
        tokio::spawn(server.serve_with_incoming(incoming));
        (double, address)
    }

    pub fn state(&self) -> MutexGuard<'_, DoubleState> {
        self.state.lock().unwrap()
    }

    fn put(&self, bytes: Vec<u8>) -> Digest {
        let hexadecimal = |hash: &[u8]| hash.iter().map(|byte| format!("{byte:02x}")).collect();
        let hash = match self.function {
            digest_function::Value::Blake3 => OwnDigest::from_content(&bytes).to_string(),
            digest_function::Value::Sha256 => hexadecimal(&sha2::Sha256::digest(&bytes)),
            digest_function::Value::Sha512 => hexadecimal(&sha2::Sha512::digest(&bytes)),
            other => unreachable!("{other:?}"),
        };
        let size_bytes = bytes.len() as i64;
        let digest = Digest { hash, size_bytes };
        self.state().blobs.insert(digest.hash.clone(), bytes);
        digest
    }

    fn get(&self, digest: Option<&Digest>) -> Result<Vec<u8>, Status> {
        let found = |digest: &Digest| {
            self.state()
                .blobs
                .get(&digest.hash)
                .cloned()
                .or((digest.size_bytes == 0).then(Vec::new))
        };
        digest
            .and_then(found)
            .ok_or_else(|| Status::failed_precondition("a blob is missing"))
    }

    fn decoded<T: Message + Default>(&self, digest: Option<&Digest>) -> Result<T, Status> {
        Ok(T::decode(&*self.get(digest)?).unwrap())
    }

    /// Returns the hash in the name of a blob for ByteStream, which must be the one that the API
    /// prescribes.
    fn hash_in<'a>(&self, name: &'a str) -> &'a str {
        let kind = if self.zstd {
            "/compressed-blobs/zstd/"
        } else {
            "/blobs/"
        };
        let function = if self.function == digest_function::Value::Blake3 {
            "blake3/"
        } else {
            ""
        };
        name.split_once(kind)
            .unwrap()
            .1
            .strip_prefix(function)
            .unwrap()
            .split('/')
            .next()
            .unwrap()
    }

    fn lay_out(&self, digest: Option<&Digest>, dir: &Path) -> Result<(), Status> {
        let Directory {
            files,
            directories,
            symlinks,
            ..
        } = self.decoded(digest)?;
        assert!(
            files.is_sorted_by_key(|file| &file.name)
                && directories.is_sorted_by_key(|it| &it.name)
        );
        fs::create_dir_all(dir).unwrap();
        for file in files {
            // By another process: a child that another test starts meanwhile would keep the file
            // busy.
            fs::write(dir.join(".new"), self.get(file.digest.as_ref())?).unwrap();
            let mode = if file.is_executable { "-m555" } else { "-m444" };
            assert!(
                Process::new("install")
                    .args([mode, ".new", &file.name])
                    .current_dir(dir)
                    .status()
                    .unwrap()
                    .success()
            );
        }
        symlinks
            .iter()
            .for_each(|link| symlink(&link.target, dir.join(&link.name)).unwrap());
        directories
            .iter()
            .try_for_each(|inner| self.lay_out(inner.digest.as_ref(), &dir.join(&inner.name)))
    }

    fn run(&self, request: ExecuteRequest) -> Result<ActionResult, Status> {
        let action: Action = self.decoded(request.action_digest.as_ref())?;
        let (command, dir): (Command, _) = (
            self.decoded(action.command_digest.as_ref())?,
            tempfile::tempdir().unwrap(),
        );
        self.lay_out(action.input_root_digest.as_ref(), dir.path())?;
        let mut process = Process::new(&command.arguments[0]);
        let output = process
            .args(&command.arguments[1..])
            .env_clear()
            .current_dir(&dir)
            .output()
            .unwrap();
        let file = |path: String| {
            let digest = Some(self.put(fs::read(dir.path().join(&path)).ok()?));
            Some(OutputFile {
                path,
                digest,
                ..OutputFile::default()
            })
        };
        let output_files = command.output_paths.into_iter().filter_map(file).collect();
        let exit_code = output.status.code().unwrap_or(1);
        let result = ActionResult {
            output_files,
            exit_code,
            stderr_raw: output.stderr,
            ..ActionResult::default()
        };
        if !action.do_not_cache {
            self.state()
                .cache
                .insert(request.action_digest.clone().unwrap().hash, result.clone());
        }
        self.state().executed.push((request, action));
        Ok(result)
    }
}

fn answers<T: Send + 'static>(
    all: impl IntoIterator<Item = Result<T, Status>>,
) -> Answer<Answers<T>> {
    Ok(Response::new(stream::iter(Vec::from_iter(all)).boxed()))
}

#[async_trait]
impl capabilities_server::Capabilities for Double {
    async fn get_capabilities(
        &self,
        request: Request<GetCapabilitiesRequest>,
    ) -> Answer<ServerCapabilities> {
        request
            .metadata()
            .get("token")
            .filter(|token| *token == "secret")
            .ok_or(Status::unauthenticated("who?"))?;
        let function = self.function.into();
        let zstd = Vec::from_iter(self.zstd.then_some(compressor::Value::Zstd.into()));
        let cache = CacheCapabilities {
            digest_functions: vec![function],
            max_batch_total_size_bytes: 64 << 10,
            supported_compressors: zstd.clone(),
            supported_batch_update_compressors: zstd,
            ..CacheCapabilities::default()
        };
        let execution = ExecutionCapabilities {
            digest_function: function,
            exec_enabled: true,
            ..Default::default()
        };
        let cache_capabilities = Some(cache);
        let execution_capabilities = Some(execution);
        Ok(Response::new(ServerCapabilities {
            cache_capabilities,
            execution_capabilities,
            ..Default::default()
        }))
    }
}

#[async_trait]
impl execution_server::Execution for Double {
    type ExecuteStream = Answers<Operation>;
    type WaitExecutionStream = Answers<Operation>;

    async fn execute(&self, request: Request<ExecuteRequest>) -> Answer<Answers<Operation>> {
        let fault = self.state().faults.pop();
        let this = self.clone();
        let name = RunId::random().to_string();
        if let Some(Fault::Evicted) = fault {
            self.state().blobs.clear();
        }
        let result = tokio::task::spawn_blocking(move || this.run(request.into_inner()))
            .await
            .unwrap()?;
        let status = match fault {
            Some(Fault::Status(code) | Fault::LateStatus(code)) => Some(rpc::Status {
                code: code.into(),
                message: "no disk".into(),
                details: Vec::new(),
            }),
            _ => None,
        };
        let is_lost = matches!(fault, Some(Fault::Status(_)));
        let value = ExecuteResponse {
            result: (!is_lost).then_some(result),
            status,
            ..ExecuteResponse::default()
        }
        .encode_to_vec();
        let begun = Operation {
            name: name.clone(),
            ..Operation::default()
        };
        let result = Some(operation::Result::Response(Any {
            type_url: String::new(),
            value,
        }));
        let done = Operation {
            done: true,
            result,
            ..begun.clone()
        };
        match fault {
            Some(Fault::Broken) => {
                self.state().operations.insert(name, done);
            }
            Some(Fault::Forgotten) => {}
            Some(Fault::Short(count)) => {
                self.state().operations.insert(name, done);
                self.state().short_streams = count;
                return answers([Ok(begun)]);
            }
            _ => return answers([Ok(begun), Ok(done)]),
        }
        answers([Ok(begun), Err(Status::unavailable("restarting"))])
    }

    async fn wait_execution(
        &self,
        request: Request<WaitExecutionRequest>,
    ) -> Answer<Answers<Operation>> {
        if self.state().short_streams > 0 {
            self.state().short_streams -= 1;
            return answers([Ok(Operation {
                name: request.into_inner().name,
                ..Operation::default()
            })]);
        }
        answers([self
            .state()
            .operations
            .remove(&request.get_ref().name)
            .ok_or(Status::not_found("forgotten"))])
    }
}

#[async_trait]
impl action_cache_server::ActionCache for Double {
    async fn get_action_result(
        &self,
        request: Request<GetActionResultRequest>,
    ) -> Answer<ActionResult> {
        if self.state().denies_cache {
            return Err(Status::permission_denied(""));
        }
        let found = self
            .state()
            .cache
            .get(&request.into_inner().action_digest.unwrap().hash)
            .cloned();
        found.map(Response::new).ok_or(Status::not_found(""))
    }

    async fn update_action_result(
        &self,
        _: Request<UpdateActionResultRequest>,
    ) -> Answer<ActionResult> {
        unreachable!()
    }
}

#[async_trait]
impl byte_stream_server::ByteStream for Double {
    type ReadStream = Answers<ReadResponse>;

    async fn read(&self, request: Request<ReadRequest>) -> Answer<Answers<ReadResponse>> {
        let bytes = self.state().blobs[self.hash_in(&request.get_ref().resource_name)].clone();
        let bytes = if self.zstd {
            zstd::encode_all(&*bytes, 1).unwrap()
        } else {
            bytes
        };
        answers(
            bytes
                .chunks(1 << 20)
                .map(|piece| Ok(ReadResponse { data: piece.into() })),
        )
    }

    async fn write(&self, request: Request<Streaming<WriteRequest>>) -> Answer<WriteResponse> {
        let mut pieces = request.into_inner();
        let mut bytes = Vec::new();
        let name = loop {
            let piece = pieces.message().await?.ok_or(Status::cancelled(""))?;
            assert_eq!(piece.write_offset, bytes.len() as i64);
            bytes.extend(piece.data);
            if piece.finish_write {
                break piece.resource_name;
            }
        };
        let committed_size = bytes.len() as i64;
        self.state().compressed[1] += usize::from(self.zstd);
        let digest = self.put(if self.zstd {
            zstd::decode_all(&*bytes).unwrap()
        } else {
            bytes
        });
        assert!(
            name.starts_with("main/uploads/") && self.hash_in(&name) == digest.hash,
            "{name}"
        );
        Ok(Response::new(WriteResponse { committed_size }))
    }

    async fn query_write_status(
        &self,
        _: Request<QueryWriteStatusRequest>,
    ) -> Answer<QueryWriteStatusResponse> {
        unreachable!()
    }
}

#[async_trait]
impl content_addressable_storage_server::ContentAddressableStorage for Double {
    type GetTreeStream = Answers<GetTreeResponse>;
    type GetChunkMappingStream = Answers<GetChunkMappingResponse>;

    async fn find_missing_blobs(
        &self,
        request: Request<FindMissingBlobsRequest>,
    ) -> Answer<FindMissingBlobsResponse> {
        let mut missing_blob_digests = request.into_inner().blob_digests;
        missing_blob_digests.retain(|digest| self.get(Some(digest)).is_err());
        Ok(Response::new(FindMissingBlobsResponse {
            missing_blob_digests,
        }))
    }

    async fn batch_update_blobs(
        &self,
        request: Request<BatchUpdateBlobsRequest>,
    ) -> Answer<BatchUpdateBlobsResponse> {
        assert!(request.get_ref().encoded_len() <= 64 << 10);
        for blob in request.into_inner().requests {
            let is_compressed = blob.compressor() == compressor::Value::Zstd;
            self.state().compressed[0] += usize::from(is_compressed);
            let bytes = if is_compressed {
                zstd::decode_all(&*blob.data).unwrap()
            } else {
                blob.data
            };
            assert_eq!(Some(self.put(bytes)), blob.digest);
        }
        Ok(Response::new(BatchUpdateBlobsResponse::default()))
    }

    async fn batch_read_blobs(
        &self,
        request: Request<BatchReadBlobsRequest>,
    ) -> Answer<BatchReadBlobsResponse> {
        let BatchReadBlobsRequest {
            digests,
            acceptable_compressors,
            ..
        } = request.into_inner();
        let compressor = acceptable_compressors.first().copied().unwrap_or_default();
        let response = |digest: Digest| {
            let data = self.get(Some(&digest))?;
            let data = if compressor == 0 {
                data
            } else {
                zstd::encode_all(&*data, 1).unwrap()
            };
            Ok(batch_read_blobs_response::Response {
                digest: Some(digest),
                data,
                compressor,
                status: None,
            })
        };
        let responses = digests
            .into_iter()
            .map(response)
            .collect::<Result<_, Status>>()?;
        Ok(Response::new(BatchReadBlobsResponse { responses }))
    }

    async fn get_tree(&self, _: Request<GetTreeRequest>) -> Answer<Self::GetTreeStream> {
        unreachable!()
    }

    async fn split_blob(&self, _: Request<SplitBlobRequest>) -> Answer<SplitBlobResponse> {
        unreachable!()
    }

    async fn splice_blob(&self, _: Request<SpliceBlobRequest>) -> Answer<SpliceBlobResponse> {
        unreachable!()
    }

    async fn get_chunk_mapping(
        &self,
        _: Request<GetChunkMappingRequest>,
    ) -> Answer<Self::GetChunkMappingStream> {
        unreachable!()
    }

    async fn register_chunk_mapping(
        &self,
        _: Request<Streaming<RegisterChunkMappingRequest>>,
    ) -> Answer<RegisterChunkMappingResponse> {
        unreachable!()
    }
}
