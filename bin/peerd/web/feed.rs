//! Renders the page once for all readers, and sends each of them the parts that have changed.

use std::convert::Infallible;
use std::time::{Duration, Instant};

use actix_web::web::Bytes;
use flotilla_daemon::Observer;
use flotilla_os::unix_seconds;
use futures_util::stream::{self, Stream, StreamExt};
use tokio::sync::{Notify, watch};

use super::page;
use super::seats::STREAMS;
use crate::peerd::cluster::Cluster;

/// The time between updates.
const WATCHED: Duration = Duration::from_secs(1);
/// The time between samples for the last hour while nobody reads.
const UNWATCHED: Duration = Duration::from_secs(5);

/// The source of the page.
pub struct Feed {
    observer: Observer,
    /// One server-sent event for each part of the page. A slow reader skips versions, so nothing piles up.
    parts: watch::Sender<Vec<Bytes>>,
    first_reader: Notify,
}

impl Feed {
    /// Creates a feed without readers.
    pub fn new(observer: Observer) -> Self {
        Self {
            observer,
            parts: watch::Sender::default(),
            first_reader: Notify::new(),
        }
    }

    /// Returns the cluster at this moment; `None` once the daemon shuts down.
    pub async fn cluster(&self) -> Option<Cluster> {
        let (own, peers) = self.observer.status().await?;
        Some(Cluster::new(
            unix_seconds(),
            own,
            peers,
            self.observer.activities().await?,
        ))
    }

    /// Updates the readers and the last hour until the daemon shuts down.
    pub async fn run(&self) {
        while let Some(pause) = self.update().await {
            let _ = tokio::time::timeout(pause, self.first_reader.notified()).await;
        }
    }

    /// Returns the time until the next update.
    async fn update(&self) -> Option<Duration> {
        if self.parts.is_closed() {
            return self.observer.activities().await.map(|_| UNWATCHED);
        }
        let start = Instant::now();
        self.parts.send_replace(
            page::parts(&self.cluster().await?)
                .map(|part| event(&part.0))
                .into(),
        );
        // Among thousands of machines, updates become rarer rather than a burden.
        Some((start.elapsed() * 20).clamp(WATCHED, UNWATCHED))
    }

    /// Returns the events of one reader: `proof`, all parts, then those that change. `None` if there are too many readers.
    pub fn events(
        &self,
        proof: &str,
    ) -> Option<impl Stream<Item = Result<Bytes, Infallible>> + use<>> {
        if self.parts.receiver_count() >= STREAMS {
            return None;
        }
        let parts = self.parts.subscribe();
        if self.parts.receiver_count() == 1 {
            self.first_reader.notify_one();
        }
        let updates = stream::unfold((parts, Vec::new()), |(mut parts, sent)| async move {
            parts.changed().await.ok()?;
            let latest = parts.borrow_and_update().clone();
            let changed: Vec<_> = latest
                .iter()
                .filter(|part| !sent.contains(*part))
                .cloned()
                .collect();
            Some((Ok(changed.concat().into()), (parts, latest)))
        });
        Some(stream::iter([Ok(event(proof))]).chain(updates))
    }
}

fn event(html: &str) -> Bytes {
    format!("data: {}\n\n", html.replace(['\r', '\n'], " ")).into()
}
