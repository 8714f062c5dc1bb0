//! Tests of what a listener must withstand on an open network: floods, other programs that speak
//! TLS, keys that are shown by peers that do not hold them, and keys of another kind.

use std::assert_matches;
use std::io::{BufRead, BufReader};
use std::net::SocketAddr;
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use actix::Addr;
use ed25519_dalek::{Signer, SigningKey};
use flotilla_messages::fingerprint::spki;
use flotilla_messages::wire::LinkMessage;
use rustls::client::AlwaysResolvesClientRawPublicKeys;
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::server::AlwaysResolvesServerRawPublicKeys;
use rustls::sign::{CertifiedKey, SingleCertAndKey};
use rustls::{
    ClientConfig, DigitallySignedStruct, ServerConfig, SignatureAlgorithm, SignatureScheme,
};
use tokio::io::{AsyncReadExt, AsyncWriteExt, duplex};
use tokio::net::{TcpListener, TcpStream};
use tokio::time::interval;
use tokio_rustls::{TlsAcceptor, TlsConnector};

use super::{
    Peer, frame, greet, hello, raw, refusal, says, secure, still_serves, until, until_closed,
};
use crate::link::tls::crypto_provider;
use crate::link::{
    Link, LinkEnd, LinkListener, LinkSetupStage, ListenerQuotas, MessageAllowance, TlsFailure,
};

/// The pace at which a slow-loris client writes single bytes: a Hello would take it two seconds.
const PACE: Duration = Duration::from_millis(20);

/// A client that trusts every server, and uses certificates instead of raw keys.
#[derive(Debug)]
struct Gullible;

