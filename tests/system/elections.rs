//! The log tells an election: who stood and why, who won, when it serves; and not more than that.

use caudal_harness::{Fixture, wait};

/// The lines of a broker's log that say this.
fn lines(log: &str, saying: &str) -> Vec<String> {
    log.lines().filter(|line| line.contains(saying)).map(str::to_owned).collect()
}

#[test]
fn an_election_after_a_death_is_told_in_three_lines() {
    let mut cluster = Fixture::new().topic("story -r 3").cluster(3);
    let first = cluster.leader("story", 0);
    let dead = cluster.brokers[first].node();
    cluster.brokers[first].kill().unwrap();
    // Others learn of a leader before it has written its own lines. A vote that nobody won is repeated: the last one counts.
    let story = wait::until("the next leader logs that it serves", || {
        let mut logged = lines(&cluster.brokers[cluster.leader("story", 0)].log(), "story:0");
        let stood = logged.iter().rposition(|line| line.contains("starting an election")).ok_or(&logged)?;
        wait::that(logged.split_off(stood), |story| {
            story.last().is_some_and(|line| line.contains("now serving as leader"))
        })
    });
    let all = format!("{story:#?}");
    assert_eq!(story.len(), 3, "{all}");
    assert!(story[0].contains(&format!("the previous leader, node {dead}, is down")), "{all}");
    assert!(story[1].contains("won the election") && story[1].contains("term="), "{all}");
    assert!(story[2].contains("now serving as leader") && story[2].contains("took_ms="), "{all}");
}

#[test]
fn a_leadership_that_is_handed_over_says_so_and_many_are_told_together() {
    let cluster = Fixture::new().topic("story -r 3").topic("many -p 90 -r 3").cluster(3);
    let first = cluster.leader("story", 0);
    let drained = cluster.brokers[first].node();
    cluster.ok(format!("cluster drain {drained}"));
    let handed = format!("node {drained} is handing over");
    wait::until("each handover is logged, and some of them together", || {
        let logs: Vec<String> =
            (0..3).filter(|at| *at != first).map(|at| cluster.brokers[at].log()).collect();
        let won: usize = logs.iter().map(|log| lines(log, "won the election").len()).sum();
        let together: Vec<String> =
            logs.iter().flat_map(|log| lines(log, "more elections were won")).collect();
        let together = together
            .iter()
            .filter(|line| line.contains(&handed))
            .filter_map(|line| line.split("partitions=").nth(1)?.split(' ').next()?.parse::<usize>().ok());
        wait::that((won, together.sum::<usize>()), |(won, together)| won + together >= 30 && *together > 0)
    });
}
