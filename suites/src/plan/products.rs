//! Several builds in one run, and each test several times.
//!
//! V8's runner of 2012 to 2017 ran the tests of each architecture and mode in turn. Here each build is a [`Tree`] of
//! its own, and [`Products`] combines them into one source of cases. They share the machine's job slots, the peers and
//! the reports, and a build's first test does not wait for the last test of the build before.

#[cfg(test)]
mod tests;

use std::collections::BTreeSet;
use std::fmt;
use std::hash::Hasher;
use std::path::PathBuf;
use std::sync::Arc;

use flotilla_messages::hash::Fnv;
use flotilla_messages::{
    CaseId, Cases, Entry, Program, SkippedTest, TestCase, TestName, Trial, Unrunnable,
};

use crate::files::select::Unmatched;
use crate::kind::{Bound, Labels, Missing};
use crate::kit::error::{EngineError, OpenError, ReadError};
use crate::plan::description::Description;
use crate::plan::inputs::Inputs;
use crate::plan::instances::Listed;
use crate::plan::repeats::{MAX_RUNS, Repeats, TREE_BITS, reseed};
use crate::plan::shuffle::shuffled;
use crate::plan::suite::Suite;
use crate::plan::tree::Tree;
use crate::v8::dialect::Layout;

/// The number of listed tests after which endless repeats start no further round. Each listed test takes forty bytes
/// until the run ends.
const MAX_ENDLESS_TESTS: u64 = 2_000_000;

/// The reason why products cannot run together.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ProductsError {
    /// There are no products.
    #[error("there is no build to test")]
    None,
    /// There are more products and rounds than an id has room for.
    #[error(
        "there are {products} builds and {rounds} runs of each test, which is more than {MAX_RUNS} together"
    )]
    TooMany {
        /// Number of builds.
        products: usize,
        /// Number of runs of each test.
        rounds: u32,
    },
    /// Two products have the same name, so reports could not tell them apart.
    #[error("{0} is named twice")]
    Twice(String),
}

/// One or several opened trees as one source of cases.
///
/// With one tree whose tests run once, all ids and names are the tree's own. With several trees, the product is part of
/// each test's id and of its name's detail, so that history, JUnit and JSON keep them apart. The runs of a repeated
/// test share its id, because they all concern the same test; their names differ.
pub struct Products {
    trees: Vec<(String, Arc<Tree>)>,
    repeats: Repeats,
    /// The seed of a random order.
    shuffle: Option<u32>,
}

impl fmt::Debug for Products {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let labels: Vec<&str> = self.trees.iter().map(|(label, _)| label.as_str()).collect();
        f.debug_struct("Products")
            .field("trees", &labels)
            .field("repeats", &self.repeats)
            .finish()
    }
}

impl Products {
    /// Combines these trees, in this order.
    ///
    /// # Errors
    /// [`ProductsError`] if there are no trees, too many, or two of the same name.
    pub fn new(trees: Vec<Tree>, repeats: Repeats) -> Result<Self, ProductsError> {
        let count = u32::try_from(trees.len()).unwrap_or(u32::MAX);
        let rounds = repeats.rounds(count);
        if trees.is_empty() {
            return Err(ProductsError::None);
        }
        if rounds == 0 || count.checked_mul(rounds).is_none_or(|all| all > MAX_RUNS) {
            return Err(ProductsError::TooMany {
                products: trees.len(),
                rounds,
            });
        }
        let labels = labels(&trees);
        let mut named: Vec<(String, Arc<Tree>)> = Vec::with_capacity(trees.len());
        for (label, mut tree) in labels.into_iter().zip(trees) {
            if count > 1 {
                tree.narrowing.id_suffix = id_suffix(&label);
            }
            if named.iter().any(|(known, _)| *known == label) {
                return Err(ProductsError::Twice(label));
            }
            named.push((label, Arc::new(tree)));
        }
        Ok(Self {
            trees: named,
            repeats,
            shuffle: None,
        })
    }

    /// Makes the tests start in a random order, which the same seed repeats.
    #[must_use]
    pub fn shuffled(self, seed: u32) -> Self {
        Self {
            shuffle: Some(seed),
            ..self
        }
    }

    /// Returns the seed of the random order, if there is one.
    pub fn shuffle(&self) -> Option<u32> {
        self.shuffle
    }

    /// Returns how often each test runs.
    pub fn repeats(&self) -> Repeats {
        self.repeats
    }

