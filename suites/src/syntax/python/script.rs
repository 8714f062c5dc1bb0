//! Runs the small programs that generate tests: the preparser suite's `.pyt` files.
//!
//! They call `Test(name, source, expectation, extra_flags)` and `Template(name,
//! source)(replacements, expectation)` from loops and functions (V8 5.4
//! `test/preparser/testcfg.py`, which executes them). This interpreter supports only the subset of
//! Python that they need: strings, lists, dictionaries, `+`, comparisons, `for`, `if`, and
//! functions with closures. It limits a program's steps, depth and total string size, and gives it
//! no access to the outside world.

use std::cell::RefCell;
use std::collections::HashMap;
use std::path::Path;
use std::rc::Rc;

use super::expr::{Comparison, Expr, Kind};
use super::statement::{Function, Statement, parse};
use super::{Diagnostic, Problem};

/// The maximum number of steps: expressions evaluated, loop iterations, and elements copied or
/// checked for depth. V8's largest file takes about 60,000.
const MAX_STEPS: usize = 5_000_000;
/// The maximum call depth.
const MAX_CALL_DEPTH: usize = 50;
/// The maximum nesting depth of values.
const MAX_DEPTH: usize = 16;
/// The maximum total size of all strings that a program creates, in bytes.
const MAX_TEXT: usize = 64 << 20;

/// A test that a program generated.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Generated {
    /// The test's name within the file. Names may repeat.
    pub name: String,
    /// The test's source, as written.
    pub source: String,
    /// The expected error, or `None` if the source is valid.
    pub expectation: Option<String>,
    /// Additional flags for the shell.
    pub extra_flags: Vec<String>,
}

/// Runs a program and returns the tests that it generates, in order.
///
/// # Errors
/// The program is unsupported, fails, or exceeds a limit. The diagnostic includes the position.
pub fn generate(file: &Path, text: &str) -> Result<Vec<Generated>, Diagnostic> {
    let mut run = Interpreter::default();
    let globals = run.new_scope(None);
    globals.set("Test", ObjectValue::TestFunction);
    globals.set("Template", ObjectValue::TemplateFunction);
    let result = parse(text).and_then(|program| run.block(&program, &globals));
    // A function and the scope that defines it refer to each other. Clear the scopes to break these
    // cycles, or they would leak.
    for scope in &run.scopes {
        scope.names.take();
    }
    match result {
        Ok(_) => Ok(run.tests),
        Err(problem) => Err(problem.located(file, text)),
    }
}

#[derive(Default)]
struct Interpreter {
    steps: usize,
    call_depth: usize,
    string_bytes: usize,
    /// All scopes that the run created.
    scopes: Vec<Rc<Scope>>,
    tests: Vec<Generated>,
}

/// The arguments of a call, by position and by name.
#[derive(Default)]
struct Arguments {
    positional: Vec<ObjectValue>,
    named: Vec<(String, ObjectValue)>,
}

impl Arguments {
    /// Returns the argument at this position, or else removes and returns the one with this name.
    fn take(&mut self, position: usize, name: &str) -> Option<ObjectValue> {
        if let Some(value) = self.positional.get(position) {
            return Some(value.clone());
        }
        let at = self.named.iter().position(|(have, _)| have == name)?;
        Some(self.named.swap_remove(at).1)
    }

    /// Checks that no arguments of a call are left over.
    fn check_all_used(&self, at: usize, parameters: usize) -> Result<(), Problem> {
        if let Some((name, _)) = self.named.first() {
            return Err(Problem::new(at, format!("unknown parameter '{name}'")));
        }
        if self.positional.len() > parameters {
            return Err(Problem::new(
                at,
                format!("expected at most {parameters} arguments"),
            ));
        }
        Ok(())
    }
}

impl Interpreter {
    fn step(&mut self, at: usize) -> Result<(), Problem> {
        self.steps += 1;
        if self.steps > MAX_STEPS {
            return Err(Problem::new(
                at,
                format!("the program takes more than {MAX_STEPS} steps"),
            ));
        }
        Ok(())
    }

