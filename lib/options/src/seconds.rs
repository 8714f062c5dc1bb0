//! The type of options and keys that are durations.

use std::str::FromStr;
use std::time::Duration;

use serde::{Deserialize, Serialize, Serializer};

/// The longest duration, about 30 years. Adding it to the current time cannot overflow.
const MAX: Duration = Duration::from_secs(1_000_000_000);

/// A duration, written as a number of seconds (`0.5`) or with a unit (`5s`, `2m`).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize)]
#[cfg_attr(feature = "schemas", derive(schemars::JsonSchema), schemars(inline))]
#[serde(try_from = "Written")]
pub struct Seconds(pub Duration);

#[derive(Deserialize)]
#[cfg_attr(feature = "schemas", derive(schemars::JsonSchema), schemars(inline))]
#[serde(untagged, expecting = "expected a duration, such as 0.5, 5s or 2m")]
enum Written {
    Number(f64),
    Text(String),
}

/// A value is not a duration.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
#[error("expected a duration, such as 0.5, 5s or 2m")]
pub struct InvalidDuration;

impl Seconds {
    /// Creates a duration of whole seconds.
    pub const fn new(seconds: u64) -> Self {
        Self(Duration::from_secs(seconds))
    }

    /// Parses a timeout.
    ///
    /// # Errors
    /// The text is not a duration, or is zero.
    pub fn parse_nonzero(text: &str) -> Result<Self, InvalidDuration> {
        match text.parse()? {
            Self(Duration::ZERO) => Err(InvalidDuration),
            duration => Ok(duration),
        }
    }
}

impl FromStr for Seconds {
    type Err = InvalidDuration;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let duration = match text.parse() {
            Ok(seconds) => Duration::try_from_secs_f64(seconds).ok(),
            Err(_) => humantime::parse_duration(text).ok(),
        };
        duration
            .filter(|duration| *duration <= MAX)
            .map(Self)
            .ok_or(InvalidDuration)
    }
}

impl TryFrom<Written> for Seconds {
    type Error = InvalidDuration;

    fn try_from(written: Written) -> Result<Self, Self::Error> {
        match written {
            Written::Number(seconds) => seconds.to_string().parse(),
            Written::Text(text) => text.parse(),
        }
    }
}

/// Writes a number of seconds, so that suggested commands have `5` rather than `5.0`.
impl Serialize for Seconds {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        match self.0.subsec_nanos() {
            0 => serializer.serialize_u64(self.0.as_secs()),
            _ => serializer.serialize_f64(self.0.as_secs_f64()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_are_seconds_and_units_are_accepted() {
        for (text, seconds) in [
            ("0.5", "0.5"),
            ("5s", "5"),
            ("2m", "120"),
            ("1.5s", "1.5"),
            ("250ms", "0.25"),
        ] {
            let duration: Seconds = text.parse().unwrap();
            assert_eq!(serde_json::to_string(&duration).unwrap(), seconds);
            assert_eq!(serde_json::from_str::<Seconds>(seconds).unwrap(), duration);
        }
        for text in ["", "-1", "nan", "1e30", "soon", "500years"] {
            assert_eq!(text.parse::<Seconds>(), Err(InvalidDuration), "{text}");
        }
    }
}
