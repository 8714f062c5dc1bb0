//! Rewrites this machine's paths to the client's in the output of a client's tests.

use std::borrow::Cow;
use std::path::Path;

use flotilla_messages::packet::ExternalDir;
use flotilla_messages::{CapturedStream, GoogleTestResult, ProcessOutput};
use serde::{Deserialize, Serialize};

/// Maps directories on this machine to the client's paths. The mapping is applied to test output
/// before it is judged.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClientPathMap {
    /// Pairs of a string to find in test output and its replacement. Empty search strings are
    /// skipped. If two match at the same position, the first in the list wins.
    pub rewrite: Vec<(Vec<u8>, Vec<u8>)>,
}

impl ClientPathMap {
    /// Creates the mapping for a tree at `root` and the temporary directory `tmp`. Directories that
    /// are inside the tree here but outside it on the client are listed first, because `root` is a
    /// prefix of their paths.
    pub fn new(root: &Path, tmp: &Path, client_root: &str, elsewhere: &[ExternalDir]) -> Self {
        let pair =
            |path: &Path, name: &str| (path.as_os_str().as_encoded_bytes().to_vec(), name.into());
        let elsewhere = elsewhere
            .iter()
            .map(|elsewhere| pair(&root.join(&elsewhere.place), &elsewhere.path));
        Self {
            rewrite: elsewhere
                .chain([pair(root, client_root), pair(tmp, "$TMPDIR")])
                .collect(),
        }
    }

    /// Replaces local paths in a message about a test with the client's.
    pub fn rewrite_text(&self, text: String) -> String {
        match self.replaced(text.as_bytes()) {
            Cow::Borrowed(_) => text,
            Cow::Owned(rewritten) => String::from_utf8_lossy_owned(rewritten),
        }
    }

    /// Replaces local paths in the output with the client's.
    pub fn rewrite(&self, output: &mut ProcessOutput) {
        for stream in [&mut output.stdout, &mut output.stderr] {
            self.rewrite_stream(stream);
        }
        if let Some(GoogleTestResult::Failed(failures)) = &mut output.google_test {
            *failures = self.rewrite_text(std::mem::take(failures));
        }
    }

    fn rewrite_stream(&self, stream: &mut CapturedStream) {
        rewrite_parts(stream, |part| self.replaced(part));
    }

    fn replaced<'a>(&self, bytes: &'a [u8]) -> Cow<'a, [u8]> {
        // Scan the input only once per search string. A `--remote` server controls both the paths
        // and the output, so it could exploit a quadratic search.
        let mut searches: Vec<_> = self
            .rewrite
            .iter()
            .filter(|(from, _)| (1..=bytes.len()).contains(&from.len()))
            .map(|(from, to)| {
                (
                    memchr::memmem::find_iter(bytes, from).peekable(),
                    from.len(),
                    to,
                )
            })
            .collect();
        let mut written: Option<Vec<u8>> = None;
        let mut at = 0;
        loop {
            let found = searches
                .iter_mut()
                .filter_map(|(offsets, length, to)| {
                    while offsets.next_if(|offset| *offset < at).is_some() {}
                    Some((*offsets.peek()?, *length, *to))
                })
                .min_by_key(|(offset, ..)| *offset);
            let Some((offset, length, to)) = found else {
                break;
            };
            let written = written.get_or_insert_with(Vec::new);
            written.extend_from_slice(&bytes[at..offset]);
            written.extend_from_slice(to);
            at = offset + length;
        }
        match written {
            None => Cow::Borrowed(bytes),
            Some(mut written) => {
                written.extend_from_slice(&bytes[at..]);
                Cow::Owned(written)
            }
        }
    }
}

/// Applies `rewrite` to the parts of a stream before and after its cut. It must only return a
/// borrowed part if that is unchanged.
pub(super) fn rewrite_parts(stream: &mut CapturedStream, rewrite: impl Fn(&[u8]) -> Cow<'_, [u8]>) {
    let (head, tail) = stream.parts();
    let head = rewrite(head);
    let tail = rewrite(tail);
    if let (Cow::Borrowed(_), Cow::Borrowed(_)) = (&head, &tail) {
        return;
    }
    let bytes = [&*head, &*tail].concat();
    let tail = tail.len();
    *stream = CapturedStream {
        total: stream.cut_bytes().saturating_add(bytes.len() as u64),
        bytes,
        tail,
    };
}

#[cfg(test)]
mod tests {

    use super::*;

    fn client() -> ClientPathMap {
        let pair = |from: &str, to: &str| (from.as_bytes().to_vec(), to.as_bytes().to_vec());
        ClientPathMap {
            rewrite: vec![
                pair("/w/root", "/home/ada/v8"),
                pair("/w/tmp", "$TMPDIR"),
                pair("", "never"),
            ],
        }
    }

    fn rewritten(text: &str) -> String {
        let mut stream = CapturedStream::whole(text);
        client().rewrite_stream(&mut stream);
        assert_eq!(stream.cut_bytes(), 0);
        String::from_utf8(stream.bytes).unwrap()
    }

    #[test]
    fn paths_of_this_machine_are_replaced_by_the_clients_everywhere() {
        assert_eq!(
            rewritten("/w/root/a.js:1 /w/tmp/x\n/w/root"),
            "/home/ada/v8/a.js:1 $TMPDIR/x\n/home/ada/v8"
        );
        assert_eq!(rewritten("/w/roo /w"), "/w/roo /w");
        assert_eq!(rewritten(""), "");
    }

    #[test]
    fn the_path_that_begins_first_is_replaced_and_then_the_first_in_the_list() {
        let client = ClientPathMap::new(Path::new("/t/root"), Path::new("/t"), "/v8", &[]);
        assert_eq!(
            client.rewrite_text("/t/root/t /t/roo /t/root".into()),
            "/v8$TMPDIR $TMPDIR/roo /v8"
        );
    }

    /// After each match, the other paths were searched for in all the rest. This would have taken
    /// hours.
    #[test]
    fn an_output_that_has_nothing_but_paths_is_read_once() {
        let root = "/a".repeat(1000) + "/tree";
        let client = ClientPathMap::new(Path::new(&root), Path::new("/a"), "/v8", &[]);
        assert!(client.rewrite_text("/a".repeat(500_000)) == "$TMPDIR".repeat(500_000));
    }

    /// A missing expected file was reported with its path on the peer, so reports differed from
    /// those of a local run.
    #[test]
    fn reasons_name_the_clients_paths() {
        let reason = "cannot read the expected output /w/root/a.out: gone".to_owned();
        assert_eq!(
            client().rewrite_text(reason),
            "cannot read the expected output /home/ada/v8/a.out: gone"
        );
        assert_eq!(client().rewrite_text("gone".to_owned()), "gone");
    }

    #[test]
    fn what_the_cap_has_cut_stays_cut() {
        let mut stream = CapturedStream {
            bytes: b"/w/tmp/w/root".to_vec(),
            total: 100,
            tail: 7,
        };
        client().rewrite_stream(&mut stream);
        assert_eq!(
            (stream.parts(), stream.cut_bytes()),
            ((&b"$TMPDIR"[..], &b"/home/ada/v8"[..]), 87)
        );
    }
}
