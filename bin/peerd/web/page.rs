//! HTML templates for the cluster page. URLs are relative, so that a proxy can serve the page under
//! any prefix.

use std::time::{Duration, SystemTime};

use flotilla_messages::port::activity::RunProgress;
use flotilla_report::format::time;
use maud::{DOCTYPE, Html, html};

use crate::peerd::cluster::display::{self, ClusterChart};
use crate::peerd::cluster::{ClusterMember, ClusterSnapshot, MemberState, TrustTreeNode};
use crate::peerd::status;

/// The full page, which also works without JavaScript. The script only accepts streams that start
/// with `proof`.
pub fn whole(cluster: &ClusterSnapshot, proof: &str) -> String {
    let [clock, warnings, hour, runs, machines, trust, refused] = parts(cluster);
    let name = cluster.name(cluster.overview.fingerprint);
    let body = html! {
        header.wrap {
            img src="../icon.svg" alt="" width="36" height="36";
            div { h1 { "Cluster " span.muted { "seen from " (name) } } (clock) }
            div.controls {
                noscript { a href="./" { "Reload" } }
                span #live role="status" data-proof=(proof) {}
                button #pause type="button" hidden { "Pause" }
            }
        }
        main.wrap { (warnings) (hour) (runs) (machines) div.pair { (trust) (refused) } }
    };
    document(
        &name,
        &html! { script type="module" src="../page.js" {} },
        &body,
    )
}

/// The parts that change. Each is a single element that replaces the element with the same id.
pub fn parts(cluster: &ClusterSnapshot) -> [Html; 7] {
    let members = cluster.members();
    let now = time(SystemTime::UNIX_EPOCH + Duration::from_secs(cluster.now));
    [
        html! { p #clock .muted { (display::daemon(cluster)) " · " time { (now) } " UTC" } },
        html! { div #warnings { @for text in &status::warnings(&cluster.overview) { p.note.warn { (with_code(text)) } } } },
        html! {
            section #hour {
                h2.unseen { "Now and in the last hour" }
                @for series in display::charts(cluster, &members) { (chart(&series, &display::period(cluster))) }
            }
        },
        runs(cluster, &members),
        machines(cluster, &members),
        html! {
            section #trust .card {
                h2 { "Trust" }
                p.muted { "The shortest chain of approvals from this machine to each peer." }
                div.graph tabindex="0" role="group" aria-label="Approval chains" {
                    ul { (trust_tree(cluster, &cluster.trust())) }
                }
            }
        },
        refused(cluster),
    ]
}

/// The page shown to a browser without a valid login.
pub fn login_required() -> String {
    let body = html! {
        main.card.alone {
            h1 { "Login link missing or expired" }
            p { "Run " code { "peerd web" } " on the daemon's machine and open the URL it prints." }
            p.muted { "Each URL works once. You stay logged in until you close the browser or the daemon stops." }
        }
    };
    document("Not logged in", &html! {}, &body)
}

/// The page that forwards to the cluster page after a login.
pub fn after_login() -> String {
    document(
        "Logged in",
        &refresh("./"),
        &html! { main.alone { a href="./" { "Continue" } } },
    )
}

/// An HTML file that redirects the browser to `url`.
pub fn redirect_file(url: &str) -> String {
    html! { (DOCTYPE) title { "Flotilla" } (refresh(url)) a href=(url) { "Log in" } }.into_string()
}

fn refresh(url: &str) -> Html {
    html! { meta http-equiv="refresh" content={ "0; url=" (url) }; }
}

fn document(title: &str, head: &Html, body: &Html) -> String {
    let document = html! {
        (DOCTYPE)
        html lang="en" {
            head {
                meta charset="utf-8";
                meta name="viewport" content="width=device-width, initial-scale=1";
                title { (title) " · Flotilla" }
                link rel="icon" href="../icon.svg";
                link rel="stylesheet" href="../page.css";
                (head)
            }
            body { (body) }
        }
    };
    document.into_string()
}

