//! Evaluates status file conditions, which are Python expressions over a run's variables.

use std::collections::BTreeMap;

use flotilla_messages::suggestion::{hint, nearest};

use crate::syntax::python::expr::ComparisonOperator;
use crate::syntax::python::{ExprKind, PythonExpr, SourceProblem};

/// The value of a variable or subexpression.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ConditionValue {
    /// `True` or `False`.
    Bool(bool),
    /// A string, such as the architecture.
    Text(String),
    /// An integer.
    Int(i64),
    /// Python's `None`, which is equal only to itself.
    None,
    /// A list.
    Many(Vec<ConditionValue>),
    /// A value that never compares equal, such as a float or an object. The field is its Python
    /// truthiness.
    Other(bool),
    /// The result of a subexpression that cannot be evaluated. No variable has this value.
    Unknown(SourceProblem),
}

impl ConditionValue {
    /// Returns whether Python treats the value as true.
    pub fn is_true(&self) -> bool {
        match self {
            Self::Bool(value) | Self::Other(value) => *value,
            Self::Text(text) => !text.is_empty(),
            Self::Int(number) => *number != 0,
            Self::None => false,
            Self::Many(items) => !items.is_empty(),
            // Callers handle `Unknown` separately, so this result is never relied on.
            Self::Unknown(_) => false,
        }
    }

    /// Returns the problem that makes this value, or an element of it, unknown.
    fn unknown(&self) -> Option<SourceProblem> {
        match self {
            Self::Unknown(problem) => Some(problem.clone()),
            Self::Many(items) => items.iter().find_map(Self::unknown),
            _ => None,
        }
    }

    /// Compares as Python's `==` does: values of different types differ, except that `True` equals
    /// 1 and `False` equals 0.
    fn equals(&self, other: &Self) -> bool {
        match (self, other) {
            (Self::Bool(a), Self::Int(b)) | (Self::Int(b), Self::Bool(a)) => i64::from(*a) == *b,
            // Two unknown values may differ, and `Other` is equal to nothing.
            (Self::Unknown(_) | Self::Other(_), _) | (_, Self::Unknown(_) | Self::Other(_)) => {
                false
            }
            (a, b) => a == b,
        }
    }

    fn describe(&self) -> String {
        match self {
            Self::Bool(value) => if *value { "True" } else { "False" }.into(),
            Self::Int(n) => n.to_string(),
            Self::None => "None".into(),
            Self::Text(text) => format!("the string '{text}'"),
            Self::Many(_) => "a list".into(),
            Self::Other(_) => "an unsupported value".into(),
            Self::Unknown(_) => "unknown".into(),
        }
    }
}

impl From<bool> for ConditionValue {
    fn from(value: bool) -> Self {
        Self::Bool(value)
    }
}

impl From<&str> for ConditionValue {
    fn from(value: &str) -> Self {
        Self::Text(value.into())
    }
}

/// The variables available to conditions. `variant` is not among them: a condition that uses it is
/// evaluated once per variant.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ConditionVariables {
    values: BTreeMap<String, ConditionValue>,
    lenient: bool,
    /// Extra text for the error about an unknown name.
    explanation: Option<&'static str>,
}

impl ConditionVariables {
    /// Switches to lenient evaluation, in which unsupported parts of a condition evaluate to
    /// unknown instead of failing. Used for trees that are newer than the supported versions.
    pub fn allow_unknown(&mut self) {
        self.lenient = true;
    }

    /// Sets the explanation added to the error for an unknown name when there is no similar name to
    /// suggest.
    pub fn explain_unknown(&mut self, explanation: &'static str) {
        self.explanation = Some(explanation);
    }

    /// Returns whether evaluation is [lenient](Self::allow_unknown).
    pub fn allows_unknown(&self) -> bool {
        self.lenient
    }

    /// Sets a name's value, replacing any earlier value.
    pub fn set(&mut self, name: impl Into<String>, value: impl Into<ConditionValue>) {
        self.values.insert(name.into(), value.into());
    }

    /// Removes a name whose value is not known.
    pub fn forget(&mut self, name: &str) {
        self.values.remove(name);
    }

