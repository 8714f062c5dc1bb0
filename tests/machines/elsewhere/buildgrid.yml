server:
  - !channel
    address: "10.77.0.11:50051"
    insecure-mode: true
description: For the tests of runner --remote; see site.sh.
connections:
  - !sql-connection &sql
    connection-string: sqlite:///STATE/bg.sqlite
    automigrate: yes
storages:
  - !disk-storage &st
    path: STATE/cas
caches:
  - !lru-action-cache &ac
    storage: *st
    max-cached-refs: 4096
    allow-updates: true
schedulers:
  - !sql-scheduler &sch
    sql: *sql
    action-cache: *ac
    storage: *st
    max-execution-timeout: 7200
instances:
  - name: main
    description: One instance with SQLite.
    services:
      - !action-cache
        cache: *ac
      - !execution
        scheduler: *sch
      - !bots
        scheduler: *sch
      - !cas
        storage: *st
      - !bytestream
        storage: *st
thread-pool-size: 100
