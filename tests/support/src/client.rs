//! A hand-written Work port client, which lets tests send arbitrary messages, valid or not.

use std::collections::BTreeMap;
use std::collections::BTreeSet;
use std::fs;
use std::net::SocketAddr;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::rc::Rc;
use std::time::Duration;

use actix::{Actor, Addr, Context, Handler};
use flotilla_messages::inputs::Digest;
use flotilla_messages::packet::{EngineSpec, NativeEngine, WorkPacket};
use flotilla_messages::port::work::{
    LeaseUpdate, RemoteLease, RemoteLeaseResult, SlotShare, WorkMessage,
};
use flotilla_messages::wire::Hello;
use flotilla_messages::{CommandArg, ExecSettings, Fingerprint, TestCase, TestProgram};
use flotilla_net::link::{
    EstablishedLink, KeyAdmissionRule, Link, LinkEnd, LinkEvent, LinkEventEnvelope, LinkSettings,
    SendMessage, TlsConfig,
};
use flotilla_net::trust::TrustedKeys;
use flotilla_net::trust::identity::Identity;
use flotilla_store::inputs::{InputSelection, MerkleTree, PackIterator, StatCache, scan};
use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};
use tokio::time::timeout;

/// Maximum time for anything before a test fails.
const PATIENCE: Duration = Duration::from_secs(40);

/// The files of a client.
pub struct Files {
    dir: tempfile::TempDir,
}

impl Files {
    /// Creates an engine, `bin/engine`, that runs shell scripts, and these scripts below `test/`.
    pub fn new(scripts: &[(&str, &str)]) -> Self {
        let files = Self {
            dir: tempfile::tempdir().unwrap(),
        };
        files.put("bin/engine", "#!/bin/sh\nexec /bin/sh \"$@\"\n", 0o755);
        for (name, text) in scripts {
            files.put(&format!("test/{name}.sh"), text, 0o644);
        }
        files
    }

    /// Writes a file with this mode.
    pub fn put(&self, path: &str, text: &str, mode: u32) {
        let path = self.dir.path().join(path);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(&path, text).unwrap();
        fs::set_permissions(&path, fs::Permissions::from_mode(mode)).unwrap();
    }

    /// Returns the directory of the files.
    pub fn root(&self) -> &Path {
        self.dir.path()
    }

    /// Scans the files.
    pub fn tree(&self) -> MerkleTree {
        let chosen = vec!["".into()];
        let selection = InputSelection {
            admitted: None,
            optional: BTreeSet::new(),
            linked: Vec::new(),
            root: self.root().into(),
            chosen,
            placed: Vec::new(),
            withheld: Vec::new(),
            excluded: Vec::new(),
            program_rule: None,
        };
        scan(&selection, &mut StatCache::load("/nowhere/cache")).unwrap()
    }
}

/// Returns the case in which the engine runs a script of [`Files`].
pub fn case(name: &str) -> TestCase {
    TestCase {
        program: TestProgram::Shell(CommandArg::Path("bin/engine".into())),
        args: vec![CommandArg::Path(format!("test/{name}.sh"))],
        ..TestCase::for_tests(name)
    }
}

/// Returns a lease of [`case`].
pub fn lease(lease: u64, name: &str) -> RemoteLease {
    RemoteLease {
        lease,
        case: case(name),
        keep_output: true,
    }
}

/// One connection to a Work port.
pub struct Client {
    /// The key with which the client has connected.
    pub identity: Identity,
    /// The key of the peer.
    pub peer: Fingerprint,
    /// The connection.
    pub link: Addr<Link<WorkMessage>>,
    /// The value that binds a packet to this connection.
    pub exporter: [u8; 32],
    events: UnboundedReceiver<LinkEvent<WorkMessage>>,
    /// Total number of blobs that the peer has requested.
    pub wanted: usize,
    /// What the peer said last about its users; [`message`](Self::message) skips that.
    pub share: Option<SlotShare>,
}

struct Owner(UnboundedSender<LinkEvent<WorkMessage>>);

impl Actor for Owner {
    type Context = Context<Self>;
}

impl Handler<LinkEventEnvelope<WorkMessage>> for Owner {
    type Result = ();

    fn handle(&mut self, news: LinkEventEnvelope<WorkMessage>, _: &mut Self::Context) {
        let _ = self.0.send(news.what);
    }
}

impl Client {
    /// Connects to a Work port.
    pub async fn connect(
        identity: Identity,
        peer: Fingerprint,
        address: SocketAddr,
    ) -> Result<Self, LinkEnd> {
        let admission = KeyAdmissionRule::TrustedKeys(TrustedKeys::from_iter([peer]));
        let tls = TlsConfig::new(identity.signing_key(), admission).unwrap();
        let settings = Rc::new(LinkSettings::new(Hello::for_this_build(0)));
        let (sender, mut events) = unbounded_channel();
        let owner = Owner(sender).start().recipient();
        Link::dial(0, address, Some(peer), &tls, settings, owner);
        match timeout(PATIENCE, events.recv()).await.unwrap().unwrap() {
            LinkEvent::Up(up) => {
                let EstablishedLink { link, exporter, .. } = *up;
                Ok(Self {
                    identity,
                    peer,
                    link,
                    exporter,
                    events,
                    wanted: 0,
                    share: None,
                })
            }
            LinkEvent::Ended(end) => Err(end),
            _ => panic!("neither up nor ended"),
        }
    }

