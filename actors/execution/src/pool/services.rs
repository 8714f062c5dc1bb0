//! Starts each [`Service`] before the first test that needs it, and ends it with the pool.

use std::io::{self, ErrorKind, Read, Write};
use std::net::{Ipv4Addr, SocketAddr, TcpListener, TcpStream};
use std::path::PathBuf;
use std::sync::Arc;
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

use flotilla_messages::recipe::quoted;
use flotilla_messages::service::{KEY_SUFFIX, ServiceAccess, port_placeholder};
use flotilla_messages::{Arg, LeaseId, Service, SetupCommand, System, shell_words};
use flotilla_os::process::{
    Launch, Launcher, Limits, ProcessError, StopStage, StopSwitch, Worker, scratch,
};
use flotilla_os::{WriteRoot, lock};

use super::once_map::OnceMap;
use super::prerequisites::last_words;

/// The time between two looks at the ports of a service that starts.
const LOOK: Duration = Duration::from_millis(10);
/// The time that a port has to answer.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);
/// How often a service is started if it ends before it is ready. Another program may have taken a port since it was chosen.
const MAX_STARTS: usize = 3;
/// The limits of a service's process. Its last words explain its end.
const LIMITS: Limits = Limits {
    timeout: Duration::MAX,
    grace: None,
    abort: false,
    cap: 16 << 10,
};
/// The lease in the marker of a service's processes. No test has it.
pub(super) const LEASE: LeaseId = LeaseId(u64::MAX);

/// Why the tests of a service have no verdict on this machine.
#[derive(Clone, Debug, thiserror::Error)]
#[error("the service `{command}` {why}")]
pub struct ServiceError {
    command: String,
    why: String,
}

impl ServiceError {
    fn new(service: &Service, why: String) -> Self {
        let words = shell_words::words(service.command.relative_argv());
        Self {
            command: String::from_utf8_lossy(&words).replace(&port_placeholder(0), "{port}"),
            why,
        }
    }
}

/// What a service needs of its pool.
pub(super) struct ServicePlace {
    /// The directory and environment of the command.
    pub launcher: Launcher,
    /// The built-in shell's command.
    pub builtin: Vec<std::ffi::OsString>,
    /// The marker of its processes.
    pub marker: String,
    /// The pool's directory, for the file of the service.
    pub scratch: PathBuf,
}

/// A service's process. It is killed when this is dropped.
struct Server {
    access: ServiceAccess,
    switch: Arc<StopSwitch>,
    /// The thread that supervises the process. It returns how that has ended.
    thread: Option<JoinHandle<String>>,
}

impl Server {
    /// Starts the process on free ports.
    fn spawn(service: &Service, place: &ServicePlace) -> io::Result<Self> {
        let ports = free_ports(service.ports)?;
        let name = format!("service-{}", ports.first().unwrap_or(&0));
        let mut certificate = None;
        if service.has_certificate {
            certificate = Some(write_certificate(&name, place)?);
        }
        let access = ServiceAccess { ports, certificate };
        let mut command = access.told_command(&service.command);
        if let Some(text) = &service.file {
            let file = write_file(&name, &filled_config(text, &access), place)?;
            for arg in command.args.iter_mut().filter(|arg| **arg == Arg::Compiled) {
                *arg = Arg::Text(file.to_string_lossy().into_owned());
            }
        }
        let switch = Arc::new(StopSwitch::new()?);
        let worker = Worker::new()?.unviewed();
        let launcher = place.launcher.clone();
        let argv = command.argv(launcher.root(), &place.builtin);
        let marker = place.marker.clone();
        let stop = Arc::clone(&switch);
        let supervise = move || {
            let SetupCommand { env, unset_env, .. } = &command;
            let launch = Launch::plain(&argv, env, unset_env, &marker);
            run_to_end(worker, &launcher, launch, &stop)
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

    /// Whether the process runs, and all ports answer.
    fn listens(&self) -> bool {
        all_answer(&self.access.ports, None) && !self.has_ended()
    }

    /// Kills the process if it still runs. Returns how it has ended.
    fn end(&mut self) -> String {
        self.switch.stop(StopStage::Kill);
        let ended = self.thread.take().and_then(|thread| thread.join().ok());
        ended.unwrap_or_default()
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        self.end();
    }
}

fn all_answer(ports: &[u16], request: Option<&str>) -> bool {
    ports.iter().all(|port| ask(*port, request).is_ok())
}

/// Connects to a port, and waits for any reaction to a request. A server that hangs still accepts connections.
fn ask(port: u16, request: Option<&str>) -> io::Result<()> {
    let address = SocketAddr::from((Ipv4Addr::LOCALHOST, port));
    let mut stream = TcpStream::connect_timeout(&address, CONNECT_TIMEOUT)?;
    let Some(request) = request else {
        return Ok(());
    };
    stream.set_read_timeout(Some(CONNECT_TIMEOUT))?;
    stream.write_all(request.as_bytes())?;
    match stream.read(&mut [0; 1024]) {
        Err(error) if matches!(error.kind(), ErrorKind::WouldBlock | ErrorKind::TimedOut) => {
            Err(error)
        }
        // A port for TLS reacts by closing the connection.
        _ => Ok(()),
    }
}

/// Runs a service's process. Returns how it has ended, with its last words.
fn run_to_end(
    mut worker: Worker,
    launcher: &Launcher,
    launch: Launch<'_>,
    switch: &StopSwitch,
) -> Result<String, ProcessError> {
    let ended = worker.run_plain(launcher, launch, LIMITS, switch)?;
    let how = if ended.stopped {
        "was killed".to_owned()
    } else {
        format!("ended with {}", ended.output.exit)
    };
    Ok(how + &last_words(&ended.output))
}

/// Returns ports on loopback that were free a moment ago.
fn free_ports(count: usize) -> io::Result<Vec<u16>> {
    // All are held until the last one is chosen, so that they differ.
    let mut listeners = Vec::new();
    let mut ports = Vec::new();
    for _ in 0..count.min(Service::MAX_PORTS) {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0))?;
        ports.push(listener.local_addr()?.port());
        listeners.push(listener);
    }
    Ok(ports)
}

