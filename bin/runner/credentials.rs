//! Keeps the credentials of `[remote]` from other servers, and out of messages.

use toml::{Table, Value};

use crate::options::ConfigError;
use crate::runner::elsewhere::RemoteUrl;

/// Removes `[remote]` from all layers below one that names another server. `section` has the settings of a layer.
pub fn keep_with_their_server(layers: &mut [Table], section: &str) {
    let mut known = None;
    for at in 0..layers.len() {
        let url = layers[at]
            .get(section)
            .and_then(|settings| settings.get("remote")?.get("url")?.as_str());
        let Some(url) = url.and_then(|url| url.parse::<RemoteUrl>().ok()) else {
            continue;
        };
        if known
            .replace(url.clone())
            .is_some_and(|known| !known.is_same_server(&url))
        {
            let below = layers[..at]
                .iter_mut()
                .filter_map(|layer| layer.get_mut(section));
            below
                .filter_map(Value::as_table_mut)
                .for_each(|settings| drop(settings.remove("remote")));
        }
    }
}

/// Whether the text of a file may have credentials.
pub fn are_in(text: &str) -> bool {
    let mut lines = text
        .lines()
        .filter(|line| !line.trim_start().starts_with('#'));
    lines.any(|line| line.contains("headers") || line.contains("grpc") && line.contains('@'))
}

/// Returns an error with its place, but without any value.
pub fn without_values(error: ConfigError) -> ConfigError {
    let cleaned = |detail: String| {
        let is_excerpt = |line: &&str| {
            line.trim_start_matches(|c: char| c == ' ' || c.is_ascii_digit())
                .starts_with('|')
        };
        let unquoted = |line: &str| match line.find('"').zip(line.rfind('"')) {
            Some((first, last)) => format!("{}...{}", &line[..=first], &line[last..]),
            None => line.into(),
        };
        detail
            .lines()
            .filter(|line| !is_excerpt(line))
            .map(unquoted)
            .collect::<Vec<_>>()
            .join(": ")
    };
    match error {
        ConfigError::Content { path, detail } => ConfigError::Content {
            path,
            detail: cleaned(detail),
        },
        ConfigError::Variable { name, detail, .. } if name.contains("__REMOTE") => {
            ConfigError::Variable {
                name,
                value: "...".into(),
                detail: cleaned(detail),
            }
        }
        error => error,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Regression: only `--remote` dropped them, but not a profile, a tree's file or a variable.
    #[test]
    fn headers_do_not_follow_a_change_of_the_server() {
        for (url, is_kept) in [
            ("grpcs://a/other", true),
            ("grpc://a", false),
            ("grpcs://b", false),
        ] {
            let texts = [
                "s.remote = { url = 'grpcs://a', headers.key = 'secret' }",
                &format!("s.remote.url = '{url}'"),
            ];
            let mut layers = texts.map(|text| text.parse::<Table>().unwrap());
            keep_with_their_server(&mut layers, "s");
            assert_eq!(layers[0].to_string().contains("secret"), is_kept, "{url}");
        }
    }
}
