//! A program that uses memory.

use super::Fixture;

const SOURCE: &str = "
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>
int main(int count, char **words) {
  size_t size = atol(words[1]) << 20;
  mmap(0, 1ul << 30, PROT_NONE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
  memset(malloc(size), 1, size);
  if (count > 2) fork();
  pause();
}
";

/// Builds `./hold MIB [fork]`, which reserves 1 GiB, uses `MIB`, and waits to be killed. With
/// `fork`, two processes share that memory.
pub fn add_hold(tree: &Fixture) {
    tree.file("hold.c", SOURCE);
    let mut cc = std::process::Command::new("cc");
    cc.args(["hold.c", "-o", "hold"]).current_dir(tree.root());
    assert!(cc.status().unwrap().success());
}