    fn new_scope(&mut self, outer: Option<Rc<Scope>>) -> Rc<Scope> {
        let scope = Rc::new(Scope {
            names: RefCell::default(),
            outer,
        });
        self.scopes.push(Rc::clone(&scope));
        scope
    }

    /// Returns the value, or an error if it is nested too deeply, because comparing and dropping a
    /// value are recursive.
    fn check_depth(&mut self, at: usize, value: ObjectValue) -> Result<ObjectValue, Problem> {
        if self.depth(at, &value)? > MAX_DEPTH {
            return Err(Problem::new(
                at,
                format!("values are nested more than {MAX_DEPTH} deep"),
            ));
        }
        Ok(value)
    }

    fn depth(&mut self, at: usize, value: &ObjectValue) -> Result<usize, Problem> {
        let parts: Vec<&ObjectValue> = match value {
            ObjectValue::List(items) => items.iter().collect(),
            ObjectValue::Dict(pairs) | ObjectValue::Method(pairs, _) => {
                pairs.iter().flat_map(|(key, value)| [key, value]).collect()
            }
            ObjectValue::Function(_, defaults, _) => defaults.iter().flatten().collect(),
            _ => return Ok(0),
        };
        let mut deepest = 0;
        for part in parts {
            self.step(at)?;
            deepest = deepest.max(self.depth(at, part)?);
        }
        Ok(deepest + 1)
    }

    fn string(&mut self, at: usize, text: String) -> Result<Rc<str>, Problem> {
        self.count_text(at, text.len())?;
        Ok(text.into())
    }

    /// Counts new text towards [`MAX_TEXT`].
    fn count_text(&mut self, at: usize, bytes: usize) -> Result<(), Problem> {
        self.string_bytes += bytes;
        if self.string_bytes > MAX_TEXT {
            return Err(Problem::new(at, "the program produces too much text"));
        }
        Ok(())
    }

    /// Executes statements. Returns the value of the `return` that ended the block, if any.
    fn block(
        &mut self,
        block: &[Statement],
        scope: &Rc<Scope>,
    ) -> Result<Option<ObjectValue>, Problem> {
        for statement in block {
            let returned = match statement {
                Statement::Pass => None,
                Statement::Expr(expr) => {
                    self.value(expr, scope)?;
                    None
                }
                Statement::Assign(name, expr) => {
                    let value = self.value(expr, scope)?;
                    scope.set(name, value);
                    None
                }
                Statement::Define(function) => {
                    // Python evaluates default values once, where the function is defined.
                    let defaults = function.parameters.iter().map(|(_, default)| {
                        default
                            .as_ref()
                            .map(|default| self.value(default, scope))
                            .transpose()
                    });
                    let defaults = Rc::new(defaults.collect::<Result<Vec<_>, _>>()?);
                    let value =
                        ObjectValue::Function(Rc::clone(function), defaults, Rc::clone(scope));
                    let value = self.check_depth(0, value)?;
                    scope.set(&function.name, value);
                    None
                }
                Statement::Return(None) => Some(ObjectValue::None),
                Statement::Return(Some(expr)) => Some(self.value(expr, scope)?),
                Statement::For(name, values, body) => {
                    let items = match self.value(values, scope)? {
                        ObjectValue::List(items) => items,
                        ObjectValue::Dict(pairs) => {
                            Rc::new(pairs.iter().map(|(key, _)| key.clone()).collect())
                        }
                        _ => {
                            return Err(values.problem("expected a list or a dictionary"));
                        }
                    };
                    let mut returned = None;
                    for item in items.iter() {
                        self.step(values.at)?;
                        scope.set(name, item.clone());
                        returned = self.block(body, scope)?;
                        if returned.is_some() {
                            break;
                        }
                    }
                    returned
                }
                Statement::If(branches, otherwise) => {
                    let mut chosen = otherwise;
                    for (condition, body) in branches {
                        if self.value(condition, scope)?.truthy() {
                            chosen = body;
                            break;
                        }
                    }
                    self.block(chosen, scope)?
                }
            };
            if returned.is_some() {
                return Ok(returned);
            }
        }
        Ok(None)
    }

