//! Texts that stdout must and must not contain (V8 5.4 `test/promises-aplus/testcfg.py`).

use super::exit::exit_failure;
use super::printed::Printed;
use super::text::quoted;
use super::too_long::TooLong;
use flotilla_messages::outcome::Exit;

/// Why the output is wrong, if it is.
pub(super) fn failure(
    exit: Exit,
    stdout: &Printed<'_>,
    required: &[String],
    forbidden: &[String],
) -> Result<Option<String>, TooLong> {
    if let Some(why) = exit_failure(exit) {
        return Ok(Some(why));
    }
    for phrase in required {
        if !stdout.says(phrase)? {
            return Ok(Some(format!("the output lacks {}", quoted(Some(phrase)))));
        }
    }
    for phrase in forbidden {
        if stdout.says(phrase)? {
            return Ok(Some(format!("the output says {}", quoted(Some(phrase)))));
        }
    }
    Ok(None)
}

#[cfg(test)]
mod tests {
    use super::*;
    use flotilla_messages::outcome::Captured;

    #[test]
    fn what_is_said_decides() {
        let why = |stdout: &str, code| {
            let stdout = Captured::whole(stdout);
            let required = ["All run.".into()];
            let forbidden = ["FAIL:".into()];
            failure(
                Exit::Code(code),
                &Printed::new(&stdout, None),
                &required,
                &forbidden,
            )
            .unwrap()
        };
        assert_eq!(why("x\nAll run.\n", 0), None);
        assert_eq!(why("x\n", 0).unwrap(), "the output lacks \"All run.\"");
        assert_eq!(
            why("FAIL: x\nAll run.", 0).unwrap(),
            "the output says \"FAIL:\""
        );
        assert!(why("All run.", 1).is_some());
    }
}
