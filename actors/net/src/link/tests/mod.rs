//! Tests of links: over real TCP and TLS on 127.0.0.1, and over pipes in memory where time is
//! paused.

use std::assert_matches;
use std::net::SocketAddr;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use actix::{Actor, Addr, Context, Handler, Recipient, ResponseFuture};
use bytes::BytesMut;
use ed25519_dalek::SigningKey;
use flotilla_messages::Fingerprint;
use flotilla_messages::wire::{
    CloseReason, FrameCodec, FrameLimits, HandshakeMessage, Hello, LinkMessage, ProtocolVersion,
};
use serde::Serialize;
use serde::de::DeserializeOwned;
use tokio::io::{AsyncReadExt, AsyncWriteExt, DuplexStream, duplex};
use tokio::net::TcpStream;
use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;

use crate::link::connect::SecuredStream;
use crate::link::{
    ChangeLinkOwner, CloseLink, ConnectionCounts, EstablishedLink, KeyAdmissionRule, Link, LinkEnd,
    LinkEvent, LinkEventEnvelope, LinkId, LinkListener, LinkSettings, LinkTimeouts, ListenerQuotas,
    MessageAllowance, SendMessage, SendMessageError, TlsConfig, TlsFailure, listen,
};
use crate::trust::TrustedKeys;

mod hostile;

pub type Update = LinkEventEnvelope<String>;

/// Maximum time of any wait before a test fails.
const TEST_TIMEOUT: Duration = Duration::from_secs(20);

struct Owner(UnboundedSender<Update>);

impl Actor for Owner {
    type Context = Context<Self>;
}

impl Handler<Update> for Owner {
    type Result = ();

    fn handle(&mut self, news: Update, _: &mut Self::Context) {
        let _ = self.0.send(news);
    }
}

/// An identity with an owner for its links.
pub struct Peer {
    pub identity: SigningKey,
    pub fingerprint: Fingerprint,
    pub trusted: TrustedKeys,
    pub settings: LinkSettings,
    pub quotas: ListenerQuotas,
    pub owner: Recipient<Update>,
    news: UnboundedReceiver<Update>,
}

impl Peer {
    pub fn new(seed: u8) -> Self {
        let identity = SigningKey::from_bytes(&[seed; 32]);
        let (sender, news) = unbounded_channel();
        Self {
            fingerprint: Fingerprint::from_key(&identity.verifying_key()),
            identity,
            trusted: TrustedKeys::default(),
            settings: LinkSettings::new(Hello::for_this_build(2)),
            quotas: ListenerQuotas::default(),
            owner: Owner(sender).start().recipient(),
            news,
        }
    }

    /// Creates two peers that trust each other.
    pub fn pair() -> (Self, Self) {
        let a = Self::new(1);
        let b = Self::new(2);
        a.trusted.insert(b.fingerprint);
        b.trusted.insert(a.fingerprint);
        (a, b)
    }

    /// Sets deadlines of a fraction of a second.
    pub fn hurried(mut self) -> Self {
        let short = Duration::from_millis(250);
        self.settings.timeouts = LinkTimeouts {
            handshake: short,
            hello: short,
            ..LinkTimeouts::default()
        };
        self
    }

    pub fn tls(&self) -> TlsConfig {
        TlsConfig::new(
            &self.identity,
            KeyAdmissionRule::TrustedKeys(self.trusted.clone()),
        )
        .unwrap()
    }

    pub fn open_tls(&self) -> TlsConfig {
        TlsConfig::new(
            &self.identity,
            KeyAdmissionRule::AnyKey(self.trusted.clone()),
        )
        .unwrap()
    }

    pub async fn listen(&self) -> LinkListener {
        self.listen_with(self.tls()).await
    }

    pub async fn listen_with(&self, tls: TlsConfig) -> LinkListener {
        let address = SocketAddr::from(([127, 0, 0, 1], 0));
        let settings = Rc::new(self.settings.clone());
        listen(address, tls, settings, self.quotas, self.owner.clone())
            .await
            .unwrap()
    }

    pub fn dial(&self, to: &LinkListener) -> Addr<Link<String>> {
        self.dial_with(to, None, &self.tls())
    }

