//! Real engines still work when they are confined.

use std::process::Command;

use flotilla_messages::for_tests::skipped;

use crate::guest::Guest;
use support::Ran;

#[test]
fn node_works_with_the_default_settings() {
    const SCRIPT: &str = r#"
        const { once } = require('events'), net = require('net'), assert = require('assert');
        process.exitCode = 1;
        (async () => {
          for (const at of [{ host: 'localhost', port: 4000 }, { path: '/tmp/socket' }]) {
            await once(net.createServer(socket => socket.end('hello')).listen(at), 'listening');
            assert.equal(await once(net.connect(at), 'data'), 'hello');
          }
          const udp = require('dgram').createSocket('udp4').bind(4000, () => udp.send('hello', 4000));
          assert.equal((await once(udp, 'message'))[0], 'hello');
          const { Worker } = require('worker_threads');
          assert.equal(await once(new Worker('process.exit(7)', { eval: true }), 'exit'), 7);
          assert.equal(require('child_process').execFileSync(process.execPath, ['-p', '6 * 7']), 42);
          // Each reserves some GiB of address space.
          Array.from({ length: 20 }, () => new WebAssembly.Memory({ initial: 1 })).forEach(it => it.grow(1));
          process.exit(0);
        })();
    "#;
    let Ok(found) = Command::new("node")
        .args(["-p", "process.execPath"])
        .output()
    else {
        return skipped("node");
    };
    let node = Ran(found).stdout();
    if !["/usr/", "/opt/"]
        .iter()
        .any(|installed| node.starts_with(installed))
    {
        return skipped("node in /usr or /opt");
    }
    let Some(guest) = Guest::of("full", "") else {
        return;
    };
    guest.tree.file("script.cjs", SCRIPT);
    let ran = guest.run(&format!("{} script.cjs", node.trim_end()));
    assert_eq!(ran.code(), Some(0), "{}", ran.all());
}

/// Regression: hosts were tried only on the client, so a shell that runs nothing passed all tests on a peer.
#[test]
fn a_shell_that_does_not_load_its_host_gets_no_verdict_on_a_peer() {
    let Some(guest) = Guest::of("full", "") else {
        return;
    };
    let tree = support::test262::checkout();
    let args = [
        "--shell=/bin/true",
        "--host=d8",
        "test262/built-ins/Array/pass",
    ];
    let ran = Ran(guest.runner_in(&tree).args(args).output().unwrap());
    assert!(
        ran.code() == Some(5) && ran.all().contains("the host d8 does not load"),
        "{}",
        ran.all()
    );
}
