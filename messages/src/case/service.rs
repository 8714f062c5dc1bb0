//! Servers that tests need, and how tests learn their ports and certificates.

use serde::{Deserialize, Serialize};

use crate::{Arg, Part, SetupCommand, TestCase};

/// A server that runs on each machine from the first test that needs it to the end of the run or job.
///
/// The machine chooses free ports on loopback. They replace the [placeholders](port_placeholder) in the commands and the
/// files of the service and of its tests, and both get them as [variables](port_variable).
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Service {
    /// The command, with the time within which all ports must answer. A program without a directory is looked for on the
    /// machine that runs it.
    pub command: SetupCommand,
    /// The number of ports, from 1 to [`Self::MAX_PORTS`].
    pub ports: usize,
    /// The text of a file, such as a configuration, for which [`Arg::Compiled`] stands in the command.
    pub file: Option<String>,
    /// Whether the machine creates a throwaway certificate for loopback, whose path replaces [`CERTIFICATE`]. Its private key
    /// is in the file with that path and [`KEY_SUFFIX`].
    pub has_certificate: bool,
    /// A request to which each port must react after each test, in any way. Without one, it only has to accept a connection.
    pub request: Option<String>,
}

impl Service {
    /// The most ports of one service.
    pub const MAX_PORTS: usize = 16;
}

/// The placeholder for the path of a service's certificate, in PEM.
pub const CERTIFICATE: &str = "%{certificate}";
/// What is appended to that path for the private key.
pub const KEY_SUFFIX: &str = ".key";

/// Returns the text that stands for the port with this index: `%{port-1}` for 0.
pub fn port_placeholder(index: usize) -> String {
    format!("%{{port-{}}}", index + 1)
}

/// Returns the name of the variable that has the port with this index: `FLOTILLA_PORT`, `FLOTILLA_PORT_2` and so on.
pub fn port_variable(index: usize) -> String {
    match index {
        0 => "FLOTILLA_PORT".into(),
        _ => format!("FLOTILLA_PORT_{}", index + 1),
    }
}

/// How tests reach a service that a machine has started.
#[derive(Clone, Debug)]
pub struct ServiceAccess {
    /// The ports on loopback.
    pub ports: Vec<u16>,
    /// The path of the certificate, with slashes on every system.
    pub certificate: Option<String>,
}

impl ServiceAccess {
    /// Replaces the placeholders in a text.
    pub fn fill(&self, text: &mut String) {
        for (index, port) in self.ports.iter().enumerate() {
            *text = text.replace(&port_placeholder(index), &port.to_string());
        }
        if let Some(path) = &self.certificate {
            *text = text.replace(CERTIFICATE, path);
        }
    }

    /// Returns a command that knows the ports.
    pub fn told_command(&self, command: &SetupCommand) -> SetupCommand {
        let mut command = command.clone();
        self.fill_args(&mut command.args);
        command.env.extend(self.variables());
        command
    }

    /// Returns a test that knows the ports.
    pub fn told_case(&self, case: &TestCase) -> TestCase {
        let mut case = case.clone();
        self.fill_args(&mut case.args);
        for value in case.env.values_mut() {
            self.fill(value);
        }
        case.env.extend(self.variables());
        for part in case.recipe.iter_mut().flat_map(|recipe| &mut recipe.parts) {
            if let Part::Text(text) = part {
                self.fill(text);
            }
        }
        case
    }

    fn fill_args(&self, args: &mut [Arg]) {
        for arg in args {
            match arg {
                Arg::Text(text) => self.fill(text),
                Arg::Embedded { before, after, .. } => {
                    self.fill(before);
                    self.fill(after);
                }
                Arg::Path(_) | Arg::Compiled | Arg::Harness => {}
            }
        }
    }

    fn variables(&self) -> impl Iterator<Item = (String, String)> {
        let ports = self.ports.iter().enumerate();
        ports.map(|(index, port)| (port_variable(index), port.to_string()))
    }
}
