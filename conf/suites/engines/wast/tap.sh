# Runs one .wast file on wabt, and prints each of its commands as a line of TAP. Remaining arguments are passed to wabt.
file=$1
shift
wast2json "$@" "$file" -o test.json || { status=$?; echo "Bail out! wast2json cannot read the file"; exit $status; }
spectest-interp "$@" test.json >log
status=$?
cat log >&2

# A subtest is named after the text of its source line, which is more stable than the line number.
awk -v prefix="$file:" '
  FILENAME == ARGV[1] { sub(/^[ \t]+/, ""); gsub(/[\\#]/, "\\\\&"); source[FNR] = substr($0, 1, 200); next }
  FILENAME == ARGV[2] {
    # Like spectest-interp, do not count a call into a module that failed to load as a separate failure.
    if (index($0, prefix) == 1 && $0 !~ / passed:|: unknown invoke /) failure[substr($0, length(prefix) + 1) + 0] = substr($0, length(prefix) + 1)
    if (/^[0-9]+\/[0-9]+ tests passed/) { split($1, counts, "/"); has_ended = 1 }
    next
  }
  match($0, /"line": [0-9]+/) && !/"type": "register"/ {
    line = substr($0, RSTART + 8) + 0
    has_failed = line in failure
    print (has_failed ? "not ok" : "ok"), ++total, "-", source[line]
    if (has_failed) { failed++; print "  ---\n  message: line " failure[line] "\n  ..." }
  }
  END {
    if (!has_ended || counts[2] - counts[1] > failed) print "Bail out! spectest-interp has failures that are on no line"
    print "1.." total + 0
  }' "$file" log test.json
exit $((status > 128 ? status : 0))
