//! Resolves and loads modules, including the JSON, text and bytes modules of import attributes.

use std::path::Path;
use std::rc::Rc;

use flotilla_messages::ErrorPhase;
use flotilla_messages::case::normalize;
use rquickjs::loader::{ImportAttributes, Loader, Resolver};
use rquickjs::module::Declared;
use rquickjs::{Ctx, Exception, Module};

use crate::host::{self, HostState};

/// Resolves and loads modules. A specifier is a path relative to the importing file's directory. As
/// in d8, `x.mjs` is equivalent to `./x.mjs`.
#[derive(Clone)]
pub struct ModuleLoader(pub Rc<HostState>);

impl Resolver for ModuleLoader {
    fn resolve<'js>(
        &mut self,
        _ctx: &Ctx<'js>,
        importer: &str,
        specifier: &str,
        _attributes: Option<ImportAttributes<'js>>,
    ) -> rquickjs::Result<String> {
        // Imports are only resolved once the importing module has parsed successfully.
        if self.0.phase.get() == ErrorPhase::Parse {
            self.0.phase.set(ErrorPhase::Resolution);
        }
        let directory = Path::new(importer).parent().unwrap_or(Path::new(""));
        Ok(module_name(&directory.join(specifier)))
    }
}

impl Loader for ModuleLoader {
    fn load<'js>(
        &mut self,
        ctx: &Ctx<'js>,
        name: &str,
        attributes: Option<ImportAttributes<'js>>,
    ) -> rquickjs::Result<Module<'js, Declared>> {
        let bytes = self.0.read(Path::new(name)).map_err(|error| {
            host::throw(ctx, &format!("Error reading module from {name}: {error}"))
        })?;
        let kind = attributes.map(|all| all.get_type()).transpose()?.flatten();
        // The value is part of the source. `import.meta` can't carry it, because the engine shares
        // that object among all modules of one file.
        let value = match kind.as_deref() {
            None => return declare(ctx, name, host::text(bytes)),
            Some("json") => {
                // Invalid JSON must fail while the module is loaded, not when it is evaluated.
                ctx.json_parse(bytes.clone())?;
                format!("JSON.parse({})", string_literal(ctx, bytes)?)
            }
            Some("text") => string_literal(ctx, bytes)?,
            Some("bytes") => {
                format!("new Uint8Array(new Uint8Array({bytes:?}).buffer.transferToImmutable())")
            }
            Some(other) => {
                let message = format!("unsupported module type: {other}");
                return Err(Exception::throw_type(ctx, &message));
            }
        };
        Module::declare(ctx.clone(), name, format!("export default {value};"))
    }
}

/// Returns a JavaScript literal with the text of a file.
fn string_literal(ctx: &Ctx<'_>, bytes: Vec<u8>) -> rquickjs::Result<String> {
    let literal = ctx.json_stringify(host::text(bytes))?;
    literal.map_or(Ok(String::new()), |literal| literal.to_string())
}

/// Compiles a module; `name` is its absolute path, which is also its `import.meta.url`.
pub fn declare<'js>(
    ctx: &Ctx<'js>,
    name: &str,
    source: String,
) -> rquickjs::Result<Module<'js, Declared>> {
    host::refuse_nul(ctx, &source)?;
    let module = Module::declare(ctx.clone(), name, source)?;
    module.meta()?.set("url", name)?;
    Ok(module)
}

/// Returns the canonical module name for a file, so that different specifiers for it load the
/// module only once.
pub fn module_name(path: &Path) -> String {
    let absolute = std::path::absolute(path).unwrap_or_else(|_| path.to_path_buf());
    normalize(&absolute).to_string_lossy().into_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_are_absolute_and_without_dots() {
        assert_eq!(module_name(Path::new("/a/b/../c/./d.mjs")), "/a/c/d.mjs");
        let relative = module_name(Path::new("x.mjs"));
        assert!(
            Path::new(&relative).is_absolute() && relative.ends_with("/x.mjs"),
            "{relative}"
        );
    }
}
