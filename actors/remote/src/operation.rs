//! One execution of an action, followed across broken connections.

use std::cell::RefCell;
use std::time::Duration;

use bazel_remote_apis::build::bazel::remote::execution::v2::action_cache_client::ActionCacheClient;
use bazel_remote_apis::build::bazel::remote::execution::v2::execution_client::ExecutionClient;
use bazel_remote_apis::build::bazel::remote::execution::v2::{
    ActionResult, Digest, ExecuteOperationMetadata, ExecuteRequest, ExecuteResponse,
    GetActionResultRequest, WaitExecutionRequest, execution_stage,
};
use bazel_remote_apis::google::longrunning::operations_client::OperationsClient;
use bazel_remote_apis::google::longrunning::{CancelOperationRequest, Operation, operation};
use prost::Message;
use tokio::time::{Instant, timeout};

use crate::error::{Backoff, REQUEST_TIMEOUT, RemoteError, check, patiently};
use crate::server::{MAX_ANSWER, Server};

/// How often an action is executed again because the server has forgotten its operation.
const MAX_FORGOTTEN: u32 = 3;
/// A stream that lasted this long was working: proxies end idle ones.
const WORKING: Duration = Duration::from_secs(10);
/// The maximum time for a cancellation.
const CANCEL_TIMEOUT: Duration = Duration::from_secs(1);

/// What the owner of an execution learns while it goes on.
pub struct Watch<'a> {
    /// The name of the operation until it is done, for [`Server::cancel`].
    pub name: &'a RefCell<Option<String>>,
    /// Called whenever the server says that a worker has the action.
    pub executing: &'a dyn Fn(),
}

impl Server {
    /// Executes an action. The status within the response is not checked.
    pub async fn execute(
        &self,
        request: &ExecuteRequest,
        watch: &Watch<'_>,
    ) -> Result<ExecuteResponse, RemoteError> {
        let mut backoff = Backoff::default();
        let mut forgotten = 0;
        loop {
            let begun = Instant::now();
            let error = match self.follow(request, watch, &mut backoff).await {
                Ok(result) => {
                    watch.name.take();
                    return response(result);
                }
                Err(error) => error,
            };
            if begun.elapsed() > WORKING {
                backoff = Backoff::default();
            }
            match error {
                RemoteError::Missing(_)
                    if forgotten < MAX_FORGOTTEN && watch.name.take().is_some() =>
                {
                    forgotten += 1;
                }
                error => backoff.after(error).await?,
            }
        }
    }

    /// Starts the operation, or returns to it. Returns its result.
    async fn follow(
        &self,
        request: &ExecuteRequest,
        watch: &Watch<'_>,
        backoff: &mut Backoff,
    ) -> Result<Option<operation::Result>, RemoteError> {
        let mut client =
            ExecutionClient::new(self.channel.clone()).max_decoding_message_size(MAX_ANSWER);
        let name = watch.name.borrow().clone();
        let stream = match name {
            Some(name) => {
                client
                    .wait_execution(self.request(WaitExecutionRequest { name }))
                    .await
            }
            None => client.execute(self.request(request.clone())).await,
        };
        let mut stream = stream?.into_inner();
        while let Some(Operation {
            name,
            metadata,
            done,
            result,
        }) = stream.message().await?
        {
            if done {
                return Ok(result);
            }
            // Proxies end streams at any time. A server that answers is there, and --peer-timeout limits the wait for it.
            *backoff = Backoff::default();
            watch.name.replace(Some(name));
            let metadata =
                metadata.and_then(|any| ExecuteOperationMetadata::decode(&*any.value).ok());
            if metadata.is_some_and(|it| it.stage() == execution_stage::Value::Executing) {
                (watch.executing)();
            }
        }
        Err(RemoteError::Unavailable(
            "it keeps ending the stream of an operation before its result".into(),
        ))
    }

    /// Asks the server to stop an operation. It need not do so.
    pub async fn cancel(&self, name: String) {
        let mut client = OperationsClient::new(self.channel.clone());
        let answer = timeout(
            CANCEL_TIMEOUT,
            client.cancel_operation(self.request(CancelOperationRequest { name })),
        );
        if let Ok(Err(status)) = answer.await {
            log::debug!("cannot cancel an action: {}", RemoteError::from(status));
        }
    }

    /// Looks an action up in the action cache.
    pub async fn cached(&self, action: &Digest) -> Result<Option<ActionResult>, RemoteError> {
        let ask = || async {
            let request = GetActionResultRequest {
                instance_name: self.instance.clone(),
                action_digest: Some(action.clone()),
                digest_function: self.function.0.into(),
                ..GetActionResultRequest::default()
            };
            let mut client =
                ActionCacheClient::new(self.channel.clone()).max_decoding_message_size(MAX_ANSWER);
            Ok(client
                .get_action_result(self.request(request))
                .await?
                .into_inner())
        };
        match patiently(REQUEST_TIMEOUT, ask).await {
            Err(RemoteError::Missing(_)) => Ok(None),
            result => result.map(Some),
        }
    }
}

fn response(result: Option<operation::Result>) -> Result<ExecuteResponse, RemoteError> {
    let invalid = || RemoteError::Failed("it has ended an operation without a valid result".into());
    match result.ok_or_else(invalid)? {
        operation::Result::Response(any) => {
            ExecuteResponse::decode(&*any.value).map_err(|_| invalid())
        }
        operation::Result::Error(status) => Err(check(Some(status)).err().unwrap_or_else(invalid)),
    }
}