    /// Finds the tests of all products, unless that was done before; see [`Tree::find_tests`].
    ///
    /// # Errors
    /// The first directory that cannot be read.
    pub fn find_tests(&self) -> Result<(), &ReadError> {
        self.trees().try_for_each(|tree| tree.find_tests())
    }

    /// Returns a description of each tree and its selected tests, in order.
    pub fn descriptions(&self) -> Vec<Description> {
        self.trees().map(|tree| tree.description()).collect()
    }

    /// Returns the programs of suites that have a setup command, which may build them.
    pub fn programs_with_setup(&self) -> impl Iterator<Item = &Program> {
        let kinds = self
            .trees()
            .flat_map(|tree| &tree.suites)
            .map(|suite| &suite.kind);
        kinds
            .filter(|kind| kind.has_setup())
            .flat_map(|kind| kind.programs())
    }

    /// Returns all selected tests including skipped ones, product after product. Each is listed once, however often it
    /// will run.
    pub fn listing(&self) -> Box<dyn Iterator<Item = Listed> + Send + '_> {
        let products = (0..).zip(self.trees());
        Box::new(products.flat_map(|(product, tree)| {
            tree.listing().map(move |listed| Listed {
                id: with_index(listed.id, product),
                ..listed
            })
        }))
    }

    /// Returns the skipped tests that were requested by name and of which no instance runs, each once.
    pub fn skipped_by_name(&self) -> Vec<SkippedTest> {
        let products = (0..).zip(self.trees());
        let listed = products.flat_map(|(product, tree)| {
            let listed = tree.skipped_by_name().into_iter();
            listed.map(move |listed| Listed {
                id: with_index(listed.id, product),
                ..listed
            })
        });
        listed
            .filter_map(|listed| self.skipped_test(listed))
            .collect()
    }

    fn skipped_test(&self, Listed { id, skipped, .. }: Listed) -> Option<SkippedTest> {
        Some(SkippedTest {
            name: self.name_of(id)?,
            id: self.stable_id(id)?,
            skip: skipped?,
        })
    }

    /// Makes the case of a listed test, without the text in its name that identifies a round.
    ///
    /// # Errors
    /// As [`Cases::case`].
    pub fn listed_case(&self, id: CaseId) -> Result<TestCase, Box<Unrunnable>> {
        self.made(id, false)
    }

    /// Returns a listed test's names without making its case, or `None` if there is no such test.
    pub fn name_of(&self, id: CaseId) -> Option<TestName> {
        let (product, _, own) = self.parts(id);
        let (label, tree) = self.trees.get(product)?;
        let mut name = tree.name_of(own)?;
        let product = (self.trees.len() > 1).then(|| label.clone());
        add_to_detail(&mut name, product.as_slice());
        Some(name)
    }

    /// Returns the programs that builds lack, of suites that were selected only through groups.
    pub fn missing(&self) -> Vec<Missing> {
        self.trees()
            .flat_map(|tree| tree.missing().iter().cloned())
            .collect()
    }

    /// Returns the suites that groups name but that no kind recognizes. They are left out.
    pub fn unsupported(&self) -> Vec<String> {
        self.trees()
            .flat_map(|tree| tree.unsupported().iter().cloned())
            .collect()
    }

    /// Returns why selected suites are refused, each with its name. Their tests are left out.
    pub fn refused(&self) -> &[String] {
        self.trees().next().map_or(&[], |tree| &tree.refused)
    }

    /// Returns the number of things that were not understood in trees newer than the known versions.
    pub fn not_understood(&self) -> usize {
        self.trees().map(|tree| tree.not_understood()).sum()
    }

    /// Returns whether many unexpected outcomes end a run by default.
    pub fn limits_failures(&self) -> bool {
        self.suites().all(|suite| suite.kind.limits_failures())
    }

    /// Returns whether `suite` is selected and may lack data that a checkout does not include.
    pub fn may_lack_data(&self, suite: &str) -> bool {
        self.suites()
            .any(|selected| selected.name == suite && selected.kind.may_lack_data())
    }

    /// Returns whether any tests have labels.
    pub fn has_labels(&self) -> bool {
        self.suites().any(|suite| suite.kind.has_labels())
    }

    /// Returns the labels of a test; see [`Tree::labels`].
    pub fn labels(&self, id: CaseId) -> Option<Labels> {
        let (product, _, own) = self.parts(id);
        self.trees
            .get(product)
            .and_then(|(_, tree)| tree.labels(own))
    }

    /// Returns the reasons why the engine's host cannot run tests, with the number of tests met so far for each.
    pub fn withheld_by_host(&self) -> Vec<(String, u64)> {
        self.trees()
            .flat_map(|tree| tree.withheld_by_host())
            .collect()
    }

    /// Reads a test's source.
    ///
    /// # Errors
    /// The source cannot be read, or there is no such test.
    pub fn source(&self, id: CaseId) -> Result<Vec<u8>, ReadError> {
        match self.tree_of(id) {
            Some((tree, own)) => tree.source(own),
            None => Err(ReadError {
                path: Default::default(),
                source: std::io::ErrorKind::NotFound.into(),
            }),
        }
    }

    /// Returns the typed selectors that matched no test in any product.
    pub fn unmatched(&self) -> Vec<Unmatched> {
        let mut trees = self.trees();
        let mut unmatched = trees
            .next()
            .map(|tree| tree.unmatched())
            .unwrap_or_default();
        for tree in trees {
            if unmatched.is_empty() {
                break;
            }
            let here = tree.unmatched();
            unmatched.retain(|one| here.iter().any(|other| other.selector == one.selector));
        }
        unmatched
    }

    /// Returns the texts of TESTS that select the test with this full name.
    pub fn selected_by(&self, name: &str) -> Vec<&str> {
        self.trees()
            .next()
            .map(|tree| tree.selected_by(name))
            .unwrap_or_default()
    }

    /// Returns the texts of `--exclude` that left out no test in any product: first those that match no test of the tree,
    /// with suggestions, then those whose tests are not selected anyway.
    pub fn idle_exclusions(&self) -> (Vec<Unmatched>, Vec<String>) {
        let mut of_trees = self.trees().map(|tree| tree.idle_exclusions());
        let first = of_trees.next().unwrap_or_default();
        of_trees.fold(
            first,
            |(mut unmatched, mut idle), (unmatched_here, idle_here)| {
                let is_unmatched =
                    |text: &str| unmatched_here.iter().any(|one| one.selector == text);
                // What matches in one tree exists.
                idle.extend(
                    unmatched
                        .iter()
                        .map(|one| one.selector.clone())
                        .filter(|text| idle_here.contains(text)),
                );
                idle.retain(|text| idle_here.contains(text) || is_unmatched(text));
                unmatched.retain(|one| is_unmatched(&one.selector));
                (unmatched, idle)
            },
        )
    }

    /// Fails if `--exclude` and `--filter` leave none of the tests that `is_selected` accepts. Lists tests up to the first
    /// one that is left, and none if there are no such options.
    ///
    /// # Errors
    /// [`OpenError::NothingLeft`], with the option that left none.
    pub fn check_any_left(&self, is_selected: &dyn Fn(CaseId) -> bool) -> Result<(), OpenError> {
        let is_narrowed = self.trees().any(|tree| !tree.narrowing.is_empty());
        if !is_narrowed || self.listing().any(|listed| is_selected(listed.id)) {
            return Ok(());
        }
        self.trees()
            .find_map(|tree| tree.nothing_left())
            .map_or(Ok(()), Err)
    }

    /// Returns a test's stable id without making its case, or `None` if there is no such test.
    pub fn stable_id(&self, id: CaseId) -> Option<String> {
        let (product, _, own) = self.parts(id);
        let (_, tree) = self.trees.get(product)?;
        Some(tree.id_of(own)? + &self.suffix(product).unwrap_or_default())
    }

    /// Returns warnings that stop no test from running, each once.
    pub fn warnings(&self) -> Vec<String> {
        once(self.trees().flat_map(|tree| tree.warnings()))
    }

    /// Returns messages about expectations without effect in any product, each once; see [`Tree::unused_rules`].
    pub fn unused_rules(&self) -> Vec<String> {
        once(self.trees().flat_map(|tree| tree.unused_rules()))
    }

    /// Checks that each shell that the selected suites need exists and can be executed; see [`Tree::check_engines`].
    ///
    /// # Errors
    /// The first shell that does not.
    pub fn check_engines(&self) -> Result<(), EngineError> {
        self.trees().try_for_each(|tree| tree.check_engines())
    }

    /// Returns the trials of all products; see [`Tree::trials`].
    pub fn trials(&self) -> Vec<Trial> {
        self.trees().flat_map(|tree| tree.trials()).collect()
    }

    /// Returns the inputs that another machine needs to run the selected tests of all products.
    ///
    /// # Errors
    /// [`Bound`] if something exists only on this machine.
    pub fn inputs(&self) -> Result<Inputs, Bound> {
        let mut all = Inputs::default();
        for tree in self.trees() {
            all.merge(tree.inputs()?);
        }
        Ok(all)
    }

    /// True if all tests get the caller's LANG; see [`Tree::keeps_lang`].
    pub fn keeps_lang(&self) -> bool {
        self.trees().all(|tree| tree.keeps_lang())
    }

    /// True if seeds make a difference. Trees of 2012 pass none to their tests.
    pub fn passes_seeds(&self) -> bool {
        self.trees().all(|tree| tree.passes_seed())
    }

    /// True if a test that fails and then passes in a rerun makes the run fail by default: in V8 from 12.0 on.
    pub fn flaky_fails(&self) -> bool {
        self.is_v8() && self.trees().any(|tree| tree.run.dialect.flaky_fails)
    }

    /// True if this is a tree of V8: it has a runner of its own, a version of V8, or a build of V8.
    pub fn is_v8(&self) -> bool {
        self.trees().any(|tree| {
            let run = &tree.run;
            let has_version = run.detected.version.is_some() && run.dialect.layout != Layout::Node;
            run.has_runner || has_version || run.build.config.is_some()
        })
    }

    /// True if V8's own runner writes logs beside its JSON results: from V8 12.0 on.
    pub fn writes_logs(&self) -> bool {
        self.trees().any(|tree| tree.run.dialect.writes_logs)
    }

    /// Returns the trees, in order.
    pub fn trees(&self) -> impl Iterator<Item = &Arc<Tree>> + Send {
        self.trees.iter().map(|(_, tree)| tree)
    }

    fn suites(&self) -> impl Iterator<Item = &Suite> {
        self.trees().flat_map(|tree| &tree.suites)
    }

    /// Returns the tree that a test belongs to, with the test's id in that tree.
    pub fn tree_of(&self, id: CaseId) -> Option<(&Arc<Tree>, CaseId)> {
        let (product, _, own) = self.parts(id);
        self.trees.get(product).map(|(_, tree)| (tree, own))
    }

    fn count(&self) -> u32 {
        // The constructor has checked that an id has room for the products.
        u32::try_from(self.trees.len()).unwrap_or(u32::MAX)
    }

    /// Splits an id into the product, the round, and the tree's own id.
    fn parts(&self, id: CaseId) -> (usize, u32, CaseId) {
        let index = (id.0 >> TREE_BITS) as u32;
        let own = CaseId(id.0 & ((1 << TREE_BITS) - 1));
        ((index % self.count()) as usize, index / self.count(), own)
    }

    /// Returns the suffix of a product's test ids that keeps them apart from another product's.
    fn suffix(&self, product: usize) -> Option<String> {
        let several = self.trees.len() > 1;
        self.trees
            .get(product)
            .filter(|_| several)
            .map(|(label, _)| id_suffix(label))
    }

    fn made(&self, id: CaseId, in_rounds: bool) -> Result<TestCase, Box<Unrunnable>> {
        let (product, round, own) = self.parts(id);
        let Some((label, tree)) = self.trees.get(product) else {
            return Err(Box::new(Unrunnable::no_such_test(id)));
        };
        let first = tree.random_seed();
        let seed = self.repeats.seed(first, round);
        let product_words = (self.trees.len() > 1).then(|| label.clone());
        let round_words = self.repeats.words(round, seed).filter(|_| in_rounds);
        let more: Vec<String> = product_words.into_iter().chain(round_words).collect();
        let suffix = self.suffix(product);
        let decorate = |name: &mut TestName, id: &mut String| {
            add_to_detail(name, &more);
            id.push_str(suffix.as_deref().unwrap_or_default());
        };
        match tree.case(own) {
            Ok(mut case) => {
                decorate(&mut case.name, &mut case.id);
                if seed != first {
                    reseed(&mut case, first, seed);
                }
                Ok(case)
            }
            Err(mut unrunnable) => {
                let Unrunnable { name, id, .. } = &mut *unrunnable;
                decorate(name, id);
                Err(unrunnable)
            }
        }
    }

    /// Returns one product's entries in one round.
    fn round(&self, product: u32, round: u32) -> Box<dyn Iterator<Item = Entry> + Send + '_> {
        let Some((_, tree)) = self.trees.get(product as usize) else {
            return Box::new(std::iter::empty());
        };
        let suffix = self.suffix(product as usize);
        let index = round * self.count() + product;
        if index == 0 && suffix.is_none() {
            return tree.entries();
        }
        Box::new(tree.entries().map(move |entry| Entry {
            id: with_index(entry.id, index),
            history_key: match &suffix {
                Some(suffix) => {
                    let mut hash = Fnv::with_key(entry.history_key);
                    hash.write(suffix.as_bytes());
                    hash.finish()
                }
                None => entry.history_key,
            },
            ..entry
        }))
    }
}

