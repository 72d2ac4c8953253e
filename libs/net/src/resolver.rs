//! Name lookups that outlive the connection attempt that began them, for brokers and for the SDK.
//!
//! Attempts have short timeouts, so that a dead broker is skipped soon. If each began its own lookup, a slow name server would
//! fail all of them. Here, every attempt asks for a new lookup, but uses the previous result if that one is slow or fails.

use std::collections::BTreeMap;
use std::io;
use std::net::{IpAddr, SocketAddr, ToSocketAddrs};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use tokio::sync::watch;
use tokio::time::{Instant, timeout_at};

/// How long a lookup may take before the previous result is used. It is well below the shortest timeout of an attempt.
const PATIENCE: Duration = Duration::from_millis(100);

/// The most names that are remembered: more than the brokers of any cluster have.
const NAMES_MAX: usize = 4096;

/// Looks up names, with at most one lookup in progress for each.
#[derive(Debug)]
pub struct Resolver {
    max_age: Duration,
    names: Mutex<BTreeMap<String, watch::Sender<Name>>>,
}

#[derive(Debug, Default)]
struct Name {
    /// When the lookup in progress began.
    began: Option<Instant>,
    /// The last successful lookup: when it ended, and its addresses without a port.
    found: Option<(Instant, Vec<SocketAddr>)>,
    /// Set if the last lookup failed.
    error: Option<String>,
}

impl Resolver {
    /// A result can stand in for later lookups until it is `max_age` old.
    pub const fn new(max_age: Duration) -> Resolver {
        Resolver { max_age, names: Mutex::new(BTreeMap::new()) }
    }

    /// The socket addresses of `HOST:PORT`. If the caller gives up, the lookup continues for the next one.
    ///
    /// # Errors
    /// The address is not valid, or the lookup failed and there is no previous result.
    pub async fn resolve(&self, address: &str) -> io::Result<Vec<SocketAddr>> {
        if let Ok(literal) = address.parse() {
            return Ok(vec![literal]);
        }
        let invalid = || io::Error::new(io::ErrorKind::InvalidInput, format!("{address:?} is not HOST:PORT"));
        let (host, port) = split(address).ok_or_else(invalid)?;
        if let Ok(literal) = host.parse::<IpAddr>() {
            return Ok(vec![SocketAddr::new(literal, port)]);
        }
        let mut addresses =
            self.resolve_with(host, |host| Ok((host, 0).to_socket_addrs()?.collect())).await?;
        for address in &mut addresses {
            address.set_port(port);
        }
        Ok(addresses)
    }

    /// Whether `HOST:PORT` is being looked up, and has neither a previous result nor an error.
    pub fn is_pending(&self, address: &str) -> bool {
        self.inspect(address, |_, name| Some(name.found.is_none() && name.error.is_none())) == Some(true)
    }

    /// Says so if the last lookup of `HOST:PORT` failed, or if it [is pending](Self::is_pending).
    pub fn problem(&self, address: &str) -> Option<String> {
        self.inspect(address, |host, name| {
            (name.error.is_some() || name.found.is_none()).then(|| name.explain(host))
        })
    }

    fn inspect<T>(&self, address: &str, read: impl FnOnce(&str, &Name) -> Option<T>) -> Option<T> {
        let (host, _) = split(address)?;
        read(host, &self.names().get(host)?.borrow())
    }

    async fn resolve_with(
        &self,
        host: &str,
        look_up: impl FnOnce(&str) -> io::Result<Vec<SocketAddr>> + Send + 'static,
    ) -> io::Result<Vec<SocketAddr>> {
        let shared = self.entry(host);
        let now = Instant::now();
        let mut updates = shared.subscribe();
        let mut must_begin = false;
        let mut deadline = None;
        // Only the end of a lookup notifies.
        shared.send_if_modified(|name| {
            name.found.take_if(|(ended, _)| now.duration_since(*ended) >= self.max_age);
            must_begin = name.began.is_none();
            let began = *name.began.get_or_insert(now);
            deadline = name.found.is_some().then_some(began + PATIENCE);
            false
        });
        if must_begin {
            // Not on the runtime's blocking threads: its shutdown would wait for the name server.
            let result = shared.clone();
            let host = host.to_owned();
            let thread = std::thread::Builder::new().name("name-lookup".to_owned());
            if let Err(error) = thread.spawn(move || finish(&result, look_up(&host))) {
                finish(&shared, Err(error));
            }
        }

        // The channel cannot close while `shared` exists.
        let _ = match deadline {
            Some(deadline) => timeout_at(deadline, updates.changed()).await.unwrap_or(Ok(())),
            None => updates.changed().await,
        };
        let name = shared.borrow();
        match &name.found {
            Some((_, addresses)) => Ok(addresses.clone()),
            None => Err(io::Error::other(name.explain(host))),
        }
    }