    fn value(&mut self, expr: &Expr, scope: &Rc<Scope>) -> Result<ObjectValue, Problem> {
        self.step(expr.at)?;
        Ok(match &expr.kind {
            Kind::Str(text) => ObjectValue::Str(self.string(expr.at, text.clone())?),
            Kind::Int(n) => ObjectValue::Int(*n),
            Kind::Name(name) => match name.as_str() {
                "None" => ObjectValue::None,
                "True" => ObjectValue::Bool(true),
                "False" => ObjectValue::Bool(false),
                name => scope
                    .get(name)
                    .ok_or_else(|| expr.problem(format!("'{name}' is not defined here")))?,
            },
            Kind::List(items) | Kind::Tuple(items) | Kind::Set(items) => {
                let items = items
                    .iter()
                    .map(|item| self.value(item, scope))
                    .collect::<Result<_, _>>()?;
                self.check_depth(expr.at, ObjectValue::List(Rc::new(items)))?
            }
            Kind::Dict(pairs) => {
                let mut found: Vec<(ObjectValue, ObjectValue)> = Vec::with_capacity(pairs.len());
                for (key, value) in pairs {
                    let key = self.value(key, scope)?;
                    let value = self.value(value, scope)?;
                    match found.iter_mut().find(|(have, _)| have.equals(&key)) {
                        Some((_, old)) => *old = value,
                        None => found.push((key, value)),
                    }
                }
                self.check_depth(expr.at, ObjectValue::Dict(Rc::new(found)))?
            }
            Kind::Sum(terms) => {
                let mut terms = terms.iter();
                let mut total = match terms.next() {
                    Some(first) => self.value(first, scope)?,
                    None => ObjectValue::None,
                };
                for term in terms {
                    let more = self.value(term, scope)?;
                    total = match (&total, &more) {
                        (ObjectValue::Str(a), ObjectValue::Str(b)) => {
                            ObjectValue::Str(self.string(term.at, format!("{a}{b}"))?)
                        }
                        (ObjectValue::List(a), ObjectValue::List(b)) => {
                            self.steps += a.len() + b.len();
                            self.step(term.at)?;
                            ObjectValue::List(Rc::new(a.iter().chain(b.iter()).cloned().collect()))
                        }
                        _ => {
                            return Err(term.problem("only lists and strings can be added"));
                        }
                    };
                }
                total
            }
            Kind::Index(of, index) => {
                let of = self.value(of, scope)?;
                let key = self.value(index, scope)?;
                let found = match (&of, &key) {
                    (ObjectValue::Dict(pairs), key) => pairs
                        .iter()
                        .find(|(have, _)| have.equals(key))
                        .map(|(_, value)| value.clone()),
                    (ObjectValue::List(items), ObjectValue::Int(n)) => {
                        usize::try_from(*n).ok().and_then(|n| items.get(n)).cloned()
                    }
                    _ => None,
                };
                found.ok_or_else(|| index.problem("no such element"))?
            }
            Kind::Attribute(of, name) => match (self.value(of, scope)?, name.as_str()) {
                (ObjectValue::Dict(pairs), "keys") => ObjectValue::Method(pairs, true),
                (ObjectValue::Dict(pairs), "values") => ObjectValue::Method(pairs, false),
                _ => {
                    return Err(expr.problem(format!("'.{name}' is not supported here")));
                }
            },
            Kind::Call(of, arguments) => {
                let function = self.value(of, scope)?;
                let mut given = Arguments::default();
                for argument in arguments {
                    match &argument.kind {
                        Kind::Named(name, value) => {
                            given.named.push((name.clone(), self.value(value, scope)?));
                        }
                        _ => given.positional.push(self.value(argument, scope)?),
                    }
                }
                self.call(expr.at, function, given)?
            }
            Kind::Not(of) => ObjectValue::Bool(!self.value(of, scope)?.truthy()),
            Kind::And(operands) => self.short_circuit(operands, scope, false)?,
            Kind::Or(operands) => self.short_circuit(operands, scope, true)?,
            Kind::Compare(first, rest) => {
                let mut left = self.value(first, scope)?;
                for (comparison, operand) in rest {
                    let right = self.value(operand, scope)?;
                    if !self.compare(&left, *comparison, &right, operand.at)? {
                        return Ok(ObjectValue::Bool(false));
                    }
                    left = right;
                }
                ObjectValue::Bool(true)
            }
            Kind::Named(..) => return Err(expr.problem("expected a value")),
        })
    }

