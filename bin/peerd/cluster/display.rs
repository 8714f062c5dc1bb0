//! Labels, number formatting and chart data for the web page.

use flotilla_messages::port::activity::{
    ActivityTotals, JobActivity, JobStage, MachineActivity, RunDescription, RunProgress,
    SAMPLE_SECONDS,
};
use flotilla_messages::wording::counted;
use flotilla_report::format::span;

use super::{ClusterMember, ClusterSnapshot, MemberState};

/// The headings of [`numbers`].
pub const COLUMNS: [&str; 5] = ["Running", "Tests/s", "Queued", "Load", "Store"];
/// Placeholder for an unknown number.
pub const UNKNOWN: &str = "–";
/// Placeholder for an empty list of runs.
pub const NO_RUNS: &str = "No active runs reported.";
/// Placeholder for an empty list of rejections.
pub const NO_REFUSALS: &str = "No refused machines or connections.";

/// A cluster-wide total, with its recent history.
pub struct ClusterChart {
    /// The name of the quantity.
    pub title: &'static str,
    /// The current total.
    pub now: f32,
    /// Context for the total, such as `of 8 slots`; may be empty.
    pub of: String,
    /// The maximum of each interval of the [`period`], oldest first; `None` where no sample was taken.
    pub history: Vec<Option<f32>>,
}

impl ClusterChart {
    /// The highest value, which may be the current one.
    pub fn peak(&self) -> f32 {
        self.history
            .iter()
            .flatten()
            .copied()
            .fold(self.now, f32::max)
    }
}

/// The part of the last hour that the charts show. The window grows in five-minute steps, so that
/// the charts of a recently started daemon are more than a sliver.
fn recent(cluster: &ClusterSnapshot) -> &[Option<ActivityTotals>] {
    let hour = &cluster.activities.hour;
    let step = (5 * 60 / SAMPLE_SECONDS) as usize;
    &hour[hour.iter().position(Option::is_some).unwrap_or(0) / step * step..]
}

/// The time span that the charts cover: `last 5 min`.
pub fn period(cluster: &ClusterSnapshot) -> String {
    format!(
        "last {} min",
        recent(cluster).len() as u64 * SAMPLE_SECONDS / 60
    )
}

/// Returns the totals over all reporting machines.
pub fn charts(cluster: &ClusterSnapshot, members: &[ClusterMember<'_>]) -> [ClusterChart; 4] {
    let chart = |title, of, value: fn(ActivityTotals) -> f32| ClusterChart {
        title,
        now: value(cluster.activities.sample()),
        of,
        history: recent(cluster)
            .iter()
            .map(|sample| sample.map(value))
            .collect(),
    };
    let slots: u32 = members
        .iter()
        .filter(|member| matches!(member.state, MemberState::Busy | MemberState::Ready))
        .filter_map(|member| member.activity.and(member.slots))
        .map(u32::from)
        .sum();
    [
        chart("Tests per second", String::new(), |sample| sample.rate),
        chart(
            "Running",
            format!("in {}", counted(slots, "slot")),
            |sample| sample.running,
        ),
        chart("Queued", String::new(), |sample| sample.queued),
        chart(
            "Machines reporting",
            format!("of {}", cluster.trusted.len() + 1),
            |sample| sample.machines,
        ),
    ]
}

/// Formats a number with one decimal below 10: `0`, `0.4`, `7`, `128`.
pub fn rounded(value: f32) -> String {
    if value < 10.0 {
        (value * 10.0).round() / 10.0
    } else {
        value.round()
    }
    .to_string()
}

/// Formats a size in binary units, like `work.store-limit`: `0 MiB`, `50 MiB`, `10 GiB`.
pub fn store_size(bytes: u64) -> String {
    match bytes.div_ceil(1 << 20) {
        mib @ ..1024 => format!("{mib} MiB"),
        mib => format!("{} GiB", rounded(mib as f32 / 1024.0)),
    }
}

/// The daemon's version and uptime.
pub fn daemon(cluster: &ClusterSnapshot) -> String {
    format!(
        "peerd {}, up {}",
        cluster.overview.software,
        span(cluster.now.saturating_sub(cluster.overview.since))
    )
}

/// A machine's statistics, in the order of [`COLUMNS`].
pub fn numbers(
    ClusterMember {
        activity,
        slots,
        load,
        ..
    }: &ClusterMember<'_>,
) -> [Option<String>; 5] {
    let running = activity.map_or(UNKNOWN.to_owned(), |activity| {
        activity.tests.running.to_string()
    });
    [
        slots.map(|slots| format!("{running} / {slots}")),
        activity.map(|activity| rounded(activity.rate())),
        activity.map(|activity| activity.tests.queued.to_string()),
        load.and_then(|load| load.average)
            .map(|hundredths| format!("{:.1}", hundredths as f32 / 100.0)),
        activity
            .and_then(|activity| activity.store)
            .map(|store| store_size(store.used)),
    ]
}

/// Lists what a machine is running and for whom, each entry with its progress.
pub fn work(cluster: &ClusterSnapshot, member: &ClusterMember<'_>) -> Vec<(String, String)> {
    let own = member.runs().iter().map(|run| {
        (
            format!("{} (local run)", subject(&run.subject)),
            format!("{} running, {} done", run.here.running, run.here.ran),
        )
    });
    let jobs = member.jobs().iter().map(|job| {
        (
            format!("{} for {}", subject(&job.subject), cluster.name(job.client)),
            stage(job),
        )
    });
    own.chain(jobs)
        .chain(member.activity.into_iter().flat_map(other_runs))
        .collect()
}

fn other_runs(activity: &MachineActivity) -> impl Iterator<Item = (String, String)> {
    let all = usize::from(activity.served) + usize::from(activity.own_runs);
    let unlisted = all.saturating_sub(activity.jobs.len() + activity.runs.len());
    let counts = [
        (unlisted, "not listed"),
        (activity.waiting.into(), "waiting for a turn"),
    ];
    let counts = counts.into_iter().filter(|(count, _)| *count > 0);
    counts.map(|(count, what)| (counted(count, "run"), what.to_owned()))
}

fn stage(job: &JobActivity) -> String {
    match job.stage {
        JobStage::Receiving => "receiving inputs".to_owned(),
        JobStage::Preparing => "preparing".to_owned(),
        JobStage::Working => format!("{} running, {} done", job.tests.running, job.tests.ran),
        JobStage::Ending => "cleaning up".to_owned(),
    }
}

/// Formats a subject as `v8/mjsunit`, omitting unknown parts.
pub fn subject(RunDescription { tree, suite }: &RunDescription) -> String {
    match (tree.as_str(), suite.as_str()) {
        ("", "") => "a job".to_owned(),
        (name, "") | ("", name) => name.to_owned(),
        _ => format!("{tree}/{suite}"),
    }
}

/// Formats a run's progress, as in `120 of 500 tests in 12 s`.
pub fn progress(run: &RunProgress) -> String {
    match run.total {
        Some(total) => format!("{} of {total} tests in {}", run.finished, span(run.seconds)),
        None => format!(
            "{} tests in {}, still listing",
            run.finished,
            span(run.seconds)
        ),
    }
}

/// Returns `part / whole`, clamped to 1 because the numbers come from a peer.
pub fn fraction(part: u64, whole: u64) -> f32 {
    (part as f32 / whole.max(1) as f32).min(1.0)
}