    pub fn dial_with(
        &self,
        to: &LinkListener,
        expected: Option<Fingerprint>,
        tls: &TlsConfig,
    ) -> Addr<Link<String>> {
        let settings = Rc::new(self.settings.clone());
        Link::dial(7, to.address(), expected, tls, settings, self.owner.clone())
    }

    /// Starts a link over a pipe in memory, as if its handshake were complete.
    pub fn link_over(&self, stream: DuplexStream, with: &Self) -> Addr<Link<String>> {
        let key = with.identity.verifying_key();
        let secured = SecuredStream {
            stream: Box::new(stream),
            key,
            exporter: [0; 32],
        };
        let admission = KeyAdmissionRule::TrustedKeys(self.trusted.clone());
        let address = SocketAddr::from(([127, 0, 0, 1], 1));
        let securing = Box::pin(async { Ok(secured) });
        let settings = Rc::new(self.settings.clone());
        Link::new(
            LinkId::Dialed(1),
            address.into(),
            securing,
            admission,
            settings,
            None,
            self.owner.clone(),
        )
        .start()
    }

    pub async fn event(&mut self) -> LinkEvent<String> {
        let news = tokio::time::timeout(TEST_TIMEOUT, self.news.recv()).await;
        news.expect("news within the time")
            .expect("the owner lives")
            .what
    }

    pub async fn established(&mut self) -> EstablishedLink<String> {
        match self.event().await {
            LinkEvent::Up(up) => *up,
            LinkEvent::Ended(end) => panic!("it ended: {end}"),
            _ => panic!("something before it is up"),
        }
    }

    pub async fn message(&mut self) -> String {
        match self.event().await {
            LinkEvent::Message(message) => message,
            LinkEvent::Ended(end) => panic!("it ended: {end}"),
            _ => panic!("no message"),
        }
    }

    pub async fn end(&mut self) -> LinkEnd {
        match self.event().await {
            LinkEvent::Ended(end) => end,
            LinkEvent::Up(_) => panic!("it is up"),
            LinkEvent::Message(message) => panic!("a message: {message}"),
            LinkEvent::Suspected | LinkEvent::Recovered => panic!("silence, not the end"),
        }
    }

    pub fn has_heard_nothing(&mut self) -> bool {
        self.news.try_recv().is_err()
    }
}

/// Yields until the condition holds, without sleeping.
pub async fn until(what: &str, mut holds: impl FnMut() -> bool) {
    let polls = async {
        while !holds() {
            tokio::task::yield_now().await;
        }
    };
    tokio::time::timeout(TEST_TIMEOUT, polls)
        .await
        .unwrap_or_else(|_| panic!("{what}: not in time"));
}

/// Waits until a listener has refused this many connections, and returns the end of the latest one.
pub async fn refusal(link_listener: &LinkListener, number: u64) -> LinkEnd {
    until("a refusal", || link_listener.occupancy().refused >= number).await;
    link_listener.refusals().pop().expect("a refusal").end
}

/// Opens a connection with the peer's identity that the test itself reads and writes, without a
/// link.
pub async fn raw(peer: &Peer, to: &LinkListener) -> TlsStream<TcpStream> {
    secure(peer, TcpStream::connect(to.address()).await.unwrap()).await
}

/// Secures a connected socket in the same way.
pub async fn secure(peer: &Peer, socket: TcpStream) -> TlsStream<TcpStream> {
    let connector = TlsConnector::from(Arc::clone(&peer.open_tls().client));
    let name = rustls::pki_types::ServerName::try_from("localhost").unwrap();
    connector.connect(name, socket).await.unwrap()
}

/// Checks that the listener still accepts links.
pub async fn still_serves(a: &mut Peer, b: &mut Peer, link_listener: &LinkListener) {
    a.dial(link_listener);
    a.established().await;
    while b.established().await.peer != a.fingerprint {}
}

pub fn frame<T: Serialize>(message: &T) -> BytesMut {
    let mut out = BytesMut::new();
    FrameCodec::new(FrameLimits::ESTABLISHED)
        .encode(message, &mut out)
        .unwrap();
    out
}

