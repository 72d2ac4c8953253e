//! Members of many consumer groups, each with a session of its own: the load behind the figures of groups.
//!
//! `sessions ADDRESS commits GROUPS SECONDS`: each group's member commits all partitions again as soon as the last commit is
//! answered; prints the commits of a second, and the offsets in them.
//!
//! `sessions ADDRESS idle GROUPS`: they say that they live, and nothing else, until stdin ends; prints a line once all
//! have joined.
//!
//! `sessions ADDRESS share MEMBERS`: members of one group; prints how long it takes until everything is shared out when all
//! join, when one leaves, and when one more joins. Topic `t` must have as many partitions.
//!
//! Topic `t` must be there with [`member::RECORDS`] records in each partition.

mod clock;
mod member;
mod sharing;

use std::collections::BTreeMap;
use std::error::Error;
use std::io::{Read, Write};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use caudal_proto::v1::FindCoordinatorRequest;
use caudal_proto::v1::group_service_client::GroupServiceClient;
use member::{Member, Phase};
use tonic::transport::{Channel, Endpoint};

/// Sessions of one connection: below what a broker takes.
const SESSIONS_PER_CONNECTION: usize = 500;

type Result<T> = std::result::Result<T, Box<dyn Error + Send + Sync>>;

fn main() -> Result<()> {
    let words: Vec<String> = std::env::args().skip(1).collect();
    let words: Vec<&str> = words.iter().map(String::as_str).collect();
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    match words[..] {
        [address, "commits", groups, seconds] => {
            let time = Duration::from_secs(seconds.parse()?);
            runtime.block_on(commits(address, groups.parse()?, time))
        }
        [address, "share", members] => runtime.block_on(sharing::share(address, members.parse()?)),
        [address, "idle", groups] => runtime.block_on(idle(address, groups.parse()?)),
        _ => Err("usage: sessions ADDRESS commits GROUPS SECONDS | idle GROUPS | share MEMBERS".into()),
    }
}

async fn commits(address: &str, groups: usize, time: Duration) -> Result<()> {
    let members = join(address, groups).await?;
    let phase = Arc::new(Phase::default());
    let commit = |member: Member| tokio::spawn(member.commit_all_the_time(Arc::clone(&phase)));
    let committing: Vec<_> = members.into_iter().map(commit).collect();
    // What is answered while all of them commit, without the beginning and the end.
    tokio::time::sleep(time / 4).await;
    phase.counts.store(true, Ordering::Relaxed);
    tokio::time::sleep(time).await;
    phase.ends.store(true, Ordering::Relaxed);
    let (mut commits, mut offsets) = (0, 0);
    for one in committing {
        let counted = one.await??;
        (commits, offsets) = (commits + counted.0, offsets + counted.1);
    }
    let each_second = |count: u64| count as f64 / time.as_secs_f64();
    print(&format!("commits={:.0} offsets={:.0}", each_second(commits), each_second(offsets)))
}

async fn idle(address: &str, groups: usize) -> Result<()> {
    let members = join(address, groups).await?;
    let living: Vec<_> = members.into_iter().map(|member| tokio::spawn(member.live())).collect();
    print("joined")?;
    tokio::task::spawn_blocking(|| std::io::stdin().read_to_end(&mut Vec::new())).await??;
    let ended = living.iter().filter(|one| one.is_finished()).count();
    if ended > 0 { Err(format!("{ended} members were put out").into()) } else { Ok(()) }
}

/// One member for each group, at the broker that coordinates it.
async fn join(address: &str, groups: usize) -> Result<Vec<Member>> {
    let mut any = GroupServiceClient::new(connect(address).await?);
    let mut homes: BTreeMap<String, Vec<String>> = BTreeMap::new();
    for number in 0..groups {
        let group = format!("group-{number}");
        homes.entry(coordinator(&mut any, &group).await?).or_default().push(group);
    }
    let mut joining = Vec::with_capacity(groups);
    for (address, groups) in homes {
        for some in groups.chunks(SESSIONS_PER_CONNECTION) {
            let client = GroupServiceClient::new(connect(&address).await?);
            // Side by side: the first must not be put out before the last is in.
            joining
                .extend(some.iter().map(|group| tokio::spawn(Member::join(client.clone(), group.clone()))));
        }
    }
    let mut members = Vec::with_capacity(groups);
    for one in joining {
        members.push(one.await??);
    }
    Ok(members)
}

/// HOST:PORT of the broker that coordinates a group.
async fn coordinator(any: &mut GroupServiceClient<Channel>, group: &str) -> Result<String> {
    let found = any.find_coordinator(FindCoordinatorRequest { group_id: group.to_owned() }).await?;
    Ok(found.into_inner().address)
}

async fn connect(address: &str) -> Result<Channel> {
    Ok(Endpoint::from_shared(format!("http://{address}"))?.connect().await?)
}

fn print(line: &str) -> Result<()> {
    Ok(writeln!(std::io::stdout().lock(), "{line}")?)
}
