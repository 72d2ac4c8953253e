//! A timeout continues across a failover and a restart, whatever the clocks do.

use super::*;

/// Abandons a transaction with a timeout of 20 s. `fault` happens after 12 s; readers must continue at most `late_ms` late.
fn times_out(late_ms: u64, fault: impl FnOnce(&mut Cluster)) {
    let mut cluster = cluster(&[]);
    let mut session = cluster.session_with_timeout("a", Style::New, 20_000);
    let began_ms = cluster.world.now.mono_ms;
    cluster.write(&mut session);
    cluster.pulses(120);
    fault(&mut cluster);
    cluster.until("it is aborted", |cluster| cluster.ends() == (2, 2));
    let open_ms = cluster.world.now.mono_ms - began_ms;
    assert!((20_000..20_000 + late_ms).contains(&open_ms), "{open_ms}");
}

#[test]
fn a_follower_counts_the_timeout_itself() {
    times_out(1000, |cluster| {
        // No later age reaches the followers, as below format level 4.
        cluster.lose(|message| replicates(message, TopicId::GROUPS));
        cluster.pulses(40);
        cluster.stop(COORDINATOR);
        cluster.lose(|_| false);
    });
}

#[test]
fn neither_a_restart_nor_a_clock_jump_changes_a_timeout() {
    for jump_ms in [0, 3_600_000, -3_600_000] {
        times_out(6000, |cluster| {
            (0..3).for_each(|at| cluster.stop(at));
            cluster.world.now.wall_ms += jump_ms;
            (0..3).for_each(|at| cluster.world.start(at));
        });
    }
}
