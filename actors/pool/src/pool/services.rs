//! Starts each [`TestService`] before the first test that needs it, and stops it when the pool stops.

use std::io::{self, ErrorKind, Read, Write};
use std::net::{Ipv4Addr, SocketAddr, TcpListener, TcpStream};
use std::path::PathBuf;
use std::sync::Arc;
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

use flotilla_messages::recipe::escape_js_string;
use flotilla_messages::service::{KEY_SUFFIX, ServiceAccess, port_placeholder};
use flotilla_messages::{CommandArg, LeaseId, OperatingSystem, TestService, shell_words};
use flotilla_os::process::{
    LaunchSpec, ProcessError, ProcessLauncher, ProcessLimits, ProcessSlot, StopSwitch, StopUrgency,
    scratch,
};
use flotilla_os::{WriteRoot, lock};

use super::once_map::OnceMap;
use super::prerequisites::output_tail;
use super::settings::PoolSettings;

/// The interval at which a starting service's ports are polled.
const POLL_INTERVAL: Duration = Duration::from_millis(10);
/// The timeout for connecting to a port, and again for its response.
const PROBE_TIMEOUT: Duration = Duration::from_secs(10);
/// The maximum number of attempts to start a service that exits before it is ready. Retrying helps
/// if another program took one of the chosen ports before the service could bind it.
const MAX_STARTS: usize = 3;
/// The limits for a service's process. Its output is only used to explain why it exited.
const LIMITS: ProcessLimits = ProcessLimits::new(Duration::MAX, 16 << 10);
/// Every process is marked with the ID of its lease. Services have no lease, so they use this ID,
/// which no test gets.
pub(super) const LEASE: LeaseId = LeaseId(u64::MAX);

/// Why the tests of a service have no verdict on this machine.
#[derive(Clone, Debug, thiserror::Error)]
#[error("the service `{command}` {why}")]
pub struct ServiceError {
    command: String,
    why: String,
}

impl ServiceError {
    fn new(service: &TestService, why: String) -> Self {
        let words = shell_words::words(service.command.relative_argv());
        Self {
            command: String::from_utf8_lossy(&words).replace(&port_placeholder(0), "{port}"),
            why,
        }
    }
}

/// A service's process. When this is dropped, it is stopped like an interrupted test, so that it
/// can clean up.
struct Server {
    access: ServiceAccess,
    switch: Arc<StopSwitch>,
    /// The thread that supervises the process. It returns a description of how the process exited.
    thread: Option<JoinHandle<String>>,
}

impl Server {
    /// Starts the process on free ports.
    fn spawn(service: &TestService, pool_settings: &PoolSettings) -> io::Result<Self> {
        let ports = free_ports(service.ports)?;
        let name = format!("service-{}", ports.first().unwrap_or(&0));
        let mut certificate = None;
        if service.has_certificate {
            certificate = Some(write_certificate(&name, pool_settings)?);
        }
        let access = ServiceAccess { ports, certificate };
        let mut command = access.fill_command(&service.command);
        if let Some(text) = &service.file {
            let file = write_file(&name, &filled_config(text, &access), pool_settings)?;
            for arg in command
                .args
                .iter_mut()
                .filter(|arg| **arg == CommandArg::Compiled)
            {
                *arg = CommandArg::Text(file.to_string_lossy().into_owned());
            }
        }
        let switch = Arc::new(StopSwitch::new()?);
        let process_slot = ProcessSlot::new()?.unviewed();
        let launcher = pool_settings.launcher.clone();
        let argv = command.argv(launcher.root(), &pool_settings.builtin);
        let marker = pool_settings.run.value(LEASE);
        let stop = Arc::clone(&switch);
        let supervise = move || {
            let env = command.env_at(launcher.root());
            let launch = LaunchSpec::plain(&argv, &env, &command.unset_env, &marker);
            run_to_end(process_slot, &launcher, launch, &stop)
                .unwrap_or_else(|error| format!("cannot run: {error}"))
        };
        let thread = thread::Builder::new()
            .name("service".into())
            .spawn(supervise)?;
        Ok(Self {
            access,
            switch,
            thread: Some(thread),
        })
    }

