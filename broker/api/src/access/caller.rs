//! The client of a request, and how long its login lasts.

use std::net::{IpAddr, Ipv4Addr};
use std::sync::Arc;
use std::time::Duration;

use caudal_broker_base::refusal::{AccessRefusal, Refusal};
use caudal_broker_base::rights::UserId;
use caudal_broker_runtime::net::tls::{Proof, Tls};
use caudal_broker_state::{Access, SubjectKind, User};
use caudal_net::authority::AuthorityHash;
use tokio::time::timeout;

use super::Security;
use super::needs::Needs;
use super::quotas::Usage;

/// The client of a request, and what that request needs.
#[derive(Debug, Clone)]
pub(crate) struct Caller {
    /// Where it connected from.
    pub address: IpAddr,
    pub listener: &'static str,
    pub encrypted: bool,
    /// Its listener accepts a login without TLS.
    pub allows_plaintext: bool,
    pub identity: Identity,
    pub needs: Needs,
}

#[derive(Debug, Clone)]
pub(crate) enum Identity {
    Anonymous,
    /// This broker or another one, acting for itself.
    Broker,
    /// A client that has the cluster key.
    Operator,
    User(Arc<Login>),
}

/// A user that a client has proven.
#[derive(Debug)]
pub(crate) struct Login {
    pub user: UserId,
    pub(super) by: ProvenBy,
    pub(super) usage: Arc<Usage>,
}

/// What a login ends with, beside its user.
#[derive(Debug)]
pub(super) enum ProvenBy {
    Password {
        generation: u64,
    },
    Subject {
        subject: (SubjectKind, Arc<str>),
        until_ms: Option<i64>,
    },
    /// A certificate from whose subject `tls.user_rules` derives the user's name.
    Rule,
    /// A token that is signed with one of the user's keys.
    Key {
        id: String,
        until_ms: i64,
    },
    /// A signature by an access key, which is valid while `tls` has the cluster key that its secret is derived from.
    AccessKey {
        id: String,
        cluster_key: AuthorityHash,
        tls: Arc<Tls>,
    },
    /// A certificate with the user's id, or the broker that forwards its request.
    ClusterKey,
}

impl Caller {
    /// Stands in a context before it has a request: it has no right.
    pub(crate) const NOBODY: Caller = Caller {
        address: IpAddr::V4(Ipv4Addr::UNSPECIFIED),
        listener: "grpc",
        encrypted: false,
        allows_plaintext: false,
        identity: Identity::Anonymous,
        needs: Needs::Nothing,
    };

    /// A client before its login.
    pub(crate) fn connected(address: IpAddr, listener: &'static str, proof: &Proof) -> Caller {
        Caller { address, listener, encrypted: *proof != Proof::Plaintext, ..Caller::NOBODY }
    }

    /// Whether its connection may carry a login.
    pub(super) fn can_log_in(&self) -> bool {
        self.encrypted || self.allows_plaintext
    }

    pub(crate) fn login(&self) -> Option<&Arc<Login>> {
        match &self.identity {
            Identity::User(login) => Some(login),
            Identity::Anonymous | Identity::Broker | Identity::Operator => None,
        }
    }

    pub(crate) fn is_anonymous(&self) -> bool {
        matches!(self.identity, Identity::Anonymous)
    }

    /// Its address as rules name it: a socket for IPv6 shows clients of IPv4 in another form.
    pub(crate) fn host(&self) -> IpAddr {
        self.address.to_canonical()
    }

    /// The caller as a header of a forwarded request; see [`Security::forwarded`].
    pub(crate) fn header(&self) -> String {
        let identity = match &self.identity {
            Identity::Anonymous => "anonymous".to_owned(),
            Identity::Broker => "broker".to_owned(),
            Identity::Operator => "operator".to_owned(),
            Identity::User(login) => login.user.0.to_string(),
        };
        format!("{identity} {} {}", self.address, self.listener)
    }
}