    /// Defines each name as a constant that evaluates to the name itself, so that conditions like
    /// `arch == x64` work.
    pub fn define_constants<'a>(&mut self, names: impl IntoIterator<Item = &'a str>) {
        for name in names {
            self.set(name, name);
        }
    }

    /// Returns a name's value.
    pub fn get(&self, name: &str) -> Option<&ConditionValue> {
        self.values.get(name)
    }

    /// Returns whether Python treats a name's value as true, or `None` if the name has no value.
    pub fn holds(&self, name: &str) -> Option<bool> {
        self.get(name).map(ConditionValue::is_true)
    }

    /// Evaluates a condition as Python does, with short-circuit evaluation: operands that are not
    /// reached are not checked.
    ///
    /// In lenient evaluation, anything unsupported is unknown. `unknown and False` is false and
    /// `unknown or True` is true. `not unknown` and comparisons with an unknown value are unknown,
    /// but `in` and `not in` can still find a known element.
    ///
    /// # Errors
    /// A name without a value, an expression that is not a condition, or a result that is neither
    /// `True` nor `False` (V8: "Make sure expressions evaluate to boolean values").
    pub fn evaluate(
        &self,
        condition: &PythonExpr,
        variant: Option<&str>,
    ) -> Result<ConditionResult, SourceProblem> {
        let problem = match (Evaluation {
            variables: self,
            variant,
        })
        .value(condition)
        {
            Ok(ConditionValue::Bool(value)) => return Ok(ConditionResult::Known(value)),
            Ok(ConditionValue::Unknown(problem)) => return Ok(ConditionResult::Unknown(problem)),
            Err(EvaluationAbort::NeedsVariant) => return Ok(ConditionResult::NeedsVariant),
            Ok(value) => condition.problem(format!(
                "the condition is {}, neither True nor False",
                value.describe()
            )),
            Err(EvaluationAbort::Problem(problem)) => problem,
        };
        if self.lenient {
            Ok(ConditionResult::Unknown(problem))
        } else {
            Err(problem)
        }
    }
}

/// The result of evaluating a condition.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ConditionResult {
    /// The condition's value in the given variant, or in every variant if none was given.
    Known(bool),
    /// The condition's value is unknown because of this problem.
    Unknown(SourceProblem),
    /// Evaluation reached the name `variant`, and no variant was given.
    NeedsVariant,
}

enum EvaluationAbort {
    NeedsVariant,
    Problem(SourceProblem),
}

impl EvaluationAbort {
    fn at(expr: &PythonExpr, message: impl Into<String>) -> Self {
        Self::Problem(SourceProblem::new(expr.at, message))
    }
}

struct Evaluation<'a> {
    variables: &'a ConditionVariables,
    variant: Option<&'a str>,
}