/// Creates a self-signed certificate for loopback and its key. Returns the path of the certificate.
fn write_certificate(name: &str, place: &ServicePlace) -> io::Result<String> {
    let hosts = ["localhost".into(), Ipv4Addr::LOCALHOST.to_string()];
    let created = rcgen::generate_simple_self_signed(hosts).map_err(io::Error::other)?;
    let name = format!("{name}.pem");
    let key = created.signing_key.serialize_pem();
    write_file(&format!("{name}{KEY_SUFFIX}"), &key, place)?;
    let path = write_file(&name, &created.cert.pem(), place)?;
    Ok(System::HOST.with_slashes(&path.to_string_lossy()).into())
}

/// Fills the placeholders in the file of a service. The path of the certificate is within a string there.
fn filled_config(text: &str, access: &ServiceAccess) -> String {
    let mut access = access.clone();
    if let Some(path) = &mut access.certificate {
        *path = String::from_utf8_lossy(&quoted(path.as_bytes())).into_owned();
    }
    let mut text = text.to_owned();
    access.fill(&mut text);
    text
}

/// Writes a file of a service, and returns its path.
fn write_file(name: &str, text: &str, place: &ServicePlace) -> io::Result<PathBuf> {
    scratch::make(&place.scratch)?;
    WriteRoot::open(&place.scratch)?.replace(name.as_ref(), text.as_bytes())?;
    Ok(place.scratch.join(name))
}

/// Starts a service, and waits until it is ready. Returns `None` if `switch` is raised meanwhile.
fn start(service: &Service, place: &ServicePlace, switch: &StopSwitch) -> Option<ServiceState> {
    let timeout = service.command.timeout;
    let mut how = String::new();
    for _ in 0..MAX_STARTS {
        let mut server = match Server::spawn(service, place) {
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
                let how = server.end();
                return Some(ServiceState::Failed(format!(
                    "did not answer on its ports within {seconds} s, and {how}"
                )));
            }
            thread::sleep(LOOK);
        }
        how = server.end();
    }
    Some(ServiceState::Failed(how))
}

/// What has become of a service that was started.
enum ServiceState {
    Running(Server),
    /// The service does not run. The text reads well after its name.
    Failed(String),
}

/// The services of a pool's tests. One that has failed is not started again: its tests might find another state there.
#[derive(Default)]
pub(super) struct Services {
    states: OnceMap<Service, ServiceState>,
}

impl Services {
    /// Returns how to reach a service, which is started if need be. Blocks while another thread starts it. Returns `None`
    /// if `switch` is raised meanwhile.
    pub(super) fn access(
        &self,
        service: &Service,
        place: impl FnOnce() -> ServicePlace,
        switch: &StopSwitch,
    ) -> Option<Result<ServiceAccess, ServiceError>> {
        let state = self.states.cell(service);
        let mut state = lock(&state);
        if state.is_none() {
            *state = start(service, &place(), switch);
        }
        Some(match state.as_ref()? {
            ServiceState::Running(server) => Ok(server.access.clone()),
            ServiceState::Failed(why) => Err(ServiceError::new(service, why.clone())),
        })
    }

    /// Checks that a service still answers, so that the test which has just ended could rely on it.
    pub(super) fn check(&self, service: &Service) -> Result<(), ServiceError> {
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
            let why = format!("stopped answering, and {}", server.end());
            *state = Some(ServiceState::Failed(why));
        }
        match &*state {
            Some(ServiceState::Running(_)) => Ok(()),
            Some(ServiceState::Failed(why)) => Err(ServiceError::new(service, why.clone())),
            None => Err(ServiceError::new(service, "was ended".into())),
        }
    }

    /// Kills all services.
    pub(super) fn end(&self) {
        self.states.clear();
    }
}
