"""Workers for BuildGrid, which has none of its own: bot.py HOST:PORT DIR COUNT. Runs in BuildGrid's environment.

They fetch blobs by ByteStream, keep them by digest, and link them into each action's directory. Like other workers of the
API, they lose the signal that ended a process.
"""

import hashlib
import os
import shutil
import subprocess
import sys
import tempfile
import threading
import time
import uuid
from pathlib import Path

import grpc
from buildgrid._protos.build.bazel.remote.execution.v2 import remote_execution_pb2 as api
from buildgrid._protos.google.bytestream import bytestream_pb2 as stream
from buildgrid._protos.google.bytestream import bytestream_pb2_grpc as stream_grpc
from buildgrid._protos.google.devtools.remoteworkers.v1test2 import bots_pb2 as bots
from buildgrid._protos.google.devtools.remoteworkers.v1test2 import bots_pb2_grpc as bots_grpc
from buildgrid._protos.google.devtools.remoteworkers.v1test2 import worker_pb2 as worker

INSTANCE = "main"
PIECE = 1 << 20
channel = grpc.insecure_channel(sys.argv[1], [("grpc.max_reconnect_backoff_ms", 500)])
byte_stream = stream_grpc.ByteStreamStub(channel)
home = Path(sys.argv[2])
# A program cannot be run while a child that is being started still has it open for writing.
starting = threading.Lock()


def fetch(digest, mode=0o444):
    path = home / "cache" / f"{digest.hash}-{mode:o}"
    if not path.exists():
        request = stream.ReadRequest(resource_name=f"{INSTANCE}/blobs/{digest.hash}/{digest.size_bytes}")
        data = b"".join(piece.data for piece in byte_stream.Read(request)) if digest.size_bytes else b""
        with starting:
            if not path.exists():
                partial = path.with_suffix(".new")
                partial.write_bytes(data)
                partial.chmod(mode)
                partial.rename(path)
    return path


def lay_out(digest, path):
    directory = api.Directory.FromString(fetch(digest).read_bytes())
    path.mkdir(exist_ok=True)
    for file in directory.files:
        os.link(fetch(file.digest, 0o555 if file.is_executable else 0o444), path / file.name)
    for link in directory.symlinks:
        os.symlink(link.target, path / link.name)
    for inner in directory.directories:
        lay_out(inner.digest, path / inner.name)


def upload(data):
    digest = api.Digest(hash=hashlib.sha256(data).hexdigest(), size_bytes=len(data))
    name = f"{INSTANCE}/uploads/{uuid.uuid4()}/blobs/{digest.hash}/{len(data)}"
    if data:
        byte_stream.Write(
            stream.WriteRequest(resource_name=name, write_offset=at, data=data[at : at + PIECE], finish_write=at + PIECE >= len(data))
            for at in range(0, len(data), PIECE)
        )
    return digest


def execute(action):
    command = api.Command.FromString(fetch(action.command_digest).read_bytes())
    root = Path(tempfile.mkdtemp(dir=home))
    try:
        lay_out(action.input_root_digest, root)
        env = {variable.name: variable.value for variable in command.environment_variables}
        with starting:
            process = subprocess.Popen(command.arguments, cwd=root, env=env, stdout=subprocess.PIPE, stderr=subprocess.PIPE)
        stdout, stderr = process.communicate()
        code = process.returncode if process.returncode >= 0 else 1
        result = api.ActionResult(exit_code=code, stdout_digest=upload(stdout), stderr_digest=upload(stderr))
        for name in command.output_paths:
            if (root / name).exists():
                result.output_files.add(path=name, digest=upload((root / name).read_bytes()))
        return result
    finally:
        shutil.rmtree(root)


def serve(number):
    service = bots_grpc.BotsStub(channel)
    session = bots.BotSession(bot_id=f"bot{number}", status=bots.OK, worker=worker.Worker(devices=[worker.Device(handle="d")]))
    session = service.CreateBotSession(bots.CreateBotSessionRequest(parent=INSTANCE, bot_session=session))
    while True:
        for lease in session.leases:
            if lease.state == bots.PENDING:
                action = api.Action()
                lease.payload.Unpack(action)
                lease.result.Pack(execute(action))
                lease.state = bots.COMPLETED
        session = service.UpdateBotSession(bots.UpdateBotSessionRequest(name=session.name, bot_session=session), timeout=30)


def keep_serving(number):
    while True:
        try:
            serve(number)
        except grpc.RpcError as error:
            print(f"bot{number}: {error.code()}", flush=True)
            time.sleep(0.2)


(home / "cache").mkdir(parents=True, exist_ok=True)
for number in range(int(sys.argv[3])):
    threading.Thread(target=keep_serving, args=[number]).start()
