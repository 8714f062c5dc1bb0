//! The parts of a test's stable identity, as reports and the history use it.

/// The details that follow the variant in an identity: test262's strict half, and Node's module beside a script.
const DETAILS: [&str; 2] = ["strict", "mjs"];

/// The parts of a stable identity such as `mjsunit/a.VariantProc-stress-0`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Name<'a> {
    /// `mjsunit/a`
    pub path: &'a str,
    pub variant: &'a str,
    /// The text after the variant, or an empty string.
    pub more: &'a str,
}

impl<'a> Name<'a> {
    /// Splits an identity.
    pub fn of(id: &'a str) -> Self {
        let Some((path, rest)) = id.rsplit_once(".VariantProc-") else {
            return Self {
                path: id,
                variant: "",
                more: "",
            };
        };
        let (variant, more) = rest.split_once('.').unwrap_or((rest, ""));
        // Cut off the variant's number within the run.
        let variant = variant
            .rsplit_once('-')
            .map_or(variant, |(variant, _)| variant);
        Self {
            path,
            variant,
            more,
        }
    }

    /// The variant as `--variants` names it, without a detail.
    pub fn plain_variant(&self) -> String {
        let is_name = |part: &&str| !DETAILS.contains(part) && part.parse::<u32>().is_err();
        self.variant
            .split('-')
            .take_while(is_name)
            .collect::<Vec<_>>()
            .join("-")
    }

    /// The part of the printed name in brackets, such as `stress` or `default, strict`, as far as the identity has it.
    pub fn variation(&self) -> String {
        match self
            .variant
            .rsplit_once('-')
            .filter(|(_, detail)| DETAILS.contains(detail))
        {
            Some((variant, detail)) => format!("{variant}, {detail}"),
            None => self.variant.to_owned(),
        }
    }
}