    /// Sends a message.
    pub fn say(&self, message: WorkMessage) {
        self.link.do_send(SendMessage(message));
    }

    /// Waits for the next event of the link.
    pub async fn event(&mut self) -> LinkEvent<WorkMessage> {
        timeout(PATIENCE, self.events.recv())
            .await
            .expect("something happens")
            .expect("the link lives")
    }

    /// Waits for the next message.
    pub async fn message(&mut self) -> WorkMessage {
        loop {
            match self.event().await {
                LinkEvent::Message(WorkMessage::Share(share)) => self.share = Some(share),
                LinkEvent::Message(message) => return message,
                LinkEvent::Ended(end) => panic!("ended: {end}"),
                _ => panic!("no message"),
            }
        }
    }

    /// Waits for the client's turn.
    pub async fn turn(&mut self) {
        loop {
            match self.message().await {
                WorkMessage::Queue { ahead: 0 } => return,
                WorkMessage::Queue { .. } => {}
                other => panic!("{other:?}"),
            }
        }
    }

    /// Returns a valid packet for this tree.
    pub fn packet(&self, files: &Files, root: Digest) -> WorkPacket {
        WorkPacket {
            recipient: self.peer,
            exporter: self.exporter,
            root,
            client_root: files.root().to_str().unwrap().to_owned(),
            env: vec![
                ("LANG".into(), "de_DE.UTF-8".into()),
                ("LD_PRELOAD".into(), "/x.so".into()),
            ],
            exec: ExecSettings {
                ..ExecSettings::default()
            },
            tests: 1,
            ..WorkPacket::new(EngineSpec::Native(NativeEngine::here()))
        }
    }

    /// Signs a packet and sends it.
    pub fn say_packet(&self, packet: &WorkPacket) {
        let signed = packet.sign(self.identity.signing_key()).unwrap();
        self.say(WorkMessage::Packet(signed.into()));
    }

    /// Waits for the client's turn, sends these files, and waits until the peer is ready. Returns
    /// the peer's credit.
    pub async fn ready(&mut self, files: &Files) -> u32 {
        let tree = files.tree();
        self.turn().await;
        self.say_packet(&self.packet(files, tree.root));
        self.ship(&tree).await
    }

    /// Sends the blobs that the peer requests until it is ready. Returns its credit.
    pub async fn ship(&mut self, tree: &MerkleTree) -> u32 {
        loop {
            match self.message().await {
                WorkMessage::Want(digests) => {
                    self.wanted += digests.len();
                    for pack in PackIterator::new(tree, digests).unwrap() {
                        self.say(WorkMessage::Pack(pack.unwrap()));
                    }
                }
                WorkMessage::Ready { credit } => return credit,
                other => panic!("{other:?}"),
            }
        }
    }

    /// Returns the news until this many leases have ended.
    pub async fn news(&mut self, ends: usize) -> Vec<LeaseUpdate> {
        let mut all = Vec::new();
        let ended = |news: &[LeaseUpdate]| {
            news.iter()
                .filter(|news| matches!(news, LeaseUpdate::Finished { .. }))
                .count()
        };
        while ended(&all) < ends {
            match self.message().await {
                WorkMessage::Updates(news) => all.extend(news),
                // The tests are so short that the peer may raise its credit.
                WorkMessage::Ready { .. } => {}
                other => panic!("{other:?}"),
            }
        }
        all
    }

    /// Returns how this many leases ended, by lease number.
    pub async fn endings(&mut self, ends: usize) -> BTreeMap<u64, RemoteLeaseResult> {
        let news = self.news(ends).await;
        let endings = news.into_iter().filter_map(|news| match news {
            LeaseUpdate::Finished { lease, ending, .. } => Some((lease, ending)),
            LeaseUpdate::Started { .. } => None,
        });
        let endings: BTreeMap<_, _> = endings.collect();
        assert_eq!(endings.len(), ends, "one for each");
        endings
    }

    /// Waits until the process of this lease is about to start.
    pub async fn started(&mut self, lease: u64) {
        loop {
            let WorkMessage::Updates(news) = self.message().await else {
                continue;
            };
            if news.iter().any(
                |news| matches!(news, LeaseUpdate::Started { lease: this, .. } if *this == lease),
            ) {
                return;
            }
        }
    }

    /// Returns the reason of the peer's refusal. The peer must say Bye after it.
    pub async fn refusal(&mut self) -> String {
        let reason = loop {
            match self.message().await {
                WorkMessage::Refused { reason } => break reason,
                WorkMessage::Want(_) | WorkMessage::Updates(_) | WorkMessage::Ready { .. } => {}
                other => panic!("{other:?}"),
            }
        };
        match self.end().await {
            LinkEnd::ByeByPeer(_) => reason.to_string(),
            other => panic!("{other}"),
        }
    }

    /// Waits until the link has ended, and returns why.
    pub async fn end(&mut self) -> LinkEnd {
        loop {
            if let LinkEvent::Ended(end) = self.event().await {
                return end;
            }
        }
    }

    /// Leaves in order.
    pub async fn done(mut self) {
        self.say(WorkMessage::Done);
        self.end().await;
    }
}