impl rustls::client::danger::ServerCertVerifier for Gullible {
    fn verify_server_cert(
        &self,
        _: &CertificateDer<'_>,
        _: &[CertificateDer<'_>],
        _: &ServerName<'_>,
        _: &[u8],
        _: UnixTime,
    ) -> Result<rustls::client::danger::ServerCertVerified, rustls::Error> {
        Ok(rustls::client::danger::ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        _: &[u8],
        _: &CertificateDer<'_>,
        _: &DigitallySignedStruct,
    ) -> Result<rustls::client::danger::HandshakeSignatureValid, rustls::Error> {
        Ok(rustls::client::danger::HandshakeSignatureValid::assertion())
    }

    fn verify_tls13_signature(
        &self,
        _: &[u8],
        _: &CertificateDer<'_>,
        _: &DigitallySignedStruct,
    ) -> Result<rustls::client::danger::HandshakeSignatureValid, rustls::Error> {
        Ok(rustls::client::danger::HandshakeSignatureValid::assertion())
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        vec![
            SignatureScheme::ED25519,
            SignatureScheme::ECDSA_NISTP256_SHA256,
        ]
    }
}

async fn connect(to: &LinkListener) -> TcpStream {
    TcpStream::connect(to.address()).await.unwrap()
}

#[actix_rt::test]
async fn plaintext_is_refused() {
    let (mut a, mut b) = Peer::pair();
    let listening = b.listen().await;
    let mut stream = connect(&listening).await;
    stream
        .write_all(b"GET / HTTP/1.1\r\nHost: peer\r\n\r\n")
        .await
        .unwrap();
    until_closed(&mut stream).await;
    let end = refusal(&listening, 1).await.to_string();
    assert!(end.contains("this is not TLS"), "{end}");
    // Frames without TLS are plaintext as well.
    let mut stream = connect(&listening).await;
    stream.write_all(&hello()).await.unwrap();
    until_closed(&mut stream).await;
    assert_matches!(refusal(&listening, 2).await, LinkEnd::TlsFailed(_));
    still_serves(&mut a, &mut b, &listening).await;
}

#[actix_rt::test]
async fn ordinary_tls_is_refused() {
    let (mut a, mut b) = Peer::pair();
    let listening = b.listen().await;
    let provider = crypto_provider();
    let config = ClientConfig::builder_with_provider(provider)
        .with_protocol_versions(&[&rustls::version::TLS13])
        .unwrap()
        .dangerous()
        .with_custom_certificate_verifier(Arc::new(Gullible))
        .with_no_client_auth();
    let name = ServerName::try_from("localhost").unwrap();
    let connected = TlsConnector::from(Arc::new(config))
        .connect(name, connect(&listening).await)
        .await;
    assert!(connected.is_err());
    let end = refusal(&listening, 1).await.to_string();
    assert!(end.contains("not with raw public keys"), "{end}");
    still_serves(&mut a, &mut b, &listening).await;
}

#[actix_rt::test]
async fn a_client_without_a_key_is_refused() {
    let (mut a, mut b) = Peer::pair();
    let listening = b.listen().await;
    let mut config = ClientConfig::clone(&a.tls().client);
    config.client_auth_cert_resolver = Arc::new(AlwaysResolvesClientRawPublicKeys::new(Arc::new(
        CertifiedKey::new(
            Vec::new(),
            rustls::crypto::ring::sign::any_eddsa_type(
                &rustls::pki_types::PrivatePkcs8KeyDer::from(
                    ed25519_dalek::pkcs8::EncodePrivateKey::to_pkcs8_der(&a.identity)
                        .unwrap()
                        .as_bytes()
                        .to_vec(),
                ),
            )
            .unwrap(),
        ),
    )));
    let name = ServerName::try_from("localhost").unwrap();
    if let Ok(mut stream) = TlsConnector::from(Arc::new(config))
        .connect(name, connect(&listening).await)
        .await
    {
        until_closed(&mut stream).await;
    }
    assert_matches!(refusal(&listening, 1).await, LinkEnd::TlsFailed(_));
    still_serves(&mut a, &mut b, &listening).await;
}

#[actix_rt::test]
async fn a_frame_that_breaks_the_rules_ends_its_link_alone() {
    let (mut a, mut b) = Peer::pair();
    let listening = b.listen().await;
    let bomb = [0, 0, 0, 6, 0xff, 0xff, 0xff, 0xff, 0x0f, 0];
    let too_large = [0xff, 0xff, 0xff, 0xff, 0];
    let large_for_a_greeting = [0, 0, 0x20, 0, 0];
    let empty = [0, 0, 0, 0];
    let early = says("before Hello");
    let before: [&[u8]; 5] = [&bomb, &too_large, &large_for_a_greeting, &empty, &early];
    for (number, bytes) in (1..).zip(before) {
        let mut stream = raw(&a, &listening).await;
        stream.write_all(bytes).await.unwrap();
        until_closed(&mut stream).await;
        assert_matches!(
            refusal(&listening, number).await,
            LinkEnd::Violated(_),
            "{bytes:?}"
        );
    }
    let nested = {
        let mut cbor = vec![0x81; 3000];
        cbor.push(0);
        let packed = snappy_of(&cbor);
        [&(packed.len() as u32).to_be_bytes()[..], &packed].concat()
    };
    let again = hello();
    let after: [&[u8]; 5] = [&bomb, &too_large, &empty, &nested, &again];
    for bytes in after {
        let mut stream = raw(&a, &listening).await;
        greet(&mut stream).await;
        b.established().await;
        stream.write_all(bytes).await.unwrap();
        assert_matches!(b.end().await, LinkEnd::Violated(_), "{bytes:?}");
        until_closed(&mut stream).await;
    }
    still_serves(&mut a, &mut b, &listening).await;
}

/// Encodes bytes in Snappy's format without compression: the length, then literals of up to 60
/// bytes.
fn snappy_of(bytes: &[u8]) -> Vec<u8> {
    let mut packed = Vec::new();
    let mut length = bytes.len();
    while length >= 0x80 {
        packed.push(length as u8 | 0x80);
        length >>= 7;
    }
    packed.push(length as u8);
    for literal in bytes.chunks(60) {
        packed.push((literal.len() as u8 - 1) << 2);
        packed.extend_from_slice(literal);
    }
    packed
}

#[actix_rt::test]
async fn a_frame_that_is_cut_short_is_a_cut() {
    let (mut a, mut b) = Peer::pair();
    let listening = b.listen().await;
    let hello = hello();
    for (number, length) in (1..).zip([0, 1, 3, 4, 5, hello.len() - 1]) {
        let mut stream = raw(&a, &listening).await;
        stream.write_all(&hello[..length]).await.unwrap();
        stream.shutdown().await.unwrap();
        assert_matches!(
            refusal(&listening, number).await,
            LinkEnd::Cut(_),
            "{length}"
        );
    }
    let mut stream = raw(&a, &listening).await;
    greet(&mut stream).await;
    b.established().await;
    let message = says("never whole");
    stream
        .write_all(&message[..message.len() - 1])
        .await
        .unwrap();
    stream.shutdown().await.unwrap();
    assert_matches!(b.end().await, LinkEnd::Cut(_));
    still_serves(&mut a, &mut b, &listening).await;
}

#[actix_rt::test]
async fn no_flipped_bit_of_hello_or_a_packet_does_harm() {
    tokio::time::pause();
    let (mut a, b) = Peer::pair();
    let whole = [
        hello(),
        says("message"),
        frame(&LinkMessage::<String>::Heartbeat),
    ]
    .concat();
    for bit in 0..whole.len() * 8 {
        let mut bytes = whole.clone();
        bytes[bit / 8] ^= 1 << (bit % 8);
        let (mut peer, stream) = duplex(1 << 16);
        a.link_over(stream, &b);
        peer.write_all(&bytes).await.unwrap();
        peer.shutdown().await.unwrap();
        // Up or not, with a message or without: the link ends, and only once.
        loop {
            if let crate::link::LinkEvent::Ended(end) = a.event().await {
                assert!(!matches!(end, LinkEnd::Closed(_)), "{end}");
                break;
            }
        }
    }
    assert!(a.has_heard_nothing());
}

#[actix_rt::test]
async fn the_first_bytes_of_a_handshake_do_not_hold_a_place_for_long() {
    let (a, b) = Peer::pair();
    let mut a = a;
    let mut b = b.hurried();
    let listening = b.listen().await;
    let mut stream = connect(&listening).await;
    // A handshake record with a stated length of 500 bytes, of which a few arrive one by one.
    stream.write_all(&[0x16, 3, 1, 1, 0xf4, 1]).await.unwrap();
    let drip = async {
        let mut pace = interval(PACE);
        while stream.write_all(&[0]).await.is_ok() {
            pace.tick().await;
        }
    };
    tokio::select! {
        () = drip => {}
        end = refusal(&listening, 1) => assert_eq!(end, LinkEnd::TimedOut(LinkSetupStage::Handshake)),
    }
    assert_eq!(
        refusal(&listening, 1).await,
        LinkEnd::TimedOut(LinkSetupStage::Handshake)
    );
    still_serves(&mut a, &mut b, &listening).await;
}

#[actix_rt::test]
async fn a_hello_that_drips_in_is_late() {
    let (a, b) = Peer::pair();
    let mut a = a;
    let mut b = b.hurried();
    let listening = b.listen().await;
    let stream = raw(&a, &listening).await;
    let (mut reader, mut writer) = tokio::io::split(stream);
    let drip = actix_rt::spawn(async move {
        let mut pace = interval(PACE);
        for byte in hello() {
            pace.tick().await;
            if writer.write_all(&[byte]).await.is_err() {
                break;
            }
        }
    });
    assert_eq!(
        refusal(&listening, 1).await,
        LinkEnd::TimedOut(LinkSetupStage::Hello)
    );
    until_closed(&mut reader).await;
    drip.abort();
    still_serves(&mut a, &mut b, &listening).await;
}

#[actix_rt::test]
async fn half_open_connections_are_few_and_give_way() {
    let (a, b) = Peer::pair();
    let mut a = a;
    let mut b = b.hurried();
    b.quotas = ListenerQuotas {
        half_open: 8,
        ..ListenerQuotas::default()
    };
    let listening = b.listen().await;
    let mut crowd = Vec::new();
    for _ in 0..40 {
        crowd.push(connect(&listening).await);
    }
    let mut most = 0;
    until("all had their turn", || {
        most = most.max(listening.occupancy().half_open);
        listening.occupancy().refused == 40
    })
    .await;
    assert!((1..=8).contains(&most), "{most} at a time");
    assert_eq!(
        refusal(&listening, 40).await,
        LinkEnd::TimedOut(LinkSetupStage::Handshake)
    );
    for stream in &mut crowd {
        assert_eq!(stream.read(&mut [0; 16]).await.unwrap_or(0), 0, "closed");
    }
    still_serves(&mut a, &mut b, &listening).await;
}

#[cfg(target_os = "linux")] // Elsewhere 127.0.1.1 is not an address of this machine.
#[actix_rt::test]
async fn a_slow_peer_that_was_linked_before_keeps_its_place_against_many_networks() {
    let (mut a, mut b) = Peer::pair();
    b.quotas.half_open = 4;
    b.settings.timeouts.handshake = Duration::from_mins(10);
    let other_port = b.listen().await;
    let listening = b.listen().await;
    still_serves(&mut a, &mut b, &other_port).await;
    let slow = connect(&listening).await;
    let mut crowd = Vec::new();
    for network in 1..=20 {
        let socket = tokio::net::TcpSocket::new_v4().unwrap();
        socket.bind(([127, 0, network, 1], 0).into()).unwrap();
        crowd.push(socket.connect(listening.address()).await.unwrap());
    }
    for evicted in &mut crowd[..17] {
        until_closed(evicted).await;
    }
    let mut stream = secure(&a, slow).await;
    greet(&mut stream).await;
    assert_eq!(b.established().await.peer, a.fingerprint);
}

#[actix_rt::test]
async fn a_slow_message_gives_a_stranger_no_extra_time() {
    let (a, mut b) = Peer::pair();
    b.settings.timeouts.stranger = Duration::from_millis(250);
    b.trusted.remove(a.fingerprint);
    let listening = b.listen_with(b.open_tls()).await;
    let mut stream = raw(&a, &listening).await;
    greet(&mut stream).await;
    assert_eq!(
        b.established().await.allowance,
        MessageAllowance::OneMessage
    );
    let (mut reader, mut writer) = tokio::io::split(stream);
    let drip = actix_rt::spawn(async move {
        let mut pace = interval(PACE);
        for byte in says(&"m".repeat(1000)) {
            pace.tick().await;
            if writer.write_all(&[byte]).await.is_err() {
                break;
            }
        }
    });
    assert_eq!(
        b.end().await,
        LinkEnd::Closed("the timeout for untrusted keys has expired".into())
    );
    until_closed(&mut reader).await;
    drip.abort();
}

#[actix_rt::test]
async fn silent_connections_from_its_own_address_do_not_interrupt_a_handshake() {
    let (a, mut b) = Peer::pair();
    b.quotas.half_open = 4;
    b.settings.timeouts.handshake = Duration::from_mins(10);
    let listening = b.listen().await;
    let name = ServerName::try_from("localhost").unwrap();
    let mut first = Vec::new();
    rustls::ClientConnection::new(a.tls().client, name)
        .unwrap()
        .write_tls(&mut first)
        .unwrap();
    let mut slow = connect(&listening).await;
    slow.write_all(&first).await.unwrap();
    slow.read_u8().await.unwrap();
    let mut crowd = Vec::new();
    for _ in 0..10 {
        crowd.push(connect(&listening).await);
    }
    for evicted in &mut crowd[..7] {
        until_closed(evicted).await;
    }
    assert_eq!(
        (
            listening.occupancy().half_open,
            listening.occupancy().refused
        ),
        (4, 7)
    );
}

/// The SubjectPublicKeyInfo of a P-256 key up to its point, and the curve's generator (SEC 2,
/// section 2.4.2): the public key of the private key 1.
const P256: &[u8] = b"\x30\x59\x30\x13\x06\x07\x2a\x86\x48\xce\x3d\x02\x01\x06\x08\x2a\x86\x48\xce\x3d\x03\x01\x07\
    \x03\x42\x00\x04\
    \x6b\x17\xd1\xf2\xe1\x2c\x42\x47\xf8\xbc\xe6\xe5\x63\xa4\x40\xf2\x77\x03\x7d\x81\x2d\xeb\x33\xa0\xf4\xa1\x39\x45\
    \xd8\x98\xc2\x96\
    \x4f\xe3\x42\xe2\xfe\x1a\x7f\x9b\x8e\xe7\xeb\x4a\x7c\x0f\x9e\x16\x2b\xce\x33\x57\x6b\x31\x5e\xce\xcb\xb6\x40\x68\
    \x37\xbf\x51\xf5";

/// A signer that uses its own key, whatever key is shown and whatever scheme is requested.
#[derive(Clone, Debug)]
struct Forger {
    key: SigningKey,
    scheme: SignatureScheme,
}

impl rustls::sign::SigningKey for Forger {
    fn choose_scheme(&self, _: &[SignatureScheme]) -> Option<Box<dyn rustls::sign::Signer>> {
        Some(Box::new(self.clone()))
    }

    fn algorithm(&self) -> SignatureAlgorithm {
        SignatureAlgorithm::ED25519
    }
}

impl rustls::sign::Signer for Forger {
    fn sign(&self, message: &[u8]) -> Result<Vec<u8>, rustls::Error> {
        Ok(self.key.sign(message).to_bytes().to_vec())
    }

    fn scheme(&self) -> SignatureScheme {
        self.scheme
    }
}

/// Returns these keys as they are shown in a handshake that `signer` signs.
fn shows(keys: &[&[u8]], signer: &Peer, scheme: SignatureScheme) -> Arc<CertifiedKey> {
    let keys = keys
        .iter()
        .map(|key| CertificateDer::from(key.to_vec()))
        .collect();
    Arc::new(CertifiedKey::new(
        keys,
        Arc::new(Forger {
            key: signer.identity.clone(),
            scheme,
        }),
    ))
}

/// Returns encoded keys that are invalid, or that may not have a link. The handshake fails before a
/// signature is checked.
fn wrong_keys(peer: &Peer) -> Vec<Vec<u8>> {
    let good = spki(&peer.identity.verifying_key());
    let mut weak = good;
    weak[12..].fill(0);
    weak[12] = 1;
    let mut x448 = good;
    x448[8] = 0x6f;
    vec![
        P256.to_vec(),
        weak.to_vec(),
        x448.to_vec(),
        good[..43].to_vec(),
        [&good[..], &[0]].concat(),
        Vec::new(),
    ]
}

/// Connects to a listener with this key, and waits until the listener closes the connection.
async fn dial_showing(shown: Arc<CertifiedKey>, peer: &Peer, to: &LinkListener) {
    let mut config = ClientConfig::clone(&peer.open_tls().client);
    config.client_auth_cert_resolver = Arc::new(AlwaysResolvesClientRawPublicKeys::new(shown));
    let socket = TcpStream::connect(to.address()).await.unwrap();
    let name = ServerName::try_from("localhost").unwrap();
    // With TLS 1.3, the client completes the handshake before the server has verified its key.
    if let Ok(mut stream) = TlsConnector::from(Arc::new(config))
        .connect(name, socket)
        .await
    {
        until_closed(&mut stream).await;
    }
}

/// Answers connections with this configuration. The handshakes fail.
async fn serve(config: ServerConfig) -> SocketAddr {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    let acceptor = TlsAcceptor::from(Arc::new(config));
    actix_rt::spawn(async move {
        while let Ok((socket, _)) = listener.accept().await {
            let _ = acceptor.accept(socket).await;
        }
    });
    address
}

fn server_showing(shown: Arc<CertifiedKey>, peer: &Peer) -> ServerConfig {
    let mut config = ServerConfig::clone(&peer.open_tls().server);
    config.cert_resolver = Arc::new(AlwaysResolvesServerRawPublicKeys::new(shown));
    config
}

/// Dials with an admission rule that accepts any key, so that a failure is not due to missing
/// trust.
fn dial(peer: &Peer, to: SocketAddr) -> Addr<Link<String>> {
    Link::dial(
        7,
        to,
        None,
        &peer.open_tls(),
        Rc::new(peer.settings.clone()),
        peer.owner.clone(),
    )
}

#[actix_rt::test]
async fn a_client_with_a_key_that_is_not_ed25519_is_refused() {
    let (mut a, mut b) = Peer::pair();
    let listening = b.listen_with(b.open_tls()).await;
    let mut number = 0;
    for key in wrong_keys(&a) {
        for scheme in [
            SignatureScheme::ED25519,
            SignatureScheme::ECDSA_NISTP256_SHA256,
        ] {
            number += 1;
            dial_showing(shows(&[&key], &a, scheme), &a, &listening).await;
            let end = refusal(&listening, number).await;
            assert_matches!(end, LinkEnd::TlsFailed(_), "{key:?}: {end}");
            if key == P256 {
                assert_eq!(
                    end,
                    LinkEnd::TlsFailed(TlsFailure::Other(
                        "the peer's key is not an Ed25519 key".into()
                    ))
                );
            }
        }
    }
    assert!(b.has_heard_nothing());
    still_serves(&mut a, &mut b, &listening).await;
}

#[actix_rt::test]
async fn nothing_is_sent_to_a_server_whose_key_is_not_ed25519() {
    let (mut a, b) = Peer::pair();
    for key in wrong_keys(&b) {
        for scheme in [
            SignatureScheme::ED25519,
            SignatureScheme::ECDSA_NISTP256_SHA256,
        ] {
            dial(
                &a,
                serve(server_showing(shows(&[&key], &b, scheme), &b)).await,
            );
            let end = a.end().await;
            assert_matches!(end, LinkEnd::TlsFailed(_), "{key:?}: {end}");
            if key == P256 {
                assert_eq!(
                    end,
                    LinkEnd::TlsFailed(TlsFailure::Other(
                        "the peer's key is not an Ed25519 key".into()
                    ))
                );
            }
        }
    }
}

/// A public key is public: only the signature of the handshake counts.
#[actix_rt::test]
async fn presenting_a_trusted_key_without_holding_it_is_refused() {
    let (mut a, mut b) = Peer::pair();
    let thief = Peer::new(66);
    let listening = b.listen().await;
    let of_a = spki(&a.identity.verifying_key());
    let of_thief = spki(&thief.identity.verifying_key());
    let attempts: [&[&[u8]]; 3] = [&[&of_a], &[&of_a, &of_thief], &[&of_thief, &of_a]];
    for (number, keys) in (1..).zip(attempts) {
        dial_showing(
            shows(keys, &thief, SignatureScheme::ED25519),
            &a,
            &listening,
        )
        .await;
        let end = refusal(&listening, number).await;
        assert_matches!(end, LinkEnd::TlsFailed(_));
        assert_eq!(
            listening.refusals().pop().unwrap().peer,
            None,
            "nobody's key has been proven"
        );
    }
    assert!(b.has_heard_nothing());
    still_serves(&mut a, &mut b, &listening).await;

    let of_b = spki(&b.identity.verifying_key());
    for keys in [&[&of_b[..]][..], &[&of_b, &of_thief]] {
        let to = serve(server_showing(
            shows(keys, &thief, SignatureScheme::ED25519),
            &b,
        ))
        .await;
        Link::dial(
            7,
            to,
            Some(b.fingerprint),
            &a.tls(),
            Rc::new(a.settings.clone()),
            a.owner.clone(),
        );
        let end = a.end().await;
        assert_matches!(end, LinkEnd::TlsFailed(_));
    }
}

#[actix_rt::test]
async fn nothing_is_sent_to_an_ordinary_tls_server() {
    let (mut a, b) = Peer::pair();
    let provider = crypto_provider();
    // The certificate is the key that the client looks for, but it is not shown as a raw public
    // key.
    let shown = shows(
        &[&spki(&b.identity.verifying_key())],
        &b,
        SignatureScheme::ED25519,
    );
    let config = ServerConfig::builder_with_provider(provider)
        .with_protocol_versions(&[&rustls::version::TLS13])
        .unwrap()
        .with_no_client_auth()
        .with_cert_resolver(Arc::new(SingleCertAndKey::from(CertifiedKey::clone(
            &shown,
        ))));
    dial(&a, serve(config).await);
    let end = a.end().await;
    assert_matches!(end, LinkEnd::TlsFailed(_));
}

/// Creates a certificate and its key, `cert.pem` and `key.pem`.
fn certificate(directory: &Path) {
    let made = Command::new("openssl")
        .args(
            "req -x509 -newkey ed25519 -nodes -subj /CN=peer -days 2 -keyout key.pem -out cert.pem"
                .split(' '),
        )
        .current_dir(directory)
        .stdin(Stdio::null())
        .output()
        .unwrap();
    assert!(
        made.status.success(),
        "{}",
        String::from_utf8_lossy(&made.stderr)
    );
}

#[actix_rt::test]
#[ignore = "needs openssl"]
async fn openssl_without_raw_keys_is_refused() {
    let dir = tempfile::tempdir().unwrap();
    certificate(dir.path());
    let (mut a, mut b) = Peer::pair();
    let ways = [
        "-tls1_3",
        "-tls1_2",
        "-tls1_3 -cert cert.pem -key key.pem -alpn flotilla",
    ];
    let open = [b.listen().await, b.listen_with(b.open_tls()).await];
    for listening in &open {
        for (number, way) in (1..).zip(ways) {
            let mut client = Command::new("openssl");
            client
                .args(["s_client", "-connect", &listening.address().to_string()])
                .args(way.split(' '));
            // Without input, the client exits when the handshake is over.
            client.current_dir(dir.path()).stdin(Stdio::null());
            let output = actix_rt::task::spawn_blocking(move || client.output().unwrap())
                .await
                .unwrap();
            assert!(
                !output.status.success(),
                "{way}: {}",
                String::from_utf8_lossy(&output.stdout)
            );
            let end = refusal(listening, number).await.to_string();
            assert!(
                end.contains("this is TLS, but not with raw public keys"),
                "{way}: {end}"
            );
        }
    }
    assert!(b.has_heard_nothing());
    still_serves(&mut a, &mut b, &open[0]).await;
}

/// A child process, killed when dropped.
struct Running(Child);

impl Drop for Running {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

#[actix_rt::test]
#[ignore = "needs openssl"]
async fn nothing_is_sent_to_an_openssl_server_without_raw_keys() {
    let dir = tempfile::tempdir().unwrap();
    certificate(dir.path());
    let mut a = Peer::new(1);
    let server = Command::new("openssl")
        .args(
            "s_server -accept 127.0.0.1:0 -cert cert.pem -key key.pem -tls1_3 -alpn flotilla"
                .split(' '),
        )
        .current_dir(dir.path())
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::null())
        .spawn();
    let mut server = Running(server.unwrap());
    let said = BufReader::new(server.0.stdout.take().unwrap());
    let mut addresses = said.lines().map_while(Result::ok).filter_map(|line| {
        line.strip_prefix("ACCEPT ")
            .and_then(|address| address.parse::<SocketAddr>().ok())
    });
    let address = addresses.next().expect("where it listens");
    dial(&a, address);
    let end = a.end().await.to_string();
    assert!(
        end.contains("this is TLS, but not with raw public keys"),
        "{end}"
    );
}
