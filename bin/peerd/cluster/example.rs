//! A cluster for tests.

use flotilla_messages::port::activity::{
    Activities, Activity, JobActivity, JobStage, RunProgress, Sample, StoreSize, Subject, TestTally,
};

use super::snapshot::Cluster;
use crate::peerd::snapshots::{NOW, key, known, overview};

/// This machine has a run in this tree, and a peer helps. Another peer of the same name is silent.
pub fn cluster(tree: &str) -> Cluster {
    let subject = Subject::new(tree, "mjsunit");
    let tests = TestTally {
        queued: 0,
        running: 3,
        ran: 700,
        unexpected: 1,
    };
    let store = Some(StoreSize {
        used: 52_000_000,
        limit: 10 << 30,
    });
    let busy = Activity {
        tests,
        per_minute: 1500,
        store,
        ..Activity::default()
    };
    let job = JobActivity {
        client: key(1),
        subject: subject.clone(),
        stage: JobStage::Working,
        tests,
    };
    let run = RunProgress {
        subject,
        seconds: 28,
        total: Some(5000),
        finished: 1400,
        unexpected: 2,
        here: tests,
    };
    let sample = |rate| {
        Some(Sample {
            machines: 2.0,
            rate,
            running: 6.0,
            queued: 0.0,
        })
    };
    let activities = Activities {
        own: Activity {
            own_runs: 1,
            runs: vec![run],
            ..busy.clone()
        },
        neighbours: vec![(
            key(2),
            Activity {
                served: 1,
                waiting: 2,
                jobs: vec![job],
                ..busy
            },
        )],
        hour: [
            vec![None; 90],
            vec![sample(20.0); 15],
            vec![sample(50.0); 15],
        ]
        .concat(),
    };
    Cluster::new(NOW, overview(), known(), activities)
}