pub fn hello() -> BytesMut {
    frame(&HandshakeMessage::Hello(Hello::for_this_build(1)))
}

pub fn says(message: &str) -> BytesMut {
    frame(&LinkMessage::Message(message.to_owned()))
}

/// Reads one frame.
pub async fn read<T: DeserializeOwned>(stream: &mut (impl AsyncReadExt + Unpin)) -> T {
    let mut buffer = BytesMut::new();
    let mut codec = FrameCodec::new(FrameLimits::ESTABLISHED);
    let reading = async {
        loop {
            if let Some(message) = codec.decode(&mut buffer).unwrap() {
                return message;
            }
            // One byte at a time, so that the next frame stays in the stream.
            buffer.extend_from_slice(&[stream.read_u8().await.unwrap()]);
        }
    };
    tokio::time::timeout(TEST_TIMEOUT, reading)
        .await
        .expect("a frame within the time")
}

/// Sends Hello and reads the other end's.
pub async fn greet(stream: &mut (impl AsyncReadExt + AsyncWriteExt + Unpin)) {
    stream.write_all(&hello()).await.unwrap();
    let theirs: HandshakeMessage = read(stream).await;
    assert_matches!(theirs, HandshakeMessage::Hello(_));
}

/// Waits until the other end has closed the connection.
pub async fn until_closed(stream: &mut (impl AsyncReadExt + Unpin)) {
    let mut scrap = Vec::new();
    let closed = tokio::time::timeout(TEST_TIMEOUT, stream.read_to_end(&mut scrap)).await;
    // A reset also counts as closed.
    let _ = closed.expect("closed within the time");
}

#[actix_rt::test]
async fn incompatible_versions_are_refused_with_a_reason_at_both_ends() {
    let (mut a, mut b) = Peer::pair();
    a.settings.hello.protocol = ProtocolVersion(1);
    b.settings.hello.protocol = ProtocolVersion(2);
    let listening = b.listen().await;
    a.dial(&listening);
    let here = a.end().await.to_string();
    assert!(here.ends_with("upgrade Flotilla on this machine"), "{here}");
    let there = refusal(&listening, 1).await.to_string();
    assert!(
        there.ends_with("upgrade Flotilla on that machine"),
        "{there}"
    );
    assert!(b.has_heard_nothing());
}

#[actix_rt::test]
async fn a_peer_of_another_version_can_read_the_hello() {
    let (a, mut b) = Peer::pair();
    b.settings.hello.protocol = ProtocolVersion(13);
    let listening = b.listen().await;
    let mut stream = raw(&a, &listening).await;
    greet(&mut stream).await;
    // The peer keeps sending. That must not reset the connection, which could discard the Hello.
    stream.write_all(&[0; 50_000]).await.unwrap();
    assert_eq!(
        stream.read(&mut [0]).await.unwrap(),
        0,
        "closed in order, not reset"
    );
}

#[actix_rt::test]
async fn a_link_that_is_cut_did_not_say_bye() {
    let (a, mut b) = Peer::pair();
    let listening = b.listen().await;
    let mut stream = raw(&a, &listening).await;
    greet(&mut stream).await;
    b.established().await;
    drop(stream);
    assert_matches!(b.end().await, LinkEnd::Cut(_));

    let mut stream = raw(&a, &listening).await;
    greet(&mut stream).await;
    b.established().await;
    stream.shutdown().await.unwrap();
    assert_eq!(
        b.end().await,
        LinkEnd::Cut("closed unexpectedly".into()),
        "however gently"
    );
}

#[actix_rt::test]
async fn a_link_that_changes_its_owner_tells_the_new_one_all_that_follows() {
    let (mut a, mut b) = Peer::pair();
    let mut heir = Peer::new(3);
    let listening = b.listen().await;
    let link = a.dial(&listening);
    a.established().await;
    let accepted = b.established().await.link;
    link.send(SendMessage("before".into()))
        .await
        .unwrap()
        .unwrap();
    assert_eq!(b.message().await, "before");
    accepted
        .send(ChangeLinkOwner(heir.owner.clone()))
        .await
        .unwrap();
    link.send(SendMessage("after".into()))
        .await
        .unwrap()
        .unwrap();
    assert_eq!(heir.message().await, "after");
    link.do_send(CloseLink {
        reason: "done".into(),
    });
    assert_matches!(heir.end().await, LinkEnd::ByeByPeer(_));
    assert!(b.has_heard_nothing(), "the one before hears nothing more");
}