    fn entry(&self, host: &str) -> watch::Sender<Name> {
        let mut names = self.names();
        if names.len() == NAMES_MAX && !names.contains_key(host) {
            names.clear();
        }
        names.entry(host.to_owned()).or_default().clone()
    }

    fn names(&self) -> MutexGuard<'_, BTreeMap<String, watch::Sender<Name>>> {
        self.names.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Name {
    fn explain(&self, host: &str) -> String {
        match &self.error {
            Some(error) => format!("the name lookup of {host} failed ({error}): check the name and DNS"),
            None => format!("the name lookup of {host} has not completed: check DNS"),
        }
    }
}

fn finish(shared: &watch::Sender<Name>, result: io::Result<Vec<SocketAddr>>) {
    shared.send_modify(|name| {
        name.began = None;
        name.error = result.as_ref().err().map(ToString::to_string);
        if let Ok(addresses) = result {
            name.found = Some((Instant::now(), addresses));
        }
    });
}

fn split(address: &str) -> Option<(&str, u16)> {
    let (host, port) = address.rsplit_once(':')?;
    Some((host, port.parse().ok()?))
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;
    use std::sync::atomic::{AtomicUsize, Ordering};

    use tokio::sync::oneshot;
    use tokio::time::timeout;

    use super::*;

    fn addresses(last: u8) -> Vec<SocketAddr> {
        vec![SocketAddr::from(([127, 0, 0, last], 0))]
    }

    async fn await_lookup(resolver: &Resolver) {
        let mut updates = resolver.entry("host").subscribe();
        timeout(Duration::from_secs(60), updates.wait_for(|name| name.began.is_none()))
            .await
            .unwrap()
            .unwrap();
    }

    #[tokio::test]
    async fn attempts_that_give_up_share_one_lookup_whose_result_serves_until_the_next() {
        let resolver = Resolver::new(Duration::MAX);
        let lookups = Arc::new(AtomicUsize::new(0));
        let attempt = async |limit| {
            let (respond, response) = oneshot::channel();
            let lookups = Arc::clone(&lookups);
            let resolving = resolver.resolve_with("host", move |_| {
                lookups.fetch_add(1, Ordering::SeqCst);
                response.blocking_recv().map_err(io::Error::other)
            });
            (respond, timeout(limit, resolving).await.ok().map(Result::unwrap))
        };
        let (mut respond, _) = attempt(Duration::ZERO).await;
        for _ in 0..10 {
            assert_eq!(attempt(Duration::ZERO).await.1, None);
        }
        assert!(resolver.is_pending("host:1"));

        for last in [1, 2] {
            respond.send(addresses(last)).unwrap();
            await_lookup(&resolver).await;
            assert_eq!(lookups.load(Ordering::SeqCst), usize::from(last));
            let (next, found) = attempt(Duration::from_secs(60)).await;
            assert_eq!(found, Some(addresses(last)));
            assert_eq!(resolver.problem("host:1"), None);
            respond = next;
        }
    }

    #[tokio::test]
    async fn a_failed_lookup_is_named_and_falls_back_only_to_a_recent_result() {
        for (max_age, expected) in [(Duration::MAX, Some(addresses(1))), (Duration::ZERO, None)] {
            let resolver = Resolver::new(max_age);
            resolver.resolve_with("host", |_| Ok(addresses(1))).await.unwrap();
            assert_eq!(resolver.resolve_with("host", |_| Err(io::Error::other("no"))).await.ok(), expected);
            await_lookup(&resolver).await;
            assert!(resolver.problem("host:1").unwrap().starts_with("the name lookup of host failed (no)"));
            assert!(!resolver.is_pending("host:1"));
        }
    }
}