/// Returns the suffix of the ids of a product's tests.
fn id_suffix(label: &str) -> String {
    format!("@{label}")
}

/// Appends words to a name's detail.
fn add_to_detail(name: &mut TestName, more: &[String]) {
    if !more.is_empty() {
        let detail = name.detail.take().into_iter().chain(more.iter().cloned());
        name.detail = Some(detail.collect::<Vec<_>>().join(", "));
    }
}

impl Products {
    /// Yields entries round by round and, within a round, product by product in V8's order. A run that ends early has
    /// run all tests about equally often.
    fn in_order(&self) -> Box<dyn Iterator<Item = Entry> + Send + '_> {
        if self.count() == 1 && !self.repeats.is_several() {
            return self.round(0, 0);
        }
        let endless = self.repeats.is_endless();
        let rounds = self.repeats.rounds(self.count());
        let mut passes = (0..rounds)
            .flat_map(move |round| (0..self.count()).map(move |product| (product, round)));
        let mut current = self.round(u32::MAX, 0);
        let mut listed = 0_u64;
        let mut at_last_round = 0;
        Box::new(std::iter::from_fn(move || {
            loop {
                if let Some(entry) = current.next() {
                    listed += 1;
                    return Some(entry);
                }
                let (product, round) = passes.next()?;
                if product == 0 {
                    // If a whole round has no tests, no later round has any.
                    let in_vain = round > 0 && listed == at_last_round;
                    if in_vain || endless && listed >= MAX_ENDLESS_TESTS {
                        return None;
                    }
                    at_last_round = listed;
                }
                current = self.round(product, round);
            }
        }))
    }
}