#[actix_rt::test]
async fn nobody_there_is_said_so() {
    let (mut a, b) = Peer::pair();
    let listening = b.listen().await;
    let address = listening.address();
    drop(listening);
    // The accept loop and its socket are dropped together with the task.
    until("the port is free", || {
        std::net::TcpListener::bind(address).is_ok()
    })
    .await;
    Link::dial(
        1,
        address,
        None,
        &a.tls(),
        Rc::new(a.settings.clone()),
        a.owner.clone(),
    );
    assert_eq!(a.end().await, LinkEnd::PortClosed);
}

#[actix_rt::test]
async fn heartbeats_keep_an_idle_link_up() {
    tokio::time::pause();
    let (mut a, mut b) = Peer::pair();
    let (one, other) = duplex(1 << 16);
    a.link_over(one, &b);
    b.link_over(other, &a);
    a.established().await;
    b.established().await;
    tokio::time::advance(Duration::from_millis(1)).await;
    tokio::time::timeout(Duration::from_hours(1), std::future::pending::<()>())
        .await
        .unwrap_err();
    assert!(a.has_heard_nothing() && b.has_heard_nothing());
}

#[actix_rt::test]
async fn a_silent_peer_is_suspected_recovers_and_is_lost() {
    tokio::time::pause();
    let (mut a, b) = Peer::pair();
    let (mut peer, stream) = duplex(1 << 16);
    a.link_over(stream, &b);
    greet(&mut peer).await;
    a.established().await;
    let start = tokio::time::Instant::now();
    assert!(matches!(a.event().await, LinkEvent::Suspected));
    assert_eq!(start.elapsed().as_secs(), 3);
    assert_eq!(
        read::<LinkMessage<String>>(&mut peer).await,
        LinkMessage::Heartbeat
    );
    peer.write_all(&frame(&LinkMessage::<String>::Heartbeat))
        .await
        .unwrap();
    assert!(matches!(a.event().await, LinkEvent::Recovered));
    assert!(matches!(a.event().await, LinkEvent::Suspected));
    assert_matches!(a.end().await, LinkEnd::Silent(silence) if silence.as_secs() == 10);
    assert_eq!(start.elapsed().as_secs(), 13);
    until_closed(&mut peer).await;
}

#[actix_rt::test]
async fn a_peer_that_does_not_read_is_closed_and_memory_stays_bounded() {
    tokio::time::pause();
    let (mut a, b) = Peer::pair();
    a.settings.max_queued_bytes = 100_000;
    let (mut peer, stream) = duplex(4096);
    let link = a.link_over(stream, &b);
    greet(&mut peer).await;
    a.established().await;
    // Text that does not compress, because otherwise it would take many messages to fill the queue.
    let noise: String = (0..2000_u32)
        .map(|i| char::from(33 + (i.wrapping_mul(2_654_435_761) >> 25) as u8 % 90))
        .collect();
    let mut said = 0;
    let error = loop {
        match link.send(SendMessage(noise.clone())).await.unwrap() {
            Ok(()) => said += 1,
            Err(error) => break error,
        }
        assert!(said < 1000, "it takes any amount");
    };
    assert_matches!(error, SendMessageError::SendQueueFull);
    assert!(said > 20, "{said}");
    assert_matches!(
        a.end().await,
        LinkEnd::SendQueueFull(waiting) if (100_000..110_000).contains(&waiting)
    );
    until_closed(&mut peer).await;
}

/// An owner that never finishes handling its first message.
struct Stuck;

impl Actor for Stuck {
    type Context = Context<Self>;
}

impl Handler<Update> for Stuck {
    type Result = ResponseFuture<()>;

