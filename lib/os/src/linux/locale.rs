//! The locales that are installed for glibc. `setlocale` cannot tell, since this program may be
//! linked with another C library than the engine.

use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt;
use std::path::Path;

/// Where locales are installed: in a directory each, or together in `locale-archive`.
const DIRECTORY: &str = "/usr/lib/locale";
/// The positions of `string_offset` and `string_used` in the archive's header (glibc's
/// `locarchive.h`).
const NAMES_OFFSET: u64 = 20;
const NAMES_LENGTH: u64 = 24;

/// Returns the [`normalized`] names of the installed locales.
pub fn installed() -> Vec<String> {
    let dir = Path::new(DIRECTORY);
    let archived = archived_names(&dir.join("locale-archive")).unwrap_or_default();
    let mut names = Vec::from_iter(archived.split_terminator('\0').map(normalized));
    for entry in dir.read_dir().into_iter().flatten().flatten() {
        names.push(normalized(&entry.file_name().to_string_lossy()));
    }
    names
}

/// Returns one spelling for equivalent names, such as `de_DE.UTF-8` and `de_DE.utf8`.
pub fn normalized(name: &str) -> String {
    name.to_lowercase().replace('-', "")
}

/// Returns the names in an archive, each followed by a NUL.
fn archived_names(path: &Path) -> io::Result<String> {
    let file = File::open(path)?;
    let mut names = vec![0; read_u32(&file, NAMES_LENGTH)? as usize];
    file.read_exact_at(&mut names, read_u32(&file, NAMES_OFFSET)?.into())?;
    String::from_utf8(names).map_err(io::Error::other)
}

fn read_u32(file: &File, position: u64) -> io::Result<u32> {
    let mut bytes = [0; 4];
    file.read_exact_at(&mut bytes, position)?;
    Ok(u32::from_ne_bytes(bytes))
}