    fn has_ended(&self) -> bool {
        self.thread.as_ref().is_none_or(JoinHandle::is_finished)
    }

    /// Whether the process is running and all its ports accept connections.
    fn listens(&self) -> bool {
        all_answer(&self.access.ports, None) && !self.has_ended()
    }

    /// Stops the process if it is still running, and waits for it. Returns a description of how it
    /// exited.
    fn stop(&mut self) -> String {
        self.switch.stop(StopUrgency::Terminate);
        let ended = self.thread.take().and_then(|thread| thread.join().ok());
        ended.unwrap_or_default()
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        self.stop();
    }
}

fn all_answer(ports: &[u16], request: Option<&str>) -> bool {
    ports.iter().all(|port| probe(*port, request).is_ok())
}

/// Connects to a port and, if there is a `request`, waits for any response to it. Connecting alone
/// is not enough, because a hung server still accepts connections.
fn probe(port: u16, request: Option<&str>) -> io::Result<()> {
    let address = SocketAddr::from((Ipv4Addr::LOCALHOST, port));
    let mut stream = TcpStream::connect_timeout(&address, PROBE_TIMEOUT)?;
    let Some(request) = request else {
        return Ok(());
    };
    stream.set_read_timeout(Some(PROBE_TIMEOUT))?;
    stream.write_all(request.as_bytes())?;
    match stream.read(&mut [0; 1024]) {
        Err(error) if matches!(error.kind(), ErrorKind::WouldBlock | ErrorKind::TimedOut) => {
            Err(error)
        }
        // Closing the connection also counts as a response, since that is how a TLS port reacts to
        // the request.
        _ => Ok(()),
    }
}

/// Runs a service's process to completion. Returns how it exited, followed by the tail of its
/// output.
fn run_to_end(
    mut process_slot: ProcessSlot,
    launcher: &ProcessLauncher,
    launch: LaunchSpec<'_>,
    switch: &StopSwitch,
) -> Result<String, ProcessError> {
    let ended = process_slot.run(launcher, launch, LIMITS, switch)?;
    let how = if ended.stopped {
        "was killed".to_owned()
    } else {
        ended.output.exit.verb_phrase()
    };
    Ok(how + &output_tail(&ended.output))
}

/// Returns ports on loopback that were free a moment ago.
fn free_ports(count: usize) -> io::Result<Vec<u16>> {
    // Keep every listener open until the last port is chosen, so that the ports are distinct.
    let mut listeners = Vec::new();
    let mut ports = Vec::new();
    for _ in 0..count.min(TestService::MAX_PORTS) {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0))?;
        ports.push(listener.local_addr()?.port());
        listeners.push(listener);
    }
    Ok(ports)
}

/// Creates a self-signed certificate for loopback and its key. Returns the path of the certificate.
fn write_certificate(name: &str, pool_settings: &PoolSettings) -> io::Result<String> {
    let hosts = ["localhost".into(), Ipv4Addr::LOCALHOST.to_string()];
    let created = rcgen::generate_simple_self_signed(hosts).map_err(io::Error::other)?;
    let name = format!("{name}.pem");
    let key = created.signing_key.serialize_pem();
    write_file(&format!("{name}{KEY_SUFFIX}"), &key, pool_settings)?;
    let path = write_file(&name, &created.cert.pem(), pool_settings)?;
    Ok(OperatingSystem::HOST
        .with_slashes(&path.to_string_lossy())
        .into())
}

/// Fills in the placeholders in a service's configuration file. The certificate path is escaped
/// because it appears inside a string literal.
fn filled_config(text: &str, access: &ServiceAccess) -> String {
    let mut access = access.clone();
    if let Some(path) = &mut access.certificate {
        *path = String::from_utf8_lossy(&escape_js_string(path.as_bytes())).into_owned();
    }
    let mut text = text.to_owned();
    access.fill(&mut text);
    text
}