    fn handle(&mut self, news: Update, _: &mut Self::Context) -> Self::Result {
        match news.what {
            LinkEvent::Message(_) => Box::pin(std::future::pending()),
            _ => Box::pin(async {}),
        }
    }
}

#[actix_rt::test]
async fn a_link_is_read_no_faster_than_its_owner_goes() {
    tokio::time::pause();
    let (mut a, b) = Peer::pair();
    let owner: Recipient<Update> = Stuck.start().recipient();
    a.owner = owner;
    let (mut peer, stream) = duplex(4096);
    a.link_over(stream, &b);
    greet(&mut peer).await;
    let (mut reader, mut writer) = tokio::io::split(peer);
    // The peer reads the heartbeats, which continue.
    actix_rt::spawn(async move { until_closed(&mut reader).await });
    let message = says(&"m".repeat(100));
    let mut written = 0;
    while let Ok(sent) =
        tokio::time::timeout(Duration::from_secs(15), writer.write_all(&message)).await
    {
        sent.expect("the link lives on");
        written += message.len();
        assert!(written < 1 << 20, "it is read on and on");
    }
}

#[actix_rt::test]
async fn messages_need_a_link_that_is_up_and_must_fit_into_a_frame() {
    let (mut a, b) = Peer::pair();
    let (mut peer, stream) = duplex(4096);
    let link = a.link_over(stream, &b);
    let early = link
        .send(SendMessage("too early".to_owned()))
        .await
        .unwrap();
    assert_matches!(early, Err(SendMessageError::NotUp));
    greet(&mut peer).await;
    a.established().await;
    let large = link.send(SendMessage("x".repeat(17 << 20))).await.unwrap();
    assert_matches!(large, Err(SendMessageError::Frame(_)));
    link.send(SendMessage("small".to_owned()))
        .await
        .unwrap()
        .unwrap();
    assert_eq!(
        read::<LinkMessage<String>>(&mut peer).await,
        LinkMessage::Message("small".to_owned()),
        "the link is none the worse"
    );
}

#[actix_rt::test]
async fn a_link_that_is_up_takes_no_half_open_place() {
    let (mut a, mut b) = Peer::pair();
    b.quotas = ListenerQuotas {
        half_open: 2,
        ..ListenerQuotas::default()
    };
    let listening = b.listen().await;
    for up in 1..=4 {
        a.dial(&listening);
        a.established().await;
        b.established().await;
        assert_eq!(
            listening.occupancy(),
            ConnectionCounts {
                half_open: 0,
                keyed: up,
                refused: 0
            }
        );
    }
}

#[actix_rt::test]
async fn two_that_trust_each_other_have_a_link_and_know_whose_it_is() {
    let (mut a, mut b) = Peer::pair();
    let listening = b.listen().await;
    a.dial(&listening);
    let at_a = a.established().await;
    let at_b = b.established().await;
    assert_eq!((at_a.peer, at_b.peer), (b.fingerprint, a.fingerprint));
    assert_eq!(
        (at_a.key, at_b.key),
        (b.identity.verifying_key(), a.identity.verifying_key())
    );
    assert_eq!(at_a.hello, b.settings.hello);
    assert_eq!(at_b.allowance, MessageAllowance::Full);
    assert_eq!(at_a.exporter, at_b.exporter);
    assert_ne!(at_a.exporter, [0; 32]);
    at_a.link
        .send(SendMessage("there".to_owned()))
        .await
        .unwrap()
        .unwrap();
    at_b.link
        .send(SendMessage("back".to_owned()))
        .await
        .unwrap()
        .unwrap();
    assert_eq!(
        (b.message().await, a.message().await),
        ("there".into(), "back".into())
    );
    at_a.link
        .send(SendMessage("last".to_owned()))
        .await
        .unwrap()
        .unwrap();
    at_a.link
        .send(CloseLink {
            reason: "done".into(),
        })
        .await
        .unwrap();
    assert_eq!(
        b.message().await,
        "last",
        "what was said before Bye arrives"
    );
    assert_eq!(b.end().await, LinkEnd::ByeByPeer("done".into()));
    assert_eq!(a.end().await, LinkEnd::Closed("done".into()));
    until("the place is free", || {
        listening.occupancy() == ConnectionCounts::default()
    })
    .await;
}