impl Evaluation<'_> {
    /// Evaluates an expression. In lenient evaluation, a problem becomes an unknown value. The
    /// recursion depth is bounded by the parser's nesting limit.
    fn value(&self, expr: &PythonExpr) -> Result<ConditionValue, EvaluationAbort> {
        match self.evaluate_node(expr) {
            Err(EvaluationAbort::Problem(problem)) if self.variables.lenient => {
                Ok(ConditionValue::Unknown(problem))
            }
            value => value,
        }
    }

    fn evaluate_node(&self, expr: &PythonExpr) -> Result<ConditionValue, EvaluationAbort> {
        Ok(match &expr.kind {
            ExprKind::Str(text) => ConditionValue::Text(text.clone()),
            ExprKind::Int(n) => ConditionValue::Int(*n),
            ExprKind::Name(name) => return self.name(name, expr),
            ExprKind::List(items) | ExprKind::Tuple(items) | ExprKind::Set(items) => {
                ConditionValue::Many(
                    items
                        .iter()
                        .map(|item| self.value(item))
                        .collect::<Result<_, _>>()?,
                )
            }
            ExprKind::Not(operand) => match self.value(operand)? {
                ConditionValue::Unknown(problem) => ConditionValue::Unknown(problem),
                value => ConditionValue::Bool(!value.is_true()),
            },
            ExprKind::And(operands) => return self.short_circuit(operands, false),
            ExprKind::Or(operands) => return self.short_circuit(operands, true),
            ExprKind::Compare(first, rest) => {
                let mut left = self.value(first)?;
                let mut unknown = None;
                for (comparison, operand) in rest {
                    let right = self.value(operand)?;
                    match compare(&left, *comparison, &right, operand)? {
                        ConditionValue::Bool(false) => return Ok(ConditionValue::Bool(false)),
                        ConditionValue::Unknown(problem) => unknown = Some(problem),
                        _ => {}
                    }
                    left = right;
                }
                unknown.map_or(ConditionValue::Bool(true), ConditionValue::Unknown)
            }
            ExprKind::Dict(_)
            | ExprKind::Sum(_)
            | ExprKind::Index(..)
            | ExprKind::Call(..)
            | ExprKind::Named(..)
            | ExprKind::Attribute(..) => {
                return Err(EvaluationAbort::at(
                    expr,
                    "expected a condition: names, strings and comparisons, joined by 'and', 'or' and 'not'",
                ));
            }
        })
    }

    /// Evaluates `and` (`decides` is false) or `or` (`decides` is true). Returns the first operand
    /// whose truth is `decides`, otherwise the last operand. The result is unknown if no operand
    /// decides and any of them is unknown.
    fn short_circuit(
        &self,
        operands: &[PythonExpr],
        decides: bool,
    ) -> Result<ConditionValue, EvaluationAbort> {
        let mut last = ConditionValue::Bool(!decides);
        let mut unknown = None;
        for operand in operands {
            match self.value(operand)? {
                ConditionValue::Unknown(problem) => unknown = unknown.or(Some(problem)),
                value if value.is_true() == decides => return Ok(value),
                value => last = value,
            }
        }
        Ok(unknown.map_or(last, ConditionValue::Unknown))
    }

    fn name(&self, name: &str, expr: &PythonExpr) -> Result<ConditionValue, EvaluationAbort> {
        match (self.variables.values.get(name), name) {
            (Some(variable), _) => Ok(variable.clone()),
            (None, "True") => Ok(ConditionValue::Bool(true)),
            (None, "False") => Ok(ConditionValue::Bool(false)),
            (None, "None") => Ok(ConditionValue::None),
            (None, "variant") => self
                .variant
                .map(ConditionValue::from)
                .ok_or(EvaluationAbort::NeedsVariant),
            (None, _) => {
                let known = self
                    .variables
                    .values
                    .keys()
                    .map(String::as_str)
                    .chain(["variant"]);
                let advice = match (nearest(name, known), self.variables.explanation) {
                    (None, Some(explanation)) => format!("; {explanation}"),
                    (similar, _) => hint(similar),
                };
                Err(EvaluationAbort::at(
                    expr,
                    format!("unknown name '{name}'{advice}"),
                ))
            }
        }
    }
}

