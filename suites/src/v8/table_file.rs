//! A Python file of a tree, and the shapes of its tables.

use std::io;
use std::path::{Path, PathBuf};

use flotilla_os::ReadRoot;

use crate::kind::{Lists, Variant};
use crate::kit::error::OpenError;
use crate::syntax::python::{Module, ModuleValue};

/// A shape that tables have, and how such a table is read.
pub(super) struct Shape<T> {
    /// The shape in words, which read well after "should be".
    pub(super) words: &'static str,
    /// Converts a value; `None` if it has another shape.
    pub(super) convert: fn(&ModuleValue) -> Option<T>,
}

/// A list of strings.
pub(super) const STRINGS: Shape<Vec<String>> = Shape {
    words: "a list of strings",
    convert: ModuleValue::strings,
};
/// Lists of strings by name.
pub(super) const LISTS: Shape<Lists> = Shape {
    words: "a dictionary from names to lists of strings",
    convert: lists,
};
/// The flags of variants.
pub(super) const VARIANTS: Shape<Vec<Variant>> = Shape {
    words: "a dictionary from variants to lists of flags",
    convert: variants,
};

/// A Python file of the tree; empty if the file does not exist.
pub(super) struct TableFile {
    path: PathBuf,
    pub(super) module: Module,
    pub(super) exists: bool,
}

impl TableFile {
    /// Reads the file `name` below `root`.
    ///
    /// # Errors
    /// As [`Tables::read`](super::tables::Tables::read).
    pub(super) fn open(root: &ReadRoot, name: &str) -> Result<Self, OpenError> {
        let path = root.join(name);
        let (module, exists) = match root.read(&path) {
            // Messages name the file relative to the root, as people in the tree do.
            Ok(bytes) => {
                let text = String::from_utf8(bytes)
                    .unwrap_or_else(|error| String::from_utf8_lossy(error.as_bytes()).into());
                (Module::read(Path::new(name), &text)?, true)
            }
            Err(e) if e.kind() == io::ErrorKind::NotFound => (Module::default(), false),
            Err(source) => return Err(OpenError::Read { path, source }),
        };
        Ok(Self {
            path,
            module,
            exists,
        })
    }

    /// Returns the value that the file assigns to a name, if it does.
    ///
    /// # Errors
    /// A value that is not a literal.
    pub(super) fn get(&self, name: &str) -> Result<Option<&ModuleValue>, OpenError> {
        self.module
            .get(name)
            .map_err(|problem| OpenError::Syntax(problem.clone()))
    }

    /// Returns the error for a value of `name` with an unexpected shape.
    pub(super) fn shape(&self, name: &'static str, expected: &'static str) -> OpenError {
        OpenError::Table {
            file: self.path.clone(),
            name,
            expected,
        }
    }

    /// Returns the table of this name, if the file has one.
    ///
    /// # Errors
    /// A value that is not a literal, or has another shape.
    fn table<T>(&self, name: &'static str, shape: &Shape<T>) -> Result<Option<T>, OpenError> {
        let Some(value) = self.get(name)? else {
            return Ok(None);
        };
        (shape.convert)(value)
            .map(Some)
            .ok_or_else(|| self.shape(name, shape.words))
    }

    pub(super) fn strings(&self, name: &'static str) -> Result<Option<Vec<String>>, OpenError> {
        self.table(name, &STRINGS)
    }

    pub(super) fn lists(&self, name: &'static str) -> Result<Option<Lists>, OpenError> {
        self.table(name, &LISTS)
    }

    pub(super) fn variants(&self, name: &'static str) -> Result<Option<Vec<Variant>>, OpenError> {
        self.table(name, &VARIANTS)
    }

    /// Reads VARIANT_FLAGS of trees before 2015: flags by name; in 2012, lists of flags without names.
    pub(super) fn classic_variants(&self) -> Result<Option<Vec<Variant>>, OpenError> {
        const NAME: &str = "VARIANT_FLAGS";
        const SHAPE: &str =
            "a dictionary from variants to lists of flags, or a list of lists of flags";
        let Some(value) = self.get(NAME)? else {
            return Ok(None);
        };
        let shape = || self.shape(NAME, SHAPE);
        let variants = match value {
            ModuleValue::Dict(pairs) => pairs
                .iter()
                .map(|(key, flags)| match (key, flags.strings()) {
                    (ModuleValue::Str(name), Some(flags)) => Ok(Variant {
                        name: name.clone(),
                        flags,
                    }),
                    _ => Err(shape()),
                })
                .collect::<Result<_, _>>()?,
            ModuleValue::List(lists) => lists
                .iter()
                .map(|flags| {
                    let flags = flags.strings().ok_or_else(shape)?;
                    let name = match flags.first().map(|flag| flag.trim_start_matches('-')) {
                        None => "default",
                        Some("stress-opt") => "stress",
                        Some(first) => first,
                    };
                    Ok(Variant {
                        name: name.into(),
                        flags,
                    })
                })
                .collect::<Result<_, OpenError>>()?,
            _ => return Err(shape()),
        };
        Ok(Some(variants))
    }
}

/// Converts a dictionary of lists. V8 9.3 has a list within a list of flags; its elements are inserted in its place.
fn lists(value: &ModuleValue) -> Option<Lists> {
    let ModuleValue::Dict(pairs) = value else {
        return None;
    };
    let entry = |(key, value): &(ModuleValue, ModuleValue)| match key {
        ModuleValue::Str(key) => Some((key.clone(), flat(value)?)),
        _ => None,
    };
    pairs.iter().map(entry).collect()
}

/// Converts ALL_VARIANT_FLAGS and similar tables. Until V8 14, each variant has a list of lists of flags, of which the
/// first counts.
fn variants(value: &ModuleValue) -> Option<Vec<Variant>> {
    let ModuleValue::Dict(pairs) = value else {
        return None;
    };
    let variant = |(key, value): &(ModuleValue, ModuleValue)| {
        let (ModuleValue::Str(name), ModuleValue::List(items)) = (key, value) else {
            return None;
        };
        let flags = value.strings().or_else(|| items.first()?.strings())?;
        Some(Variant {
            name: name.clone(),
            flags,
        })
    };
    pairs.iter().map(variant).collect()
}

/// Returns the strings of a list whose elements are strings and lists of strings.
fn flat(value: &ModuleValue) -> Option<Vec<String>> {
    let ModuleValue::List(items) = value else {
        return None;
    };
    let mut strings = Vec::with_capacity(items.len());
    for item in items {
        match item {
            ModuleValue::Str(text) => strings.push(text.clone()),
            list => strings.extend(list.strings()?),
        }
    }
    Some(strings)
}
