# Lets a page start a worker and a run that listens, on a free port of loopback in the place of port 7000 of anna.
# shellcheck shell=bash
port=$(python3 -c 'import socket; free = socket.socket(); free.bind(("127.0.0.1", 0)); print(free.getsockname()[1])')

on_free_port() {
  local command=${1/anna:7000/127.0.0.1:$port}
  eval "${command/0.0.0.0:7000/127.0.0.1:$port}"
}

in_background() {
  on_free_port "$1" >/dev/null 2>&1 &
  background=$!
  at_exit "kill $background 2>/dev/null"
}