    /// Evaluates `and` or `or`. The result is the first operand whose truth value equals `decides`,
    /// or else the last one.
    fn short_circuit(
        &mut self,
        operands: &[Expr],
        scope: &Rc<Scope>,
        decides: bool,
    ) -> Result<ObjectValue, Problem> {
        let mut last = ObjectValue::Bool(!decides);
        for operand in operands {
            last = self.value(operand, scope)?;
            if last.truthy() == decides {
                break;
            }
        }
        Ok(last)
    }

    fn compare(
        &mut self,
        left: &ObjectValue,
        how: Comparison,
        right: &ObjectValue,
        at: usize,
    ) -> Result<bool, Problem> {
        if !left.is_comparable() && !right.is_comparable() {
            return Err(Problem::new(
                at,
                "comparing dictionaries or functions is not supported",
            ));
        }
        match how {
            Comparison::Equal => return Ok(left.equals(right)),
            Comparison::NotEqual => return Ok(!left.equals(right)),
            Comparison::In | Comparison::NotIn => {}
            _ => return Err(Problem::new(at, "only ==, !=, in and not in are supported")),
        }
        let within = match right {
            ObjectValue::List(items) => items.iter().any(|item| item.equals(left)),
            ObjectValue::Dict(pairs) => pairs.iter().any(|(key, _)| key.equals(left)),
            ObjectValue::Str(text) => match left {
                ObjectValue::Str(part) => text.contains(&**part),
                _ => return Err(Problem::new(at, "only a string can be in a string")),
            },
            _ => {
                return Err(Problem::new(
                    at,
                    "expected a list, a dictionary or a string",
                ));
            }
        };
        Ok(within == (how == Comparison::In))
    }

    fn call(
        &mut self,
        at: usize,
        function: ObjectValue,
        mut given: Arguments,
    ) -> Result<ObjectValue, Problem> {
        match function {
            ObjectValue::Function(function, defaults, outer) => {
                let scope = self.new_scope(Some(outer));
                for (i, ((name, _), default)) in
                    function.parameters.iter().zip(defaults.iter()).enumerate()
                {
                    let value = given.take(i, name).or_else(|| default.clone());
                    let missing = || {
                        Problem::new(
                            at,
                            format!("{} is missing its argument '{name}'", function.name),
                        )
                    };
                    scope.set(name, value.ok_or_else(missing)?);
                }
                given.check_all_used(at, function.parameters.len())?;
                self.call_depth += 1;
                if self.call_depth > MAX_CALL_DEPTH {
                    return Err(Problem::new(
                        at,
                        format!("calls nest more than {MAX_CALL_DEPTH} deep"),
                    ));
                }
                let returned = self.block(&function.body, &scope)?;
                self.call_depth -= 1;
                Ok(returned.unwrap_or(ObjectValue::None))
            }
            ObjectValue::TemplateFunction => {
                let name = text_of(at, given.take(0, "name"))?;
                let source = text_of(at, given.take(1, "source"))?;
                given.check_all_used(at, 2)?;
                Ok(ObjectValue::Template(name, source))
            }
            ObjectValue::TestFunction => {
                let name = text_of(at, given.take(0, "name"))?;
                let source = text_of(at, given.take(1, "source"))?;
                let expectation = given.take(2, "expectation");
                let extra_flags = match given.take(3, "extra_flags") {
                    None => Vec::new(),
                    Some(ObjectValue::List(flags)) => flags
                        .iter()
                        .map(|flag| text_of(at, Some(flag.clone())).map(|flag| flag.to_string()))
                        .collect::<Result<_, _>>()?,
                    Some(_) => {
                        return Err(Problem::new(at, "extra_flags should be a list of strings"));
                    }
                };
                given.check_all_used(at, 4)?;
                self.add_test(
                    at,
                    name.to_string(),
                    source.to_string(),
                    expectation,
                    extra_flags,
                )
            }
            ObjectValue::Template(name, source) => {
                let replacement = given.take(0, "replacement");
                let expectation = given.take(1, "expectation");
                given.check_all_used(at, 2)?;
                let Some(ObjectValue::Dict(replacement)) = replacement else {
                    return Err(Problem::new(at, "expected a dictionary of replacements"));
                };
                let mut pairs = Vec::with_capacity(replacement.len());
                for (key, value) in replacement.iter() {
                    let key = text_of(at, Some(key.clone()))?;
                    pairs.push((format!("${key}"), text_of(at, Some(value.clone()))?));
                }
                // V8 substitutes in dictionary order, in which `$opname` happens to precede `$op`.
                // Sorting longest first has the same effect.
                pairs.sort_by(|(a, _), (b, _)| b.len().cmp(&a.len()).then_with(|| a.cmp(b)));
                let mut texts = [name.to_string(), source.to_string()];
                for (key, value) in &pairs {
                    for text in &mut texts {
                        // Count first, since chained replacements grow the text exponentially.
                        let added = text.matches(key.as_str()).count() * value.len();
                        self.count_text(at, text.len() + added)?;
                        *text = text.replace(key.as_str(), value);
                    }
                }
                let [name, source] = texts;
                self.add_test(at, name, source, expectation, Vec::new())
            }
            ObjectValue::Method(pairs, is_keys) => {
                given.check_all_used(at, 0)?;
                let items = pairs
                    .iter()
                    .map(|(key, value)| if is_keys { key.clone() } else { value.clone() });
                Ok(ObjectValue::List(Rc::new(items.collect())))
            }
            _ => Err(Problem::new(at, "this cannot be called")),
        }
    }

