//! Asks a peer's Work port whether it would serve this machine, without giving it work.

use std::net::SocketAddr;
use std::rc::Rc;

use actix::{Actor, Context, Handler};
use flotilla_messages::Fingerprint;
use flotilla_messages::port::work::WorkMessage;
use flotilla_messages::untrusted::{NAME, untrusted_text};
use flotilla_messages::wire::Hello;
use flotilla_net::link::{Admission, Close, Link, LinkEvent, LinkNews, Settings, Tls};
use flotilla_net::trust::identity::Identity;
use tokio::sync::oneshot;

/// Dials a port at which one of `keys` must answer. Returns what the peer says of itself.
///
/// # Errors
/// Why there is no link.
pub async fn check_port(
    address: SocketAddr,
    identity: &Identity,
    keys: Vec<Fingerprint>,
) -> Result<String, String> {
    let admission = Admission::TrustedKeys(keys.into_iter().collect());
    let tls = Tls::new(identity.signing_key(), admission).map_err(|error| error.to_string())?;
    let settings = Rc::new(Settings {
        level: log::Level::Debug,
        ..Settings::new(Hello::of_this_build(0))
    });
    let (answer, answered) = oneshot::channel();
    Link::dial(
        0,
        address,
        None,
        &tls,
        Rc::clone(&settings),
        PortCheck(Some(answer)).start().recipient(),
    );
    let result = answered.await.map_err(|error| error.to_string())?;
    settings.open.drained().await;
    result
}

struct PortCheck(Option<oneshot::Sender<Result<String, String>>>);

impl Actor for PortCheck {
    type Context = Context<Self>;
}

impl Handler<LinkNews<WorkMessage>> for PortCheck {
    type Result = ();

    fn handle(&mut self, news: LinkNews<WorkMessage>, _: &mut Self::Context) {
        let result = match news.what {
            LinkEvent::Up(up) => {
                up.link.do_send(Close {
                    reason: "it was only a check".into(),
                });
                let Hello { os, arch, jobs, .. } = up.hello;
                let plural = if jobs == 1 { "" } else { "s" };
                Ok(format!(
                    "{}; {jobs} job{plural}",
                    untrusted_text(format!("{arch}-{os}"), NAME)
                ))
            }
            LinkEvent::Ended(end) => Err(end.to_string()),
            _ => return,
        };
        if let Some(answer) = self.0.take() {
            let _ = answer.send(result);
        }
    }
}