/// Writes a file of a service, and returns its path.
fn write_file(name: &str, text: &str, pool_settings: &PoolSettings) -> io::Result<PathBuf> {
    scratch::make(&pool_settings.scratch)?;
    WriteRoot::open(&pool_settings.scratch)?.replace(name.as_ref(), text.as_bytes())?;
    Ok(pool_settings.scratch.join(name))
}

/// Starts a service, and waits until it is ready. Returns `None` if `switch` is raised meanwhile.
fn start(
    service: &TestService,
    pool_settings: &PoolSettings,
    switch: &StopSwitch,
) -> Option<ServiceState> {
    let timeout = service.command.timeout;
    let mut how = String::new();
    for _ in 0..MAX_STARTS {
        let mut server = match Server::spawn(service, pool_settings) {
            Ok(server) => server,
            Err(error) => {
                return Some(ServiceState::Failed(format!(
                    "cannot start on loopback: {error}"
                )));
            }
        };
        let begun = Instant::now();
        while !server.has_ended() {
            if server.listens() {
                return Some(ServiceState::Running(server));
            }
            if switch.is_raised() {
                return None;
            }
            if begun.elapsed() > timeout {
                let seconds = timeout.as_secs_f64();
                let how = server.stop();
                return Some(ServiceState::Failed(format!(
                    "did not answer on its ports within {seconds} s, and {how}"
                )));
            }
            thread::sleep(POLL_INTERVAL);
        }
        how = server.stop();
    }
    Some(ServiceState::Failed(how))
}

/// The state of a service that has been started.
enum ServiceState {
    Running(Server),
    /// The service is not running. The message reads well after the service's name.
    Failed(String),
}

/// The services needed by a pool's tests. A failed service is not restarted, because its tests
/// might see different state.
#[derive(Default)]
pub(super) struct ServiceManager {
    states: OnceMap<TestService, ServiceState>,
}

impl ServiceManager {
    /// Returns how to reach a service, starting it if necessary. Blocks while another thread starts
    /// it. Returns `None` if `switch` is raised in the meantime.
    pub(super) fn ensure_started(
        &self,
        service: &TestService,
        pool_settings: &PoolSettings,
        switch: &StopSwitch,
    ) -> Option<Result<ServiceAccess, ServiceError>> {
        let state = self.states.cell(service);
        let mut state = lock(&state);
        if state.is_none() {
            *state = start(service, pool_settings, switch);
        }
        Some(match state.as_ref()? {
            ServiceState::Running(server) => Ok(server.access.clone()),
            ServiceState::Failed(why) => Err(ServiceError::new(service, why.clone())),
        })
    }

    /// Checks that a service still responds, which shows that it was available to the test that
    /// just finished. If it doesn't, stops it for the rest of the run.
    pub(super) fn check_or_stop(&self, service: &TestService) -> Result<(), ServiceError> {
        let state = self.states.cell(service);
        let ports = match &*lock(&state) {
            Some(ServiceState::Running(server)) => server.access.ports.clone(),
            _ => Vec::new(),
        };
        // All slots share the lock, so it is not held during the requests.
        let has_answered = all_answer(&ports, service.request.as_deref());
        let mut state = lock(&state);
        if let Some(ServiceState::Running(server)) = &mut *state
            && (!has_answered || server.has_ended())
        {
            let why = format!("stopped answering, and {}", server.stop());
            *state = Some(ServiceState::Failed(why));
        }
        match &*state {
            Some(ServiceState::Running(_)) => Ok(()),
            Some(ServiceState::Failed(why)) => Err(ServiceError::new(service, why.clone())),
            None => Err(ServiceError::new(service, "was stopped".into())),
        }
    }

    /// Stops all services. Signals all of them before waiting for any, so that their grace periods
    /// overlap.
    pub(super) fn stop_all(&self) {
        let states = self.states.take_all();
        for state in &states {
            // A slot holds the lock while it starts a service. Skip that service: it is stopped
            // when the slot drops its reference to the state.
            if let Ok(state) = state.try_lock()
                && let Some(ServiceState::Running(server)) = &*state
            {
                server.switch.stop(StopUrgency::Terminate);
            }
        }
    }
}