fn chart(chart: &ClusterChart, period: &str) -> Html {
    let (line, area) = outlines(&chart.history, chart.peak());
    let view_box = format!("0 0 {} 100", chart.history.len());
    html! {
        div.card {
            h3 { (chart.title) }
            p { strong { (display::rounded(chart.now)) } " " span.muted { (chart.of) } }
            svg viewBox=(view_box) preserveAspectRatio="none" aria-hidden="true" {
                path.area d=(area) {}
                path.line d=(line) {}
            }
            p.axis { span { (period) } " " span { "peak " (display::rounded(chart.peak())) } }
        }
    }
}

/// The SVG paths of a chart's line and of the area below it. Both have gaps where values are
/// missing.
fn outlines(values: &[Option<f32>], peak: f32) -> (String, String) {
    let y_of = |value: &f32| 100 - (100.0 * value / peak.max(1.0)) as i32;
    let mut line = String::new();
    let mut area = String::new();
    let mut left = 0;
    for stretch in values.split(Option::is_none) {
        if let [Some(first), ..] = stretch {
            let mut path = format!("M{left} {}", y_of(first));
            path.extend(
                stretch
                    .iter()
                    .flatten()
                    .zip(left + 1..)
                    .map(|(value, x)| format!("L{x} {}", y_of(value))),
            );
            line += &path;
            area += &format!("{path}V100H{left}Z");
        }
        left += stretch.len() + 1;
    }
    (line, area)
}

fn runs(cluster: &ClusterSnapshot, members: &[ClusterMember<'_>]) -> Html {
    html! {
        section #runs .card {
            h2 { "Runs" }
            @if members.iter().all(|member| member.runs().is_empty()) {
                p.muted { (display::NO_RUNS) }
            } @else {
                ul {
                    @for member in members {
                        @for member_run in member.runs() { (run(&cluster.name(member.key), member_run)) }
                    }
                }
            }
        }
    }
}

fn run(machine: &str, run: &RunProgress) -> Html {
    html! {
        li {
            p { b { (display::subject(&run.subject)) } span.muted { " from " (machine) } }
            (bar(run.total.map_or(0.0, |total| display::fraction(run.finished, total))))
            p.progress {
                @if run.unexpected > 0 { span.badge.bad { (run.unexpected) " unexpected" } " " }
                (display::progress(run))
            }
        }
    }
}

/// A decorative bar for the number shown next to it.
fn bar(fraction: f32) -> Html {
    html! { svg.bar aria-hidden="true" { rect width=(format!("{:.1}%", fraction * 100.0)) height="100%" {} } }
}

fn machines(cluster: &ClusterSnapshot, members: &[ClusterMember<'_>]) -> Html {
    html! {
        section #machines .card {
            h2 #machines-title { "Machines" }
            table aria-labelledby="machines-title" {
                thead { tr {
                    @for title in ["Machine", "State", "Work"] { th scope="col" { (title) } }
                    @for title in display::COLUMNS { th.number scope="col" { (title) } }
                } }
                tbody { @for member in members { (machine(cluster, member)) } }
            }
            @if cluster.trusted.is_empty() {
                p.note { (with_code("To add a machine, run `peerd pair` on both machines.")) }
            }
            @if let Some(rest) = cluster.omitted_note() { p.note { (with_code(&rest)) } }
        }
    }
}

fn machine(cluster: &ClusterSnapshot, member: &ClusterMember<'_>) -> Html {
    let tone = match member.state {
        MemberState::Busy => "active",
        MemberState::Ready => "good",
        MemberState::Draining => "warn",
        MemberState::Unusable => "bad",
        MemberState::Away => "neutral",
    };
    let usage_bar = member.activity.zip(member.slots).map(|(activity, slots)| {
        bar(display::fraction(
            activity.tests.running.into(),
            slots.into(),
        ))
    });
    let store = member.activity.and_then(|activity| activity.store);
    let below = [
        usage_bar,
        None,
        None,
        None,
        store.map(|store| html! { small { "of " (display::store_size(store.limit)) } }),
    ];
    html! {
        tr {
            th scope="row" { b { (cluster.name(member.key)) } small { (member.address) } }
            td.state { span.badge.(tone) { (member.state.label()) } }
            td.work {
                @if let Some(trouble) = &member.trouble { p.muted { (with_code(trouble)) } }
                @for (what, stage) in display::work(cluster, member) { p { (what) " " span.muted { (stage) } } }
            }
            @for ((title, number), below) in display::COLUMNS.iter().zip(display::numbers(member)).zip(below) {
                td.number data-title=(title) {
                    @if let Some(number) = number {
                        (number)
                    } @else {
                        span.muted role="img" aria-label="unknown" { (display::UNKNOWN) }
                    }
                    (below.unwrap_or_default())
                }
            }
        }
    }
}

