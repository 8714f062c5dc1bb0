//! The kinds of tree.

/// The file that describes a build of V8, and so marks a directory as one.
pub const V8_BUILD_CONFIG: &str = "v8_build_config.json";

/// The layout of a tree, which provides its build, its variants and its groups of suites.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum TreeLayout {
    /// Any project that is neither V8 nor Node.js.
    #[default]
    Plain,
    /// A checkout of V8, or a directory of suites in V8's format.
    V8,
    /// A checkout of Node.js, or a copy of its tests.
    Node,
}
