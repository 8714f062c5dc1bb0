//! The connection to a server, and what the server offers.

#![allow(
    clippy::disallowed_methods,
    reason = "the user names these files, which may be pipes or devices"
)]

use std::path::Path;
use std::time::Duration;

use bazel_remote_apis::build::bazel::remote::execution::v2::capabilities_client::CapabilitiesClient;
use bazel_remote_apis::build::bazel::remote::execution::v2::{
    GetCapabilitiesRequest, RequestMetadata, ServerCapabilities, ToolDetails, compressor,
    digest_function,
};
use flotilla_os::process::RunId;
use prost::Message;
use tonic::metadata::{Ascii, MetadataKey, MetadataMap, MetadataValue};
use tonic::transport::{Certificate, Channel, ClientTlsConfig, Endpoint, Identity};
use tonic::{Extensions, Request};

use crate::error::{RemoteError, patiently, root_cause};
use crate::hashing::HashFunction;
use crate::settings::RemoteSettings;

/// The maximum time for a connection, and for the first answer.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(15);
/// The time between two pings. Servers built on grpc-go hang up on clients that ping more often than every five minutes.
const KEEP_ALIVE: Duration = Duration::from_secs(310);
/// The maximum size of a batch in bytes, whatever the server says: gRPC's usual limit of 4 MiB, less a margin.
const MAX_BATCH: usize = 3 << 20;
/// The maximum size of an answer in bytes.
pub const MAX_ANSWER: usize = 64 << 20;

/// A server that can execute actions.
pub struct Server {
    pub channel: Channel,
    pub instance: String,
    pub function: HashFunction,
    /// The maximum size of a batch in bytes.
    pub batch: usize,
    /// Whether ByteStream has zstd.
    pub compresses_streams: bool,
    /// Whether batches may be uploaded with zstd.
    pub compresses_batches: bool,
    metadata: MetadataMap,
}

impl Server {
    /// Connects, and asks for the server's capabilities.
    pub async fn connect(settings: &RemoteSettings) -> Result<Self, RemoteError> {
        let metadata = metadata(settings).map_err(RemoteError::Refused)?;
        let channel = endpoint(settings)
            .map_err(RemoteError::Refused)?
            .connect()
            .await;
        let channel = channel.map_err(|error| unreachable(settings, &root_cause(&error)))?;
        let mut server = Self {
            channel,
            instance: settings.instance.clone(),
            function: HashFunction(digest_function::Value::Sha256),
            batch: MAX_BATCH,
            compresses_streams: false,
            compresses_batches: false,
            metadata,
        };
        let ask = || async {
            let request = server.request(GetCapabilitiesRequest {
                instance_name: server.instance.clone(),
            });
            Ok(CapabilitiesClient::new(server.channel.clone())
                .get_capabilities(request)
                .await?
                .into_inner())
        };
        let offered = patiently(CONNECT_TIMEOUT, ask).await.map_err(|error| match error {
            RemoteError::Missing(why) | RemoteError::Failed(why) => RemoteError::Refused(format!(
                "cannot ask for the capabilities of instance '{}' (grpc://HOST:PORT/INSTANCE): {why}",
                server.instance
            )),
            RemoteError::Unavailable(why) if !settings.tls => {
                RemoteError::Unavailable(format!("{why}; if it needs TLS, use grpcs://"))
            }
            error => error,
        })?;
        server.adopt(offered).map_err(RemoteError::Refused)?;
        Ok(server)
    }

