"""The least that a client of the Remote Execution API can do, for elsewhere.py: bare_client.py HOST:PORT TREE.

Runs the engine on each mjsunit test of a tree whose engine the server already has, 8 at a time, with that tree as the input. It has
no wrapper and fetches no output. Prints the seconds from the first request to the last answer. Runs in BuildGrid's environment.
"""

import hashlib
import os
import sys
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import grpc
from buildgrid._protos.build.bazel.remote.execution.v2 import remote_execution_pb2 as api
from buildgrid._protos.build.bazel.remote.execution.v2 import remote_execution_pb2_grpc as services

channel, tree = grpc.insecure_channel(sys.argv[1]), Path(sys.argv[2])
storage, execution = services.ContentAddressableStorageStub(channel), services.ExecutionStub(channel)


def digest(data):
    return api.Digest(hash=hashlib.sha256(data).hexdigest(), size_bytes=len(data))


def upload(*blobs):
    requests = [api.BatchUpdateBlobsRequest.Request(digest=digest(data), data=data) for data in blobs]
    storage.BatchUpdateBlobs(api.BatchUpdateBlobsRequest(instance_name="main", requests=requests))


def directory(path):
    node = api.Directory()
    for entry in sorted(path.glob("[!.]*")):
        if entry.is_dir():
            node.directories.add(name=entry.name, digest=directory(entry))
        else:
            if entry.stat().st_size < 1 << 20:
                upload(entry.read_bytes())
            node.files.add(name=entry.name, digest=digest(entry.read_bytes()), is_executable=os.access(entry, os.X_OK))
    upload(node.SerializeToString())
    return digest(node.SerializeToString())


def execute(test):
    command = api.Command(arguments=["out/d8", str(test.relative_to(tree))]).SerializeToString()
    action = api.Action(command_digest=digest(command), input_root_digest=root, do_not_cache=True).SerializeToString()
    upload(command, action)
    *_, last = execution.Execute(api.ExecuteRequest(instance_name="main", action_digest=digest(action), skip_cache_lookup=True))
    response = api.ExecuteResponse()
    last.response.Unpack(response)
    assert last.done and response.HasField("result") and not response.status.code and not response.result.exit_code, last


root, began = directory(tree), time.monotonic()
with ThreadPoolExecutor(8) as pool:
    list(pool.map(execute, tree.glob("test/mjsunit/sleep-*.js")))
print(time.monotonic() - began)
