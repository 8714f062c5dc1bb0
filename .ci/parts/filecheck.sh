# Checks that our FileCheck gives the same results as the one that V8 uses.
need_v8_trees
python=$logs/python/bin/python
[ -x "$python" ] || python3 -m venv "$logs/python" || skip "python3 with venv"
# V8 pins this version in its .vpython3.
"$python" -c 'import filecheck' 2>/dev/null || "$python" -m pip install --quiet filecheck==1.0.1 ||
  skip "pip's filecheck"
cargo build --release --locked -p flotilla-judge --example filecheck
"$python" tests/conformance/compare_filecheck.py "$v8_tree" --cases 4000 --judge "$target/release/examples/filecheck"