impl Login {
    /// Its user, and when it ends if a time is set. Errors: what proved it is gone.
    fn standing<'a>(&self, access: &'a Access) -> Result<(&'a User, Option<i64>), AccessRefusal> {
        let ended = |why| AccessRefusal::NotAuthenticated { why };
        let user = access.user(self.user).ok_or(ended("the user was deleted"))?;
        let until_ms = match &self.by {
            ProvenBy::Password { generation } => {
                let password = user.passwords().find(|password| password.generation == *generation);
                password.ok_or(ended("the password was changed"))?.until_ms
            }
            ProvenBy::Subject { subject, until_ms } if user.subjects.contains(subject) => *until_ms,
            ProvenBy::Subject { .. } => return Err(ended("this subject is no longer mapped to the user")),
            ProvenBy::Key { id, until_ms } if user.key(id).is_some() => Some(*until_ms),
            ProvenBy::AccessKey { id, cluster_key, tls } if user.key(id).is_some() => {
                tls.authority(*cluster_key).ok_or(ended("the cluster key of the access key was dropped"))?;
                None
            }
            ProvenBy::Key { .. } | ProvenBy::AccessKey { .. } => return Err(ended("the key was revoked")),
            ProvenBy::Rule if user.admin => {
                return Err(ended("the user became an admin, whom no rule may name"));
            }
            ProvenBy::Rule | ProvenBy::ClusterKey => None,
        };
        Ok((user, until_ms))
    }
}

impl Security {
    pub(super) fn identity(&self, user: UserId, by: ProvenBy) -> Identity {
        Identity::User(Arc::new(Login { user, by, usage: self.usages.of(user) }))
    }

    /// The caller that another broker names in a forwarded request. Only the peer port may believe that.
    pub(crate) fn forwarded(
        &self,
        header: &str,
        listeners: impl Iterator<Item = &'static str>,
    ) -> Option<Caller> {
        let mut words = header.split(' ');
        let identity = match words.next()? {
            "anonymous" => Identity::Anonymous,
            "broker" => Identity::Broker,
            "operator" => Identity::Operator,
            id => self.identity(UserId(id.parse().ok()?), ProvenBy::ClusterKey),
        };
        let address = words.next()?.parse().ok()?;
        let name = words.next()?;
        // The other broker may have a listener that this one lacks.
        let listener = listeners.into_iter().find(|known| *known == name).unwrap_or("grpc");
        Some(Caller { identity, ..Caller::connected(address, listener, &Proof::Broker) })
    }

    /// Errors: the login has ended.
    pub(super) fn user<'a>(&self, access: &'a Access, login: &Login) -> Result<&'a User, AccessRefusal> {
        match login.standing(access)? {
            (_, Some(until_ms)) if until_ms <= self.clock.now().wall_ms => {
                Err(AccessRefusal::NotAuthenticated { why: "the token or the old password has expired" })
            }
            (user, _) => Ok(user),
        }
    }

    /// How long a login lasts yet, if a time is set. Errors: it has ended.
    pub(crate) fn time_left(&self, login: &Login) -> Result<Option<Duration>, Refusal> {
        let catalog = self.views.catalog();
        self.user(catalog.access(), login)?;
        let left_ms = |until_ms: i64| until_ms.saturating_sub(self.clock.now().wall_ms).max(1).unsigned_abs();
        Ok(login.standing(catalog.access())?.1.map(left_ms).map(Duration::from_millis))
    }

    /// Waits until a login ends, and says why.
    pub(crate) async fn ended(&self, login: &Login) -> Refusal {
        let mut changed = self.changed.subscribe();
        loop {
            match self.time_left(login) {
                Ok(left) => drop(timeout(left.unwrap_or(Duration::MAX), changed.changed()).await),
                Err(refusal) => return refusal,
            }
        }
    }

    /// The caller's name for people; empty for nobody.
    pub(crate) fn name(&self, identity: &Identity) -> String {
        match identity {
            Identity::Anonymous => String::new(),
            Identity::Broker => "(broker)".to_owned(),
            Identity::Operator => "(operator)".to_owned(),
            Identity::User(login) => match self.views.catalog().access().user(login.user) {
                Some(user) => user.name.to_string(),
                None => format!("(deleted user {})", login.user.0),
            },
        }
    }
}
