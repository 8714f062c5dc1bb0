//! Visits the daemon of a home with one fresh key after the other. Each announces itself, and says on the Status port
//! that it trusts the daemon. Prints the number of keys that did so; `benches/ports.py` measures what that costs.
//!
//! `cargo run --release -p flotilla-actors --example strangers HOME SECONDS`

use std::error::Error;
use std::net::{Ipv4Addr, UdpSocket};
use std::rc::Rc;
use std::time::{Duration, Instant};

use actix::{Actor, Context, Handler};
use ed25519_dalek::SigningKey;
use flotilla_messages::port::status::StatusMessage;
use flotilla_messages::statement::Statement;
use flotilla_messages::wire::Hello;
use flotilla_messages::{DatagramKind, Presence};
use flotilla_net::link::{Admission, Link, LinkEvent, LinkNews, SendMessage, Settings, Tls};
use flotilla_net::trust::TrustedKeys;
use flotilla_net::trust::identity::Home;
use flotilla_os::unix_seconds;
use tokio::sync::mpsc::{UnboundedSender, unbounded_channel};

const PRESENCE: Presence = Presence {
    boot: 1,
    sequence: 1,
    interval: 60,
    protocol: (1, 1),
    work_port: 1,
    status_port: 1,
    unicast_port: 1,
    jobs: 1,
    serial: 1,
    label: None,
};

/// Sends one message. When its link is over, sends whether it ended in order.
struct Stranger {
    message: StatusMessage,
    over: UnboundedSender<bool>,
}

impl Actor for Stranger {
    type Context = Context<Self>;
}

impl Handler<LinkNews<StatusMessage>> for Stranger {
    type Result = ();

    fn handle(&mut self, news: LinkNews<StatusMessage>, _: &mut Self::Context) {
        match news.what {
            LinkEvent::Up(up) => up.link.do_send(SendMessage(self.message.clone())),
            LinkEvent::Ended(end) => self.over.send(end.in_order()).unwrap_or_default(),
            _ => {}
        }
    }
}

#[actix_rt::main]
async fn main() -> Result<(), Box<dyn Error>> {
    let mut words = std::env::args().skip(1);
    let home = Home::at(words.next().ok_or("which home?")?);
    let end = Instant::now() + Duration::from_secs(words.next().ok_or("for how long?")?.parse()?);
    let daemon = home.identity()?.fingerprint();
    let ports = home.ports()?.ok_or("peerd is not running")?;
    let udp = UdpSocket::bind((Ipv4Addr::LOCALHOST, 0))?;
    let settings = Rc::new(Settings::new(Hello::of_this_build(0)));
    let (over, mut ends) = unbounded_channel();
    let mut keys = 0;
    while Instant::now() < end {
        let secret = std::array::from_fn(|_| fastrand::u8(..));
        let key = &SigningKey::from_bytes(&secret);
        let issued = unix_seconds();
        if let Some(port) = ports.discovery {
            udp.send_to(
                &PRESENCE.sign(DatagramKind::Announce, key),
                (Ipv4Addr::LOCALHOST, port),
            )?;
        }
        let statement = Statement {
            issuer: key.verifying_key(),
            serial: 1,
            issued,
            expires: issued + 600,
            approvals: vec![daemon],
            revocations: Vec::new(),
        };
        let message = StatusMessage::TrustYouNow(statement.sign(key)?.bytes().to_vec().into());
        let owner = Stranger {
            message,
            over: over.clone(),
        }
        .start()
        .recipient();
        let tls = Tls::new(key, Admission::AnyKey(TrustedKeys::from_iter([daemon])))?;
        Link::dial(0, ports.status, None, &tls, Rc::clone(&settings), owner);
        keys += u32::from(ends.recv().await == Some(true));
    }
    println!("{keys}");
    Ok(())
}