/// Nested lists, which the stylesheet draws as a graph.
fn trust_tree(cluster: &ClusterSnapshot, node: &TrustTreeNode) -> Html {
    let name = cluster.name(node.key);
    html! {
        li {
            div.node title=(node.key) { b { (name) } small { (node.reverse_trust) } }
            @if !node.approves.is_empty() {
                ul aria-label={ "approved by " (name) } {
                    @for next in &node.approves { (trust_tree(cluster, next)) }
                }
            }
        }
    }
}

fn refused(cluster: &ClusterSnapshot) -> Html {
    let all = cluster.rejections();
    html! {
        section #refused .card {
            h2 { "Refused" }
            @if all.is_empty() {
                p.muted { (display::NO_REFUSALS) }
            } @else {
                p.muted { "Untrusted machines (names unverified) and recently refused connections." }
                ul {
                    @for rejection in all { li { b { (rejection.who) } small { (rejection.details) } p { (with_code(&rejection.why)) } } }
                }
            }
        }
    }
}

/// Renders text between backticks as code.
fn with_code(text: &str) -> Html {
    html! { @for (at, part) in text.split('`').enumerate() { @if at % 2 == 1 { code { (part) } } @else { (part) } } }
}

#[cfg(test)]
mod tests {
    use flotilla_messages::Fingerprint;
    use flotilla_messages::port::local::PeerView;

    use super::*;
    use crate::peerd::snapshots::cluster;

    #[test]
    fn the_page_without_its_script() {
        let page = whole(&cluster("v8"), "proof");
        let blocks = [
            "<section", "<div", "<tr", "<td", "<li", "<p>", "<p ", "<path",
        ];
        insta::assert_snapshot!(
            blocks
                .iter()
                .fold(page, |page, tag| page.replace(tag, &format!("\n{tag}")))
        );
    }

    #[test]
    fn html_and_control_characters_in_names_are_shown_as_text() {
        let mut cluster = cluster("<i>\"\x1b[2J\n\u{202e}");
        cluster.strangers[0].name = Some("<i>".into());
        cluster.overview.ports[1].refusals[0].reason = "`<i>`<i>".into();
        let page = whole(&cluster, "");
        assert!(
            page.contains(r"&lt;i&gt;&quot;\x1b[2J\n\u{202e}") && !page.contains("<i>"),
            "{page}"
        );
    }

    #[test]
    fn a_crowd_is_counted_and_hides_no_machine_that_reports() {
        let ClusterSnapshot {
            now,
            overview,
            activities,
            mut trusted,
            ..
        } = cluster("v8");
        for number in 6..=255 {
            let key = Fingerprint([number; 32]);
            trusted.push(PeerView {
                fingerprint: key,
                chain: vec![key],
                name: None,
                ..trusted[0].clone()
            });
        }
        let page = whole(
            &ClusterSnapshot::new(now, overview, trusted, activities),
            "",
        );
        assert!(page.contains("not shown: 52.") && page.contains("v8/mjsunit for alpha"));
    }

    #[test]
    fn the_peak_is_never_below_the_current_value() {
        let rising = ClusterChart {
            title: "",
            now: 8.0,
            of: String::new(),
            history: vec![Some(2.0)],
        };
        assert!(chart(&rising, "").into_string().contains("peak 8"));
    }

    #[test]
    fn a_chart_has_gaps_where_nobody_watched() {
        let (line, _) = outlines(&[None, Some(2.0), Some(1.0), None, Some(0.0)], 2.0);
        assert_eq!(line, "M1 0L2 0L3 50M4 100L5 100");
    }
}
