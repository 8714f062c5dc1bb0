//! The `/metrics` endpoint. A daemon reports only on itself, so summing over daemons counts nothing
//! twice, and peers cannot inject labels.

use flotilla_messages::port::activity::MachineActivity;
use flotilla_messages::port::local::DaemonOverview;
use prometheus_client::encoding::prometheus_text::encode;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::{ConstGauge, Gauge};
use prometheus_client::metrics::info::Info;
use prometheus_client::registry::{Registry, Unit};

use crate::peerd::cluster::{ClusterSnapshot, MemberState};

/// The format of [`text`].
pub const CONTENT_TYPE: &str = "text/plain; version=0.0.4; charset=utf-8";

type ByLabel<M> = Family<[(&'static str, String); 1], M>;

/// All metrics.
pub fn text(cluster: &ClusterSnapshot) -> String {
    let mut registry = Registry::with_prefix("peerd");
    register_daemon(&mut registry, &cluster.overview);
    register_work(&mut registry, &cluster.activities.own);
    register_network(&mut registry, cluster);
    let mut text = String::new();
    // Writing to a `String` cannot fail.
    let _ = encode(&mut text, &registry);
    text
}

fn register_daemon(all: &mut Registry, own: &DaemonOverview) {
    all.register(
        "build",
        "The version of the daemon",
        Info::new([("version", own.software.clone())]),
    );
    all.register_with_unit(
        "start_time",
        "Start time of the daemon, in seconds since the Unix epoch",
        Unit::Seconds,
        gauge(own.since),
    );
    all.register(
        "warnings",
        "Number of warnings shown by `peerd status`",
        gauge(own.warnings.len()),
    );
    all.register(
        "draining",
        "1 if the daemon is draining (not starting new tests for clients), otherwise 0",
        gauge(own.load.draining),
    );
    all.register(
        "slots",
        "Number of job slots on this machine",
        gauge(own.jobs),
    );
    all.register(
        "reserved_slots",
        "Number of job slots reserved by local runs",
        gauge(own.load.claimed),
    );
}

fn register_work(all: &mut Registry, own: &MachineActivity) {
    let tests = own.tests;
    let outcomes = [
        ("expected", tests.ran.saturating_sub(tests.unexpected)),
        ("unexpected", tests.unexpected),
    ];
    all.register(
        "tests",
        "Number of tests run on this machine, for both clients and local runs",
        counters("outcome", &outcomes),
    );
    all.register(
        "running_tests",
        "Number of tests currently running on this machine",
        gauge(tests.running),
    );
    all.register(
        "queued_tests",
        "Number of client tests waiting for a job slot",
        gauge(tests.queued),
    );
    let clients = [
        ("served", own.served.into()),
        ("waiting", own.waiting.into()),
    ];
    all.register(
        "clients",
        "Number of runs from other machines that are using this machine",
        gauges("state", &clients),
    );
    all.register(
        "runs",
        "Number of active runs started on this machine",
        gauge(own.own_runs),
    );
    if let Some(store) = own.store {
        all.register_with_unit(
            "store_used",
            "Disk space used by stored inputs",
            Unit::Bytes,
            gauge(store.used),
        );
        all.register_with_unit(
            "store_limit",
            "Disk space limit for stored inputs",
            Unit::Bytes,
            gauge(store.limit),
        );
    }
}

fn register_network(all: &mut Registry, cluster: &ClusterSnapshot) {
    let states: Vec<_> = cluster
        .trusted
        .iter()
        .map(|peer| cluster.member(peer).state)
        .collect();
    let peers = MemberState::ALL.map(|state| {
        (
            state.label(),
            states.iter().filter(|other| **other == state).count(),
        )
    });
    all.register("peers", "Number of trusted peers", gauges("state", &peers));
    all.register(
        "strangers",
        "Number of known machines that are not trusted",
        gauge(cluster.strangers.len()),
    );
    let refused: Vec<_> = cluster
        .overview
        .ports
        .iter()
        .map(|port| (port.name.as_str(), port.refused))
        .collect();
    all.register(
        "refused_connections",
        "Number of refused connections",
        counters("port", &refused),
    );
    if let Some(heard) = cluster.overview.discovery {
        let results = [
            ("good", heard.good),
            ("forged", heard.forged),
            ("malformed", heard.malformed),
            ("replayed", heard.replayed),
            ("dropped", heard.dropped),
        ];
        all.register(
            "datagrams",
            "Number of discovery datagrams received",
            counters("result", &results),
        );
    }
}

fn gauge(value: impl TryInto<i64>) -> ConstGauge {
    ConstGauge::new(value.try_into().unwrap_or(i64::MAX))
}

fn gauges(label: &'static str, values: &[(&str, usize)]) -> ByLabel<Gauge> {
    let family = ByLabel::<Gauge>::default();
    for &(name, value) in values {
        family
            .get_or_create(&[(label, name.to_owned())])
            .set(value.try_into().unwrap_or(i64::MAX));
    }
    family
}

fn counters(label: &'static str, values: &[(&str, u64)]) -> ByLabel<Counter> {
    let family = ByLabel::<Counter>::default();
    for &(name, value) in values {
        family
            .get_or_create(&[(label, name.to_lowercase())])
            .inc_by(value);
    }
    family
}

/// The table in `docs/how-to/monitoring.md`, generated from a scrape.
#[cfg(test)]
pub fn table_of_metrics() -> String {
    let text = text(&crate::peerd::snapshots::cluster("v8"));
    let mut table = "| metric | type | label | meaning |\n|---|---|---|---|\n".to_owned();
    for family in text.split("# HELP ").skip(1) {
        let mut lines = family.lines();
        let (_, help) = lines.next().unwrap().split_once(' ').unwrap();
        let (_, kind) = lines.next().unwrap().rsplit_once(' ').unwrap();
        let mut samples: Vec<Vec<_>> = lines
            .filter(|line| !line.starts_with('#'))
            .map(|line| line.split(['{', '=', '"', ' ']).collect())
            .collect();
        samples.sort();
        let values: Vec<_> = samples
            .iter()
            .filter_map(|sample| sample.get(3).copied())
            .collect();
        let label = match values.len() {
            0 => String::new(),
            1 => format!("`{}`", samples[0][1]),
            _ => format!("`{}`: {}", samples[0][1], values.join(", ")),
        };
        table += &format!("| `{}` | {kind} | {label} | {help} |\n", samples[0][0]);
    }
    table
}
