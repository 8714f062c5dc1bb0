//! Reads one ELF file. Engines with symbols are large, so only the parts that are needed are read.

use std::collections::BTreeSet;
use std::io::{self, BufReader, Read, Seek};
use std::path::{Path, PathBuf};

use flotilla_messages::packet::Version;
use object::Endianness;
use object::elf::{
    DT_NEEDED, DT_RPATH, DT_RUNPATH, ELFMAG, FileHeader32, FileHeader64,
    GNU_PROPERTY_X86_ISA_1_NEEDED, VER_FLG_BASE, VER_FLG_WEAK,
};
use object::read::elf::{FileHeader, ProgramHeader};
use object::read::{ReadCache, ReadRef};

/// The processor and word size that a file is for. The loader skips libraries of another kind.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Kind {
    class: u8,
    machine: u16,
}

impl Kind {
    /// Returns the architecture as Rust names it, if it is a known one.
    pub(super) fn arch(self) -> Option<&'static str> {
        let is_wide = self.class == 2;
        Some(match self.machine {
            3 => "x86",
            8 if is_wide => "mips64",
            8 => "mips",
            21 => "powerpc64",
            22 if is_wide => "s390x",
            40 => "arm",
            62 => "x86_64",
            183 => "aarch64",
            243 if is_wide => "riscv64",
            258 if is_wide => "loongarch64",
            _ => return None,
        })
    }
}

/// The dynamic linking information of a program or library.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Object {
    pub kind: Kind,
    /// The names of the libraries that it loads (`DT_NEEDED`).
    pub needed: Vec<String>,
    /// Directories to search for these libraries before all others (`DT_RPATH`); they also apply to what those
    /// libraries load. Empty if there is a `runpath`.
    pub rpath: Vec<String>,
    /// Directories to search for these libraries after those of LD_LIBRARY_PATH (`DT_RUNPATH`).
    pub runpath: Vec<String>,
    /// The symbol versions that these libraries must define, except weak ones.
    pub versions: Vec<Version>,
    /// The symbol versions that it defines.
    pub defined: BTreeSet<String>,
    /// The x86-64 level that it declares to need, from 1 to 4; 0 if it declares none.
    pub level: u8,
}

/// Why a file cannot be read as the program it claims to be. The message reads well after "cannot ".
#[derive(Debug, thiserror::Error)]
pub enum ElfError {
    /// The system cannot open or read the file.
    #[error("read {}: {source}", path.display())]
    Io {
        /// The file.
        path: PathBuf,
        /// The system's error.
        source: io::Error,
    },
    /// The file is damaged.
    #[error("read {}: {source}", path.display())]
    Format {
        /// The file.
        path: PathBuf,
        /// What is wrong with the file.
        source: object::Error,
    },
}

/// Reads a file; `None` if it is not an ELF file.
///
/// # Errors
/// [`ElfError`] if the file cannot be read or is damaged.
pub(super) fn read(path: &Path) -> Result<Option<Object>, ElfError> {
    let io = |source| ElfError::Io {
        path: path.to_owned(),
        source,
    };
    let mut file = BufReader::new(flotilla_os::open(path).map_err(io)?);
    let mut start = [0; 5];
    match file.read_exact(&mut start) {
        Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => return Ok(None),
        other => other.map_err(io)?,
    }
    let Some(&[class]) = start.strip_prefix(&ELFMAG) else {
        return Ok(None);
    };
    file.rewind().map_err(io)?;
    let cache = ReadCache::new(file);
    let object = match class {
        1 => parse::<FileHeader32<Endianness>, _>(&cache, class),
        _ => parse::<FileHeader64<Endianness>, _>(&cache, class),
    };
    object.map(Some).map_err(|source| ElfError::Format {
        path: path.to_owned(),
        source,
    })
}

fn parse<'data, Elf, R>(data: R, class: u8) -> object::Result<Object>
where
    Elf: FileHeader<Endian = Endianness>,
    R: ReadRef<'data>,
{
    let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
    let header = Elf::parse(data)?;
    let endian = header.endian()?;
    let sections = header.sections(endian, data)?;
    let mut object = Object {
        kind: Kind {
            class,
            machine: header.e_machine(endian).0,
        },
        needed: Vec::new(),
        rpath: Vec::new(),
        runpath: Vec::new(),
        versions: Vec::new(),
        defined: BTreeSet::new(),
        level: 0,
    };
    let dynamic = sections.dynamic_table(endian, data)?;
    for entry in &dynamic {
        let list = || Ok::<_, object::Error>(text(dynamic.string(entry)?));
        let paths = |list: String| list.split(':').map(str::to_owned).collect();
        match entry.tag {
            DT_NEEDED => object.needed.push(list()?),
            DT_RPATH => object.rpath = paths(list()?),
            DT_RUNPATH => object.runpath = paths(list()?),
            _ => {}
        }
    }
    if !object.runpath.is_empty() {
        object.rpath.clear();
    }
    if let Some((needs, strings)) = sections.gnu_verneed(endian, data)? {
        let strings = sections.strings(endian, data, strings)?;
        for need in needs {
            let (need, names) = need?;
            let library = text(need.file(endian, strings)?);
            for name in names {
                let name = name?;
                if !name.vna_flags.get(endian).contains(VER_FLG_WEAK) {
                    let name = text(name.name(endian, strings)?);
                    object.versions.push(Version {
                        library: library.clone(),
                        name,
                    });
                }
            }
        }
    }
    if let Some((definitions, strings)) = sections.gnu_verdef(endian, data)? {
        let strings = sections.strings(endian, data, strings)?;
        for definition in definitions {
            let (definition, mut names) = definition?;
            // The base definition has the name of the library, not of a version.
            if !definition.vd_flags.get(endian).contains(VER_FLG_BASE)
                && let Some(name) = names.next()?
            {
                object.defined.insert(text(name.name(endian, strings)?));
            }
        }
    }
    for segment in header.program_headers(endian, data)? {
        let Some(mut notes) = segment.notes(endian, data)? else {
            continue;
        };
        while let Some(note) = notes.next()? {
            for property in note.gnu_properties(endian).into_iter().flatten() {
                let property = property?;
                if property.pr_type() == GNU_PROPERTY_X86_ISA_1_NEEDED {
                    // One bit for each level, from level 1 on.
                    let bits = property.data_u32(endian)? & 0b1111;
                    object.level = object.level.max((u32::BITS - bits.leading_zeros()) as u8);
                }
            }
        }
    }
    Ok(object)
}
