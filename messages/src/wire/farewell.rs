//! Why one end closes a link, or refuses to work.

use serde::{Deserialize, Serialize};

use crate::untrusted::untrusted_text;

/// The reason in [`Bye`](super::Packet::Bye) and in [`Refused`](crate::port::work::WorkMessage::Refused). Programs decide by
/// the variant; the texts are only for display, and may change between versions.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
#[serde(from = "WireForm", into = "WireForm")]
pub enum Farewell {
    /// The client has no more use for the peer.
    #[error("the run is over")]
    RunOver,
    /// A peer that drains has sent its last result.
    #[error("it has drained")]
    Drained,
    /// The daemon ends.
    #[error("peerd is shutting down")]
    ShuttingDown,
    /// The link gives way to another one, because the number of links is limited.
    #[error("making room for another neighbour")]
    NoRoom,
    /// The machine is busy with another attempt at pairing.
    #[error("another machine is being paired there")]
    BusyPairing,
    /// The key of the other end has lost its trust. The text says why, or is empty.
    #[error("key no longer trusted{}", after_colon(.0))]
    Distrusted(String),
    /// The peer cannot keep the inputs, for example because its disk is full.
    #[error("cannot run your tests: {0}")]
    StoreUnusable(String),
    /// The peer cannot run these tests, for example because the engine does not start there.
    #[error("{0}")]
    Unfit(String),
    /// Any reason that makes no difference to programs.
    #[error("{0}")]
    Other(String),
}

impl Farewell {
    /// Makes the text safe to show, and cuts it to `limit` bytes. Call it on what another machine has sent.
    #[must_use]
    pub fn sanitized(mut self, limit: usize) -> Self {
        if let Self::Distrusted(text)
        | Self::StoreUnusable(text)
        | Self::Unfit(text)
        | Self::Other(text) = &mut self
        {
            *text = untrusted_text(&*text, limit);
        }
        self
    }

    /// Describes the reason to a user at the other end, who knows the sender as "it". `preface` comes before a text of the
    /// sender's own.
    pub fn about_sender(&self, preface: &str) -> String {
        match self {
            Self::Distrusted(why) => {
                format!("it no longer trusts this machine{}", after_colon(why))
            }
            Self::ShuttingDown => "it is shutting down".to_owned(),
            Self::Drained => self.to_string(),
            _ => format!("{preface}: {self}"),
        }
    }
}

fn after_colon(text: &str) -> String {
    if text.is_empty() {
        String::new()
    } else {
        format!(": {text}")
    }
}

impl From<String> for Farewell {
    fn from(text: String) -> Self {
        Self::Other(text)
    }
}

impl From<&str> for Farewell {
    fn from(text: &str) -> Self {
        Self::Other(text.to_owned())
    }
}

/// A code, with a text that a receiver can show if it does not know the code.
#[derive(Serialize, Deserialize)]
struct WireForm {
    code: u16,
    text: String,
}

impl From<Farewell> for WireForm {
    fn from(farewell: Farewell) -> Self {
        let sentence = farewell.to_string();
        let (code, text) = match farewell {
            Farewell::Other(text) => (0, text),
            Farewell::RunOver => (1, sentence),
            Farewell::Drained => (2, sentence),
            Farewell::ShuttingDown => (3, sentence),
            Farewell::NoRoom => (4, sentence),
            Farewell::BusyPairing => (5, sentence),
            Farewell::Distrusted(text) => (6, text),
            Farewell::StoreUnusable(text) => (7, text),
            Farewell::Unfit(text) => (8, text),
        };
        Self { code, text }
    }
}

impl From<WireForm> for Farewell {
    fn from(WireForm { code, text }: WireForm) -> Self {
        match code {
            0 => Self::Other(text),
            1 => Self::RunOver,
            2 => Self::Drained,
            3 => Self::ShuttingDown,
            4 => Self::NoRoom,
            5 => Self::BusyPairing,
            6 => Self::Distrusted(text),
            7 => Self::StoreUnusable(text),
            8 => Self::Unfit(text),
            _ => Self::Other(format!("reason {code} of a newer version: {text}")),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::super::{from_cbor, to_cbor};
    use super::*;

    fn received(code: u16, text: &str) -> Farewell {
        let text = text.to_owned();
        from_cbor(&to_cbor(&WireForm { code, text }).unwrap()).unwrap()
    }

    #[test]
    fn every_code_means_the_same_to_both_ends() {
        for code in 0..=8 {
            assert_eq!(WireForm::from(received(code, "text")).code, code);
        }
    }

    #[test]
    fn the_wording_decides_nothing() {
        assert_eq!(received(1, "we are done"), Farewell::RunOver);
        assert_ne!(received(0, "the run is over"), Farewell::RunOver);
    }

    #[test]
    fn an_unknown_code_is_shown_with_its_text() {
        assert_eq!(
            received(99, "it is \x1b[too hot")
                .sanitized(100)
                .about_sender("it says"),
            format!(
                "it says: reason 99 of a newer version: {}",
                untrusted_text("it is \x1b[too hot", 100)
            )
        );
    }
}
