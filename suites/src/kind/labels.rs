//! Labels of a test: its area, features and places in the specification.

/// Labels of a test, for summaries.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Labels {
    /// The first two directories of its path, such as `built-ins/Array`; see [`area`](crate::area).
    pub area: String,
    /// The features that it names, as listed in `features.txt`.
    pub features: Vec<String>,
    /// Its id in the specification, such as `sec-array.from`.
    pub esid: Option<String>,
    /// Its id in the fifth edition (2009), for tests of that age.
    pub es5id: Option<String>,
    /// Its id in the sixth edition (2015).
    pub es6id: Option<String>,
}

/// How the [`Labels`] of a suite's tests are summed up into a score of conformance.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Scoring {
    /// By the features and editions of the language, as for test262.
    ByFeature,
    /// By the modules of a runtime, as for Node's tests.
    ByModule,
}
