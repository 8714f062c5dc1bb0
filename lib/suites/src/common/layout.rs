//! The kinds of tree.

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