#[actix_rt::test]
async fn two_links_of_the_same_two_differ_in_their_exporter() {
    let (mut a, mut b) = Peer::pair();
    let listening = b.listen().await;
    a.dial(&listening);
    let first = b.established().await.exporter;
    a.established().await;
    a.dial(&listening);
    assert_ne!(b.established().await.exporter, first);
    a.established().await;
}

#[actix_rt::test]
async fn an_untrusted_client_is_refused_with_a_reason() {
    let (mut a, mut b) = Peer::pair();
    b.trusted.remove(a.fingerprint);
    let listening = b.listen().await;
    a.dial(&listening);
    assert_eq!(a.end().await, LinkEnd::TlsFailed(TlsFailure::OurKeyUnknown));
    assert_eq!(
        refusal(&listening, 1).await,
        LinkEnd::TlsFailed(TlsFailure::TheirKeyUnknown)
    );
    assert!(b.has_heard_nothing());
}

#[actix_rt::test]
async fn nothing_is_sent_to_an_untrusted_server() {
    let (mut a, mut b) = Peer::pair();
    a.trusted.remove(b.fingerprint);
    let listening = b.listen().await;
    a.dial(&listening);
    assert_eq!(
        a.end().await,
        LinkEnd::TlsFailed(TlsFailure::TheirKeyUnknown)
    );
    assert_eq!(
        refusal(&listening, 1).await,
        LinkEnd::TlsFailed(TlsFailure::OurKeyUnknown)
    );
    assert!(b.has_heard_nothing());
}

#[actix_rt::test]
async fn nothing_is_sent_to_another_key_at_a_known_address() {
    let (mut a, b) = Peer::pair();
    let expected = Peer::new(9).fingerprint;
    let listening = b.listen().await;
    a.dial_with(&listening, Some(expected), &a.open_tls());
    let end = a.end().await.to_string();
    assert!(
        end.contains(&expected.to_string()) && end.contains(&b.fingerprint.to_string()),
        "{end}"
    );
}

#[actix_rt::test]
async fn revoking_trust_ends_a_link_before_its_next_message() {
    let (mut a, mut b) = Peer::pair();
    let listening = b.listen().await;
    let link = a.dial(&listening);
    a.established().await;
    b.established().await;
    b.trusted.remove(a.fingerprint);
    link.send(SendMessage("please".to_owned()))
        .await
        .unwrap()
        .unwrap();
    assert_eq!(
        b.end().await,
        LinkEnd::Closed(CloseReason::Distrusted(String::new()))
    );
    assert_eq!(
        a.end().await,
        LinkEnd::ByeByPeer(CloseReason::Distrusted(String::new()))
    );
}

/// Regression: the link lasted for as long as heartbeats arrived.
#[actix_rt::test]
async fn revoking_trust_ends_an_idle_link() {
    let (mut a, mut b) = Peer::pair();
    a.settings.timeouts.heartbeat = Duration::from_millis(50);
    let listening = b.listen().await;
    a.dial(&listening);
    a.established().await;
    b.established().await;
    b.trusted.remove(a.fingerprint);
    assert_eq!(
        b.end().await,
        LinkEnd::Closed(CloseReason::Distrusted(String::new()))
    );
    assert_eq!(
        a.end().await,
        LinkEnd::ByeByPeer(CloseReason::Distrusted(String::new()))
    );
}

/// Regression: the end counted as a refused key, and the peer was not dialed again for minutes.
#[actix_rt::test]
async fn a_connection_that_ends_in_the_handshake_is_a_cut() {
    let mut a = Peer::new(1);
    let nobody = tokio::net::TcpListener::bind(("127.0.0.1", 0))
        .await
        .unwrap();
    let at = nobody.local_addr().unwrap();
    let settings = Rc::new(a.settings.clone());
    let _link = Link::dial(1, at, None, &a.open_tls(), settings, a.owner.clone());
    drop(nobody.accept().await.unwrap());
    let end = a.end().await;
    assert_matches!(&end, LinkEnd::Cut(why) if why.contains("in the TLS handshake"));
}

