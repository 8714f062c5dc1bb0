//! Encodes paths as strings for settings layers. The `config` crate only stores strings, but a path
//! from the command line may not be UTF-8.
//!
//! Use `#[serde(with = "OnePath")]` on an `Option<PathBuf>` field, and `"PathList"` on a
//! `Vec<PathBuf>`.

use std::path::{Path, PathBuf};

use serde::de::{DeserializeOwned, Error as _};
use serde::{Deserialize, Deserializer, Serialize, Serializer};

/// The prefix of an encoded non-UTF-8 path, followed by its bytes in hexadecimal. This is
/// unambiguous because a real path cannot contain NUL.
const HEX_PREFIX: &str = "\0bytes ";

/// The types of options that hold paths.
pub trait Paths: Sized {
    /// The same container, holding strings.
    type Texts: Serialize + DeserializeOwned;
    /// Encodes each path as a string.
    fn texts(&self) -> Self::Texts;
    /// Decodes the paths. Returns `None` if any string is invalid.
    fn from_texts(texts: Self::Texts) -> Option<Self>;
}

impl Paths for Option<PathBuf> {
    type Texts = Option<String>;

    fn texts(&self) -> Self::Texts {
        self.as_deref().map(text)
    }

    fn from_texts(texts: Self::Texts) -> Option<Self> {
        match texts {
            Some(text) => path(text).map(Some),
            None => Some(None),
        }
    }
}

/// An option whose value is optional. It is only stored in a layer if it has a value; the bare flag
/// is read from the command line.
impl Paths for Option<Option<PathBuf>> {
    type Texts = Option<String>;

    fn texts(&self) -> Self::Texts {
        self.as_ref()?.texts()
    }

    fn from_texts(texts: Self::Texts) -> Option<Self> {
        Some(<Option<PathBuf>>::from_texts(texts)?.map(Some))
    }
}

/// A list of strings. In a settings file, one string needs no brackets.
#[derive(Serialize, Deserialize)]
#[serde(untagged, expecting = "expected a path or a list of paths")]
pub enum TextList {
    /// One string.
    One(String),
    /// Any number of strings.
    Many(Vec<String>),
}

impl Paths for Vec<PathBuf> {
    type Texts = TextList;

    fn texts(&self) -> Self::Texts {
        TextList::Many(self.iter().map(|path| text(path)).collect())
    }

    fn from_texts(texts: Self::Texts) -> Option<Self> {
        match texts {
            TextList::One(text) => Some(vec![path(text)?]),
            TextList::Many(texts) => texts.into_iter().map(path).collect(),
        }
    }
}

/// An adapter for serde's `with` attribute. Unlike a module, a type also provides the field's JSON
/// schema.
#[cfg_attr(
    feature = "schemas",
    derive(schemars::JsonSchema),
    schemars(inline, transparent)
)]
pub struct AsText<P>(pub P);

/// [`AsText`] for an option with one path.
pub type OnePath = AsText<Option<PathBuf>>;
/// [`AsText`] for an option that can be repeated.
pub type PathList = AsText<Vec<PathBuf>>;

impl<P: Paths> AsText<P> {
    /// Serializes paths as strings.
    ///
    /// # Errors
    /// Fails if the serializer does.
    pub fn serialize<S: Serializer>(paths: &P, to: S) -> Result<S::Ok, S::Error> {
        paths.texts().serialize(to)
    }

    /// Deserializes paths from strings.
    ///
    /// # Errors
    /// Fails if the deserializer does, or if a hex-encoded path is invalid.
    pub fn deserialize<'de, D: Deserializer<'de>>(from: D) -> Result<P, D::Error> {
        P::from_texts(P::Texts::deserialize(from)?).ok_or_else(|| D::Error::custom("invalid path"))
    }
}

/// Encodes a path as a string.
pub fn text(path: &Path) -> String {
    if let Some(text) = path.to_str() {
        return text.to_owned();
    }
    let mut text = HEX_PREFIX.to_owned();
    for byte in path.as_os_str().as_encoded_bytes() {
        text.push_str(&format!("{byte:02x}"));
    }
    text
}

/// The reverse of [`text`]; `None` if the hexadecimal digits are not valid.
pub fn path(text: String) -> Option<PathBuf> {
    let Some(digits) = text.strip_prefix(HEX_PREFIX) else {
        return Some(text.into());
    };
    let pairs = digits
        .as_bytes()
        .chunks(2)
        .map(|pair| std::str::from_utf8(pair).ok());
    let bytes = pairs
        .map(|pair| u8::from_str_radix(pair?, 16).ok())
        .collect::<Option<Vec<u8>>>()?;
    Some(flotilla_os::os_string(bytes).into())
}

#[cfg(test)]
mod tests {
    use super::*;

    proptest::proptest! {
        #[test]
        fn any_path_comes_back(bytes: Vec<u8>) {
            let all = vec![PathBuf::from(flotilla_os::os_string(bytes))];
            proptest::prop_assert_eq!(Vec::from_texts(all.texts()), Some(all));
        }

        #[test]
        fn any_text_is_a_path_or_refused(text in "(\\x00bytes )?\\PC*") {
            let _ = path(text);
        }
    }
}