fn compare(
    left: &ConditionValue,
    comparison: ComparisonOperator,
    right: &ConditionValue,
    at: &PythonExpr,
) -> Result<ConditionValue, EvaluationAbort> {
    let contains = || match (left, right) {
        (left, ConditionValue::Many(items)) => Ok(items.iter().any(|item| item.equals(left))),
        // `(x64)` is a string, not a tuple, so `arch in (x64)` is a substring search. V8's files
        // contain such conditions.
        (ConditionValue::Text(part), ConditionValue::Text(text)) => Ok(text.contains(part)),
        (_, ConditionValue::Text(_)) => Err(EvaluationAbort::at(
            at,
            format!("'in' cannot search a string for {}", left.describe()),
        )),
        _ => Err(EvaluationAbort::at(
            at,
            format!(
                "'in' expects a string or a list on its right, found {}",
                right.describe()
            ),
        )),
    };
    if let Some(problem) = left.unknown().or_else(|| right.unknown()) {
        // A known element can match even if other elements are unknown.
        let found = matches!(right, ConditionValue::Many(items) if items.iter().any(|item| item.equals(left)));
        return Ok(match comparison {
            ComparisonOperator::In if found => ConditionValue::Bool(true),
            ComparisonOperator::NotIn if found => ConditionValue::Bool(false),
            _ => ConditionValue::Unknown(problem),
        });
    }
    let order = || match (left, right) {
        (ConditionValue::Text(left), ConditionValue::Text(right)) => Ok(left.cmp(right)),
        (ConditionValue::Int(left), ConditionValue::Int(right)) => Ok(left.cmp(right)),
        (ConditionValue::Bool(left), ConditionValue::Bool(right)) => Ok(left.cmp(right)),
        _ => {
            let message = format!(
                "cannot compare {} with {}",
                left.describe(),
                right.describe()
            );
            Err(EvaluationAbort::at(at, message))
        }
    };
    let holds = match comparison {
        ComparisonOperator::Equal => left.equals(right),
        ComparisonOperator::NotEqual => !left.equals(right),
        ComparisonOperator::Is => left == right,
        ComparisonOperator::IsNot => left != right,
        ComparisonOperator::Less => order()?.is_lt(),
        ComparisonOperator::LessOrEqual => order()?.is_le(),
        ComparisonOperator::Greater => order()?.is_gt(),
        ComparisonOperator::GreaterOrEqual => order()?.is_ge(),
        ComparisonOperator::In => contains()?,
        ComparisonOperator::NotIn => !contains()?,
    };
    Ok(ConditionValue::Bool(holds))
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use proptest::prelude::*;

    use super::*;
    use crate::syntax::python::parse;

    fn variables() -> ConditionVariables {
        let mut variables = ConditionVariables::default();
        variables.define_constants(["x64", "arm", "arm64", "jitless", "stress", "default"]);
        variables.set("arch", "x64");
        variables.set("asan", false);
        variables.set("lite", true);
        variables.set("ALWAYS", true);
        variables.set(
            "several",
            ConditionValue::Many(vec!["x64".into(), ConditionValue::Int(1)]),
        );
        variables.set("odd", ConditionValue::Other(true));
        variables
    }

    fn evaluate(condition: &str, variant: Option<&str>) -> Result<ConditionResult, SourceProblem> {
        variables().evaluate(&parse(condition).unwrap(), variant)
    }

    #[test]
    fn conditions_hold_as_in_python() {
        for (condition, holds) in [
            ("ALWAYS", true),
            ("arch == x64", true),
            ("arch == 'x64' and not asan", true),
            ("arch in (arm, x64)", true),
            ("arch not in [arm, arm64]", true),
            ("arch in (x64)", true),
            ("arch in (arm64)", false),
            ("(asan or lite) and (arch != x64 or lite)", true),
            ("asan == arm", false),
            ("asan == False", true),
            ("lite == 1", true),
            ("not arch", false),
            ("arch == x64 == x64", true),
            ("arch == x64 != arm64", true),
            ("lite is True", true),
            ("lite is not False and asan is False", true),
            ("lite is 1", false),
            ("arch < x64 or arch > arm64", true),
            ("arch <= x64 and arch >= x64", true),
            ("x64 in several", true),
            ("not several", false),
            ("not odd", false),
            ("odd == odd", false),
        ] {
            assert_eq!(
                evaluate(condition, None),
                Ok(ConditionResult::Known(holds)),
                "{condition}"
            );
        }
    }

    #[test]
    fn a_condition_that_reaches_variant_needs_one() {
        assert_eq!(
            evaluate("variant == jitless", None),
            Ok(ConditionResult::NeedsVariant)
        );
        assert_eq!(
            evaluate("variant == jitless", Some("jitless")),
            Ok(ConditionResult::Known(true))
        );
        assert_eq!(
            evaluate("variant in [jitless, stress]", Some("default")),
            Ok(ConditionResult::Known(false))
        );
        assert_eq!(
            evaluate("lite or variant == jitless", None),
            Ok(ConditionResult::Known(true)),
            "short circuit"
        );
        assert_eq!(
            evaluate("asan and variant == jitless", None),
            Ok(ConditionResult::Known(false)),
            "short circuit"
        );
    }

    #[test]
    fn invalid_conditions_are_refused_with_their_position() {
        for (condition, at, message) in [
            (
                "arch",
                0,
                "the condition is the string 'x64', neither True nor False",
            ),
            (
                "lite and default",
                0,
                "the condition is the string 'default', neither True nor False",
            ),
            (
                "lite and ach == x64",
                9,
                "unknown name 'ach'; did you mean 'arch'?",
            ),
            (
                "arch in lite",
                8,
                "'in' expects a string or a list on its right, found True",
            ),
            ("lite in arch", 8, "'in' cannot search a string for True"),
            (
                "f(x)",
                0,
                "expected a condition: names, strings and comparisons, joined by 'and', 'or' and 'not'",
            ),
        ] {
            assert_eq!(
                evaluate(condition, None),
                Err(SourceProblem::new(at, message)),
                "{condition}"
            );
        }
        assert_eq!(
            evaluate("asan and nonsense", None),
            Ok(ConditionResult::Known(false)),
            "not reached, not looked at"
        );
    }

    fn lenient(condition: &str, variant: Option<&str>) -> ConditionResult {
        let mut variables = variables();
        variables.allow_unknown();
        variables.set("nothing", ConditionValue::None);
        variables
            .evaluate(&parse(condition).unwrap(), variant)
            .unwrap()
    }

    #[test]
    fn what_is_unknown_decides_nothing_in_a_newer_tree() {
        for (condition, holds) in [
            ("brand_new and asan", false),
            ("asan and brand_new", false),
            ("brand_new or lite", true),
            ("lite or brand_new", true),
            ("arch in (brand_new, x64)", true),
            ("arch not in (brand_new, x64)", false),
            ("arch == x64 and not (brand_new and asan)", true),
            ("arch == arm == brand_new", false),
            ("nothing == x64", false),
            ("nothing != x64", true),
        ] {
            assert_eq!(
                lenient(condition, None),
                ConditionResult::Known(holds),
                "{condition}"
            );
        }
        for (condition, name) in [
            ("brand_new", "brand_new"),
            ("not brand_new", "brand_new"),
            ("lite and brand_new", "brand_new"),
            ("brand_new or asan", "brand_new"),
            ("arch == brand_new", "brand_new"),
            ("arch in (arm, brand_new)", "brand_new"),
            ("brand_new in (arm, x64)", "brand_new"),
            ("brand_new == brand_new", "brand_new"),
            ("not (one or two)", "one"),
        ] {
            let ConditionResult::Unknown(problem) = lenient(condition, None) else {
                panic!("{condition}")
            };
            assert!(
                problem
                    .message
                    .starts_with(&format!("unknown name '{name}'")),
                "{condition}: {}",
                problem.message
            );
        }
        assert_matches!(
            lenient("f(x)", None),
            ConditionResult::Unknown(_),
            "what is no condition here may be one there"
        );
        assert_matches!(lenient("arch", None), ConditionResult::Unknown(_));
    }

    #[test]
    fn an_unknown_condition_still_asks_for_the_variant() {
        assert_eq!(
            lenient("brand_new and variant == stress", None),
            ConditionResult::NeedsVariant
        );
        assert_eq!(
            lenient("brand_new and variant == stress", Some("default")),
            ConditionResult::Known(false)
        );
        assert_matches!(
            lenient("brand_new and variant == stress", Some("stress")),
            ConditionResult::Unknown(_)
        );
        assert_eq!(
            lenient("variant == brand_new", None),
            ConditionResult::NeedsVariant
        );
    }

    proptest! {
        #[test]
        fn any_expression_has_a_truth_or_a_problem(text in "[a-z()\\[\\] ='!,]{0,40}") {
            if let Ok(expr) = parse(&text) {
                let _ = variables().evaluate(&expr, Some("stress"));
                let mut lenient = variables();
                lenient.allow_unknown();
                prop_assert!(lenient.evaluate(&expr, Some("stress")).is_ok());
            }
        }
    }
}
