//! UTF-8 that comes in pieces.

/// Decodes pieces of a text as [`String::from_utf8_lossy`] decodes the whole.
#[derive(Default)]
pub(super) struct Decoder {
    /// The beginning of a character whose end has not come yet.
    begun: Vec<u8>,
}

impl Decoder {
    /// Returns the text of the next piece, up to its last complete character.
    pub(super) fn read(&mut self, piece: &[u8]) -> String {
        let mut bytes = std::mem::take(&mut self.begun);
        bytes.extend_from_slice(piece);
        self.begun = bytes.split_off(bytes.len() - unfinished(&bytes));
        String::from_utf8(bytes)
            .unwrap_or_else(|error| String::from_utf8_lossy(error.as_bytes()).into_owned())
    }

    /// Returns what is left at the end.
    pub(super) fn finish(&mut self) -> String {
        String::from_utf8_lossy(&std::mem::take(&mut self.begun)).into_owned()
    }
}

/// Number of bytes at the end that may be the beginning of a character.
fn unfinished(bytes: &[u8]) -> usize {
    const MAX_PENDING: usize = 3;
    let may_go_on = |at: &usize| {
        std::str::from_utf8(&bytes[*at..])
            .is_err_and(|error| error.valid_up_to() == 0 && error.error_len().is_none())
    };
    (bytes.len().saturating_sub(MAX_PENDING)..bytes.len())
        .find(may_go_on)
        .map_or(0, |at| bytes.len() - at)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn pieces_are_decoded_as_the_whole(
            text in "[aé€😀]{0,8}",
            noise in prop::collection::vec(any::<u8>(), 0..8),
            cuts in prop::collection::vec(0..40_usize, 0..6),
        ) {
            let whole = [text.as_bytes(), &noise, text.as_bytes()].concat();
            let mut cuts: Vec<usize> = cuts.into_iter().map(|cut| cut.min(whole.len())).collect();
            cuts.extend([0, whole.len()]);
            cuts.sort_unstable();
            let mut decoder = Decoder::default();
            let mut decoded: String = cuts.windows(2).map(|cut| decoder.read(&whole[cut[0]..cut[1]])).collect();
            decoded += &decoder.finish();
            prop_assert_eq!(decoded, String::from_utf8_lossy(&whole));
        }
    }
}