    fn add_test(
        &mut self,
        at: usize,
        name: String,
        source: String,
        expectation: Option<ObjectValue>,
        extra_flags: Vec<String>,
    ) -> Result<ObjectValue, Problem> {
        let expectation = match expectation {
            None | Some(ObjectValue::None) => None,
            Some(ObjectValue::Str(text)) => Some(text.to_string()).filter(|text| !text.is_empty()),
            Some(_) => return Err(Problem::new(at, "expected the name of an error, or None")),
        };
        self.string(at, format!("{name}{source}"))?;
        self.tests.push(Generated {
            name,
            source,
            expectation,
            extra_flags,
        });
        Ok(ObjectValue::None)
    }
}

/// A value. Clones share their contents.
#[derive(Clone)]
enum ObjectValue {
    None,
    Bool(bool),
    Int(i64),
    Str(Rc<str>),
    List(Rc<Vec<ObjectValue>>),
    Dict(Rc<Vec<(ObjectValue, ObjectValue)>>),
    Function(Rc<Function>, Rc<Vec<Option<ObjectValue>>>, Rc<Scope>),
    /// The built-in function `Test`, which adds a test.
    TestFunction,
    /// The built-in function `Template`.
    TemplateFunction,
    /// The result of `Template(name, source)`: a function that takes replacements and an
    /// expectation.
    Template(Rc<str>, Rc<str>),
    /// A dictionary's `keys` (true) or `values` (false) method, bound but not yet called.
    Method(Rc<Vec<(ObjectValue, ObjectValue)>>, bool),
}

impl ObjectValue {
    fn truthy(&self) -> bool {
        match self {
            Self::None => false,
            Self::Bool(value) => *value,
            Self::Int(n) => *n != 0,
            Self::Str(text) => !text.is_empty(),
            Self::List(items) => !items.is_empty(),
            Self::Dict(pairs) => !pairs.is_empty(),
            _ => true,
        }
    }

    /// Whether [`Self::equals`] agrees with Python for this value and any other.
    fn is_comparable(&self) -> bool {
        match self {
            Self::None | Self::Bool(_) | Self::Int(_) | Self::Str(_) => true,
            Self::List(items) => items.iter().all(Self::is_comparable),
            _ => false,
        }
    }