#[actix_rt::test]
async fn trust_withdrawn_does_not_leave_a_link_with_a_strangers_rights() {
    let (mut a, mut b) = Peer::pair();
    let listening = b.listen_with(b.open_tls()).await;
    let link = a.dial(&listening);
    a.established().await;
    b.established().await;
    b.trusted.remove(a.fingerprint);
    link.send(SendMessage("please".to_owned()))
        .await
        .unwrap()
        .unwrap();
    assert_matches!(b.end().await, LinkEnd::Closed(_));
}

#[actix_rt::test]
async fn a_stranger_may_send_one_message() {
    let (mut a, mut b) = Peer::pair();
    b.trusted.remove(a.fingerprint);
    let listening = b.listen_with(b.open_tls()).await;
    let link = a.dial(&listening);
    a.established().await;
    assert_eq!(
        b.established().await.allowance,
        MessageAllowance::OneMessage
    );
    link.send(SendMessage("I trust you now".to_owned()))
        .await
        .unwrap()
        .unwrap();
    assert_eq!(b.message().await, "I trust you now");
    link.send(SendMessage("and".to_owned()))
        .await
        .unwrap()
        .unwrap();
    assert_matches!(b.end().await, LinkEnd::Closed(_));
    assert_matches!(a.end().await, LinkEnd::ByeByPeer(_));
}

#[actix_rt::test]
async fn a_strangers_message_is_small() {
    let (mut a, mut b) = Peer::pair();
    b.trusted.remove(a.fingerprint);
    let listening = b.listen_with(b.open_tls()).await;
    let link = a.dial(&listening);
    a.established().await;
    b.established().await;
    link.send(SendMessage("x".repeat(5000)))
        .await
        .unwrap()
        .unwrap();
    assert_matches!(b.end().await, LinkEnd::Violated(_));
    assert_matches!(
        refusal(&listening, 1).await,
        LinkEnd::Violated(_),
        "strangers that misbehave are kept in mind"
    );
}

#[actix_rt::test]
async fn strangers_do_not_crowd_out_those_who_are_trusted() {
    let (mut a, mut b) = Peer::pair();
    b.quotas = ListenerQuotas {
        strangers: 2,
        ..ListenerQuotas::default()
    };
    let listening = b.listen_with(b.open_tls()).await;
    let mut strangers: Vec<_> = (10..16).map(Peer::new).collect();
    for stranger in &mut strangers {
        stranger.dial_with(&listening, None, &stranger.open_tls());
        stranger.established().await;
    }
    assert_eq!(
        refusal(&listening, 4).await.to_string(),
        "refused: too many links of untrusted keys"
    );
    a.dial(&listening);
    assert_eq!(a.established().await.peer, b.fingerprint);
    while !matches!(b.event().await, LinkEvent::Up(up) if up.peer == a.fingerprint) {}
}

#[actix_rt::test]
async fn the_links_of_a_key_are_limited() {
    let (mut a, mut b) = Peer::pair();
    b.quotas = ListenerQuotas {
        per_key: 2,
        ..ListenerQuotas::default()
    };
    let listening = b.listen().await;
    a.dial(&listening);
    let first = a.established().await;
    a.dial(&listening);
    a.established().await;
    a.dial(&listening);
    let end = a.end().await;
    assert_matches!(
        &end,
        LinkEnd::RefusedByPeer { reason, .. } if reason == "this key already has 2 links"
    );
    let noted = refusal(&listening, 1).await;
    assert_eq!(
        noted,
        LinkEnd::RefusedByUs {
            reason: "this key already has 2 links".into()
        }
    );
    assert_eq!(listening.refusals()[0].peer, Some(a.fingerprint));
    first
        .link
        .send(CloseLink {
            reason: "room".into(),
        })
        .await
        .unwrap();
    assert_matches!(a.end().await, LinkEnd::Closed(_));
    until("a place is free", || listening.occupancy().keyed == 1).await;
    a.dial(&listening);
    a.established().await;
}
