//! Spreads the partitions of each topic evenly, and all partitions together. Apart from that, members keep what they have.

use std::cmp::Reverse;

use super::{AllPartitions, Sharing, TopicPartitions, subscribers};

pub(super) fn share(sharing: &Sharing<'_>, all: &AllPartitions<'_>) -> Vec<Option<usize>> {
    let mut owners = all.held(sharing);
    let mut totals = vec![0; sharing.members.len()];
    let mut held = vec![0; sharing.members.len()];
    for topic in &all.topics {
        let mut subscribers = subscribers(sharing, topic);
        if subscribers.is_empty() {
            continue;
        }
        let part = &mut owners[topic.first..topic.first + topic.count];
        held.fill(0);
        part.iter().flatten().for_each(|owner| held[*owner] += 1);
        let (each, more) = (topic.count / subscribers.len(), topic.count % subscribers.len());
        if more > 0 {
            // The members with the fewest partitions get one more; among them first those that have one more already.
            subscribers.select_nth_unstable_by_key(more - 1, |at| (totals[*at], Reverse(held[*at]), *at));
        }
        let mut room = vec![0; sharing.members.len()];
        for (place, receiver) in subscribers.iter().enumerate() {
            room[*receiver] = each + usize::from(place < more);
            totals[*receiver] += room[*receiver];
        }
        subscribers.sort_unstable();
        deal(sharing, topic, part, &mut room, &subscribers);
    }
    owners
}

/// Assigns the partitions of one topic; `room` is how many each member may get.
fn deal(
    sharing: &Sharing<'_>,
    topic: &TopicPartitions<'_>,
    part: &mut [Option<usize>],
    room: &mut [usize],
    subscribers: &[usize],
) {
    for owner in part.iter_mut() {
        match *owner {
            Some(at) if room[at] > 0 => room[at] -= 1,
            _ => *owner = None,
        }
    }
    let mut free: Vec<usize> = (0..part.len()).filter(|at| part[*at].is_none()).collect();
    let mut open: Vec<usize> = subscribers.iter().copied().filter(|at| room[*at] > 0).collect();
    if !topic.racks.is_empty() {
        free.retain(|within| {
            let near = |at: &usize| room[*at] > 0 && sharing.members[*at].rack == topic.rack(*within);
            let Some(receiver) = open.iter().copied().find(near) else { return true };
            room[receiver] -= 1;
            part[*within] = Some(receiver);
            false
        });
    }
    open.reverse();
    for within in free {
        while open.last().is_some_and(|at| room[*at] == 0) {
            open.pop();
        }
        let Some(receiver) = open.last() else { return };
        room[*receiver] -= 1;
        part[within] = Some(*receiver);
    }
}