    fn equals(&self, other: &Self) -> bool {
        match (self, other) {
            (Self::None, Self::None) => true,
            (Self::Bool(a), Self::Bool(b)) => a == b,
            (Self::Int(a), Self::Int(b)) => a == b,
            (Self::Bool(a), Self::Int(b)) | (Self::Int(b), Self::Bool(a)) => i64::from(*a) == *b,
            (Self::Str(a), Self::Str(b)) => a == b,
            (Self::List(a), Self::List(b)) => {
                a.len() == b.len() && a.iter().zip(b.iter()).all(|(a, b)| a.equals(b))
            }
            _ => false,
        }
    }
}

/// The variables of one function call, or of the whole program.
struct Scope {
    names: RefCell<HashMap<String, ObjectValue>>,
    outer: Option<Rc<Scope>>,
}

impl Scope {
    fn set(&self, name: &str, value: ObjectValue) {
        self.names.borrow_mut().insert(name.into(), value);
    }

    fn get(&self, name: &str) -> Option<ObjectValue> {
        let mut scope = self;
        loop {
            if let Some(value) = scope.names.borrow().get(name) {
                return Some(value.clone());
            }
            scope = scope.outer.as_deref()?;
        }
    }
}

fn text_of(at: usize, value: Option<ObjectValue>) -> Result<Rc<str>, Problem> {
    match value {
        Some(ObjectValue::Str(text)) => Ok(text),
        _ => Err(Problem::new(at, "expected a string")),
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn names(text: &str) -> Vec<String> {
        generate(Path::new("a.pyt"), text)
            .unwrap()
            .into_iter()
            .map(|test| test.name)
            .collect()
    }

    fn problem(text: &str) -> String {
        generate(Path::new("a.pyt"), text)
            .unwrap_err()
            .to_string()
            .lines()
            .next()
            .unwrap()
            .into()
    }

    #[test]
    fn templates_are_filled_in_longest_name_first() {
        let tests = generate(
            Path::new("a.pyt"),
            "t = Template('assign-$id-$opname', '''\n  $id $op 42;\n''')\n\
             t({'op': '<<=', 'id': 'eval', 'opname': 'shleq'}, 'strict')\n",
        );
        let expected = Generated {
            name: "assign-eval-shleq".into(),
            source: "\n  eval <<= 42;\n".into(),
            expectation: Some("strict".into()),
            extra_flags: vec![],
        };
        assert_eq!(tests.unwrap(), [expected]);
    }

    #[test]
    fn an_unsupported_comparison_is_an_error() {
        for operator in ["is", "is not", "<", "<=", ">", ">="] {
            let text = format!("if 'a' {operator} 'b':\n  x = 1\n");
            assert!(
                problem(&text).contains("only ==, !=, in and not in"),
                "{operator}: {}",
                problem(&text)
            );
        }
    }

    /// Regression: these were all false.
    #[test]
    fn equal_values_are_never_unequal() {
        for condition in ["{} == {}", "[{}] == [{}]", "Test in [Test]"] {
            let problem = problem(&format!("if {condition}:\n  pass\n"));
            assert!(problem.contains("comparing dictionaries"), "{problem}");
        }
        assert_eq!(names("if True == 1:\n  Test('a', '', None)\n"), ["a"]);
    }

    #[test]
    fn functions_close_over_what_they_were_made_in() {
        let text = "
def Strict(name, source, allow = True):
  def Make(replacement, expectation):
    if (allow):
      Template('strict-' + name, source)(replacement, expectation)
    elif name == 'b':
      Template('loose-' + name, source)(replacement, expectation);
    else:
      return None
    Template(name, source)(replacement, expectation)
  return Make

for word in ['a', 'b'] + ['c']:
  # A comment
  Strict(word, 'x', word not in ['b', 'c'])({}, None)
for key in {'k': 'v'}.keys() if False else []:
  pass
";
        assert!(
            problem(text).contains("expected"),
            "conditional expressions are none of it"
        );
        let text = text
            .replace(" if False else []", "")
            .replace("{'k': 'v'}", "d")
            .replacen("\ndef", "\nd = {'k': 'v'}\ndef", 1);
        assert_eq!(names(&text), ["strict-a", "a", "loose-b", "b"]);
    }

    #[test]
    fn strings_are_those_of_python_2() {
        let tests = generate(Path::new("a.pyt"), r"Test('a', '\u0061\x61', None)").unwrap();
        assert_eq!(tests[0].source, r"\u0061a");
    }

    #[test]
    fn a_test_may_have_flags() {
        let tests = generate(
            Path::new("a.pyt"),
            "Test('a', 'b', None, extra_flags=['--c'])",
        )
        .unwrap();
        assert_eq!(
            (&*tests[0].extra_flags, &tests[0].expectation),
            (&["--c".to_string()][..], &None)
        );
    }

    #[test]
    fn errors_have_a_position() {
        assert_eq!(
            problem("import os\n"),
            "a.pyt:1:1: 'import' statements are not supported here"
        );
        assert_eq!(
            problem("x = 1\ny(2)\n"),
            "a.pyt:2:1: 'y' is not defined here"
        );
        assert_eq!(
            problem("for x in y\n  z\n"),
            "a.pyt:1:1: expected a line that ends with ':'"
        );
        assert_eq!(
            problem("if 1:\nTest('a', 'b', None)\n"),
            "a.pyt:1:1: expected an indented block below this line"
        );
        assert_eq!(
            problem("x = 1\n  y = 2\n"),
            "a.pyt:2:3: this line's indentation matches no outer block"
        );
        assert_eq!(problem("Test('a')"), "a.pyt:1:1: expected a string");
        assert_eq!(
            problem("def f(a):\n  return a\nf()\n"),
            "a.pyt:3:1: f is missing its argument 'a'"
        );
        assert_eq!(
            problem("x = 'a'\nTest('a', 'b', None, 'c', 'd')")
                .split(": ")
                .last(),
            Some("extra_flags should be a list of strings")
        );
    }

    #[test]
    fn programs_that_do_not_end_are_ended() {
        assert!(problem("def f(x):\n  return f(x)\nf(1)\n").contains("calls nest more than"));
        let mut text = String::from("x = 'aaaaaaaaaaaaaaaa'\ny = [1, 2, 3, 4, 5, 6, 7, 8]\n");
        for _ in 0..30 {
            text.push_str("x = x + x\n");
        }
        assert!(problem(&text).contains("too much text"));
        let [b, c, d] = ["$b", "$c", "$d"].map(|key| key.repeat(10_000));
        let chained =
            format!("Template('t', '$a')({{'a': '{b}', 'b': '{c}', 'c': '{d}'}}, None)\n");
        assert!(problem(&chained).contains("too much text"));
        let deep = format!(
            "{}for i in range:\n  x = [x]\n",
            "x = 1\nrange = [1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 13, 14, 15, 16, 17]\n"
        );
        assert!(problem(&deep).contains("values are nested more than"));
        let mut text = String::from("y = [1, 2, 3, 4, 5, 6, 7, 8]\n");
        for _ in 0..30 {
            text.push_str("y = y + y\n");
        }
        assert!(problem(&text).contains("steps"));
        let deep = "def f():\n ".to_string()
            + &" ".repeat(0)
            + "return 1\n"
            + &(1..200)
                .map(|i| format!("{}if 1:\n", " ".repeat(i - 1)))
                .collect::<String>();
        assert!(
            problem(&deep).contains("nested more than")
                || problem(&deep).contains("indented block")
        );
    }

    proptest! {
        #[test]
        fn any_text_is_run_or_refused(text in any::<String>()) {
            let _ = generate(Path::new("a.pyt"), &text);
        }

        #[test]
        fn any_words_are_run_or_refused(
            words in prop::collection::vec(
                prop::sample::select(vec![
                    "Test", "Template", "(", ")", "'a'", ",", "x", "=", "for", "in", "if", "elif", "else", ":", "\n",
                    "\n ", "\n  ", "def", "f", "return", "[", "]", "{", "}", ".keys()", "+", "==", "None",
                ]),
                0..60,
            )
        ) {
            let _ = generate(Path::new("a.pyt"), &words.join(" "));
        }
    }
}