    fn adopt(&mut self, offered: ServerCapabilities) -> Result<(), String> {
        if let Some(oldest) = offered.low_api_version.filter(|oldest| oldest.major > 2) {
            return Err(format!(
                "it needs version {} of the API, and this is a client of version 2",
                oldest.major
            ));
        }
        let execution = offered.execution_capabilities.filter(|it| it.exec_enabled);
        let execution = execution.ok_or("it is only a cache: it does not execute actions")?;
        let cache = offered.cache_capabilities.unwrap_or_default();
        let has = |function: &HashFunction| {
            let number = i32::from(function.0);
            (execution.digest_function == number || execution.digest_functions.contains(&number))
                && cache.digest_functions.contains(&number)
        };
        self.function = HashFunction::ALL.into_iter().find(has).ok_or_else(|| {
            let name = execution.digest_function().as_str_name();
            format!("its digest function is {name}; runner has BLAKE3, SHA256, SHA384 and SHA512")
        })?;
        if let Ok(most @ 1..) = usize::try_from(cache.max_batch_total_size_bytes) {
            self.batch = most.min(MAX_BATCH);
        }
        let zstd = i32::from(compressor::Value::Zstd);
        self.compresses_streams = cache.supported_compressors.contains(&zstd);
        self.compresses_batches = cache.supported_batch_update_compressors.contains(&zstd);
        Ok(())
    }

    /// Returns a request with the user's headers.
    pub fn request<T>(&self, message: T) -> Request<T> {
        Request::from_parts(self.metadata.clone(), Extensions::new(), message)
    }
}

fn unreachable(settings: &RemoteSettings, cause: &str) -> RemoteError {
    let has_port = settings
        .authority
        .rsplit_once(':')
        .is_some_and(|(_, port)| !port.ends_with(']'));
    RemoteError::Unavailable(match settings.tls {
        true if cause.contains("corrupt message") => "it does not speak TLS: try grpc://".into(),
        _ if has_port => format!("cannot connect: {cause}"),
        tls => format!(
            "cannot connect to port {}: {cause}",
            if tls { 443 } else { 80 }
        ),
    })
}

fn endpoint(settings: &RemoteSettings) -> Result<Endpoint, String> {
    let scheme = if settings.tls { "https" } else { "http" };
    let endpoint = Endpoint::from_shared(format!("{scheme}://{}", settings.authority))
        .map_err(|error| format!("invalid address: {}", root_cause(&error)))?
        .connect_timeout(CONNECT_TIMEOUT)
        .http2_keep_alive_interval(KEEP_ALIVE);
    if !settings.tls {
        return Ok(endpoint);
    }
    let read = |path: &Path| {
        std::fs::read(path).map_err(|error| format!("cannot read {}: {error}", path.display()))
    };
    let mut tls = match &settings.ca {
        Some(path) => ClientTlsConfig::new().ca_certificate(Certificate::from_pem(read(path)?)),
        None => ClientTlsConfig::new().with_native_roots(),
    };
    if let Some((certificate, key)) = &settings.identity {
        tls = tls.identity(Identity::from_pem(read(certificate)?, read(key)?));
    }
    endpoint
        .tls_config(tls.timeout(CONNECT_TIMEOUT))
        .map_err(|error| format!("cannot set up TLS: {}", root_cause(&error)))
}

fn metadata(settings: &RemoteSettings) -> Result<MetadataMap, String> {
    let mut metadata = MetadataMap::new();
    for (name, value) in &settings.headers {
        let invalid = || {
            format!(
                "the header '{}' has an invalid name or value (remote.headers)",
                name.escape_debug()
            )
        };
        let key: MetadataKey<Ascii> = name.parse().map_err(|_| invalid())?;
        let mut value: MetadataValue<Ascii> = value.parse().map_err(|_| invalid())?;
        value.set_sensitive(true);
        metadata.append(key, value);
    }
    let tool = ToolDetails {
        tool_name: "flotilla".into(),
        tool_version: env!("CARGO_PKG_VERSION").into(),
    };
    let details = RequestMetadata {
        tool_details: Some(tool),
        tool_invocation_id: uuid(),
        ..RequestMetadata::default()
    };
    let details = MetadataValue::from_bytes(&details.encode_to_vec());
    metadata.insert_bin(
        "build.bazel.remote.execution.v2.requestmetadata-bin",
        details,
    );
    Ok(metadata)
}

/// Returns a random UUID, as servers expect in the names of uploads.
pub fn uuid() -> String {
    let digits = RunId::random().to_string();
    format!(
        "{}-{}-4{}-8{}-{}",
        &digits[..8],
        &digits[8..12],
        &digits[12..15],
        &digits[15..18],
        &digits[18..30]
    )
}
