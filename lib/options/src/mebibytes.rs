//! The type of options and keys that are amounts of memory.

use std::str::FromStr;

use bytesize::{ByteSize, MIB};
use serde::{Deserialize, Serialize};

/// The largest amount in MiB, which is 4 TiB. A larger number was probably meant as bytes.
const MAX: u64 = 4 << 20;

/// An amount of memory, written as a number of MiB (`500`) or with a unit (`3GiB`). It is rounded up
/// to whole MiB.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schemas", derive(schemars::JsonSchema), schemars(inline))]
#[serde(try_from = "Written")]
pub struct Mebibytes(u64);

#[derive(Deserialize)]
#[cfg_attr(feature = "schemas", derive(schemars::JsonSchema), schemars(inline))]
#[serde(untagged, expecting = "expected a size, such as 500MiB or 3GiB")]
enum Written {
    Number(u64),
    Text(String),
}

/// A value is not an amount of memory.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
#[error("expected a size, such as 500MiB or 3GiB")]
pub struct InvalidSize;

impl Mebibytes {
    /// Returns the amount in bytes.
    pub fn bytes(self) -> u64 {
        self.0 * MIB
    }
}

impl FromStr for Mebibytes {
    type Err = InvalidSize;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let count = if text.ends_with(char::is_alphabetic) {
            let ByteSize(bytes) = text.parse().map_err(|_| InvalidSize)?;
            bytes.div_ceil(MIB)
        } else {
            text.parse().map_err(|_| InvalidSize)?
        };
        if count > MAX {
            return Err(InvalidSize);
        }
        Ok(Self(count))
    }
}

impl TryFrom<Written> for Mebibytes {
    type Error = InvalidSize;

    fn try_from(written: Written) -> Result<Self, Self::Error> {
        match written {
            Written::Number(count) => count.to_string().parse(),
            Written::Text(text) => text.parse(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_size_is_in_mib_unless_it_has_a_unit() {
        for (text, count) in [
            ("0", 0),
            ("500", 500),
            ("1.5 GiB", 1536),
            ("1GB", 954),
            ("1kB", 1),
        ] {
            assert_eq!(text.parse(), Ok(Mebibytes(count)), "{text}");
        }
    }

    #[test]
    fn malformed_and_implausible_sizes_are_rejected() {
        for text in [
            "",
            "much",
            "-1",
            "-1GiB",
            "1.5",
            "50%",
            "3GiBs",
            "3000000000",
            "99EiB",
        ] {
            assert_eq!(text.parse::<Mebibytes>(), Err(InvalidSize), "{text}");
        }
    }
}
