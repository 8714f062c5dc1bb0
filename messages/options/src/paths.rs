//! Paths in a layer, as text: the crate `config` holds text, and a path of the command line may not be UTF-8.
//!
//! For fields of options: `#[serde(with = "OnePath")]` on an `Option<PathBuf>`, and `"PathList"` on a `Vec<PathBuf>`.

use std::path::{Path, PathBuf};

use serde::de::{DeserializeOwned, Error as _};
use serde::{Deserialize, Deserializer, Serialize, Serializer};

/// The prefix of the text of a path that is not UTF-8; its bytes follow as hexadecimal digits. No real path begins like
/// this: a path cannot contain NUL.
const HEX_PREFIX: &str = "\0bytes ";

/// The types of options that hold paths.
pub trait Paths: Sized {
    /// The same container, with text.
    type Texts: Serialize + DeserializeOwned;
    /// Each path as text.
    fn texts(&self) -> Self::Texts;
    /// Turns texts back into paths; `None` if one is not valid.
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

/// An option whose value is optional. A layer has it only with a value; without one, it is read from the command line.
impl Paths for Option<Option<PathBuf>> {
    type Texts = Option<String>;

    fn texts(&self) -> Self::Texts {
        self.as_ref()?.texts()
    }

    fn from_texts(texts: Self::Texts) -> Option<Self> {
        Some(<Option<PathBuf>>::from_texts(texts)?.map(Some))
    }
}

impl Paths for Vec<PathBuf> {
    type Texts = Vec<String>;

    fn texts(&self) -> Self::Texts {
        self.iter().map(|path| text(path)).collect()
    }

    fn from_texts(texts: Self::Texts) -> Option<Self> {
        texts.into_iter().map(path).collect()
    }
}

/// For serde's `with`. Unlike a module, a type also gives the field its JSON schema.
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
    /// Writes paths as text.
    ///
    /// # Errors
    /// The errors of the serializer.
    pub fn serialize<S: Serializer>(paths: &P, to: S) -> Result<S::Ok, S::Error> {
        paths.texts().serialize(to)
    }

    /// Reads paths from text.
    ///
    /// # Errors
    /// The errors of the deserializer, and a text with the hexadecimal prefix whose digits are not valid.
    pub fn deserialize<'de, D: Deserializer<'de>>(from: D) -> Result<P, D::Error> {
        P::from_texts(P::Texts::deserialize(from)?).ok_or_else(|| D::Error::custom("invalid path"))
    }
}

/// Returns the text that stands for a path in a layer.
pub fn text(path: &Path) -> String {
    match path.to_str() {
        Some(text) => text.to_owned(),
        None => {
            let digits = path
                .as_os_str()
                .as_encoded_bytes()
                .iter()
                .map(|byte| format!("{byte:02x}"));
            HEX_PREFIX
                .chars()
                .chain(digits.collect::<String>().chars())
                .collect()
        }
    }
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