impl Cases for Products {
    fn entries(&self) -> Box<dyn Iterator<Item = Entry> + Send + '_> {
        match self.shuffle {
            Some(seed) => Box::new(shuffled(self.in_order(), seed, |entry| {
                self.parts(entry.id).1
            })),
            None => self.in_order(),
        }
    }

    fn case(&self, id: CaseId) -> Result<TestCase, Box<Unrunnable>> {
        self.made(id, true)
    }

    fn name(&self, id: CaseId) -> TestName {
        let Some(mut name) = self.name_of(id) else {
            return Unrunnable::no_such_test(id).name;
        };
        let (product, round, _) = self.parts(id);
        let first = self
            .trees
            .get(product)
            .map_or(0, |(_, tree)| tree.random_seed());
        add_to_detail(
            &mut name,
            self.repeats
                .words(round, self.repeats.seed(first, round))
                .as_slice(),
        );
        name
    }

    fn source_file(&self, id: CaseId) -> Option<PathBuf> {
        let (tree, own) = self.tree_of(id)?;
        tree.source_file(own)
    }

    fn skipped(&self) -> u64 {
        self.trees().map(|tree| tree.skipped_ids.count()).sum()
    }

    fn skipped_tests(&self) -> Box<dyn Iterator<Item = SkippedTest> + Send + '_> {
        let products = (0..).zip(self.trees());
        Box::new(products.flat_map(move |(product, tree)| {
            tree.skipped_ids.ids().into_iter().filter_map(move |id| {
                let (id, heavy, skipped) = (with_index(id, product), false, tree.skip_of(id));
                self.skipped_test(Listed { id, heavy, skipped })
            })
        }))
    }
}

/// Returns the names of the builds: architecture and mode, and the directory as well if these are the same.
fn labels(trees: &[Tree]) -> Vec<String> {
    let plain: Vec<String> = trees
        .iter()
        .map(|tree| tree.description().product())
        .collect();
    let is_alike = |label: &String| plain.iter().filter(|other| *other == label).count() > 1;
    let label = |(label, tree): (&String, &Tree)| match tree.build_place() {
        place if is_alike(label) && !place.is_empty() => format!("{label} {place}"),
        _ => label.clone(),
    };
    plain.iter().zip(trees).map(label).collect()
}

fn with_index(id: CaseId, index: u32) -> CaseId {
    CaseId(id.0 | u64::from(index) << TREE_BITS)
}

fn once(texts: impl Iterator<Item = String>) -> Vec<String> {
    let mut seen = BTreeSet::new();
    texts.filter(|text| seen.insert(text.clone())).collect()
}
