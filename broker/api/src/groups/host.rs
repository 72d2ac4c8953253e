//! The broker process that holds a membership for the client of a `Consume` stream. The member's id ends with it.

use std::fmt;

use caudal_broker_base::ids::NodeId;
use uuid::Uuid;

use crate::RequestContext;

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct MemberHost {
    pub(crate) node: NodeId,
    /// The beginning of the process's boot id.
    boot: u32,
}

impl MemberHost {
    pub(crate) fn new(node: NodeId, boot: Uuid) -> MemberHost {
        MemberHost { node, boot: boot.as_fields().0 }
    }

    /// `None` if the member is a client itself, or its broker's release does not name the host.
    pub(crate) fn of_member(member: &str) -> Option<MemberHost> {
        let (node, boot) = member.rsplit_once("@broker-")?.1.split_once('-')?;
        let host = MemberHost { node: NodeId(node.parse().ok()?), boot: u32::from_str_radix(boot, 16).ok()? };

        member.ends_with(&host.to_string()).then_some(host)
    }
}

impl fmt::Display for MemberHost {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "@broker-{}-{:08x}", self.node.0, self.boot)
    }
}

impl RequestContext {
    /// This process.
    pub fn member_host(&self) -> MemberHost {
        MemberHost::new(NodeId(self.node()), self.about.directory.me().boot)
    }
}

#[test]
fn only_the_exact_suffix_names_a_host() {
    let host = MemberHost::new(NodeId(12), Uuid::from_u128(0xab << 96));
    assert_eq!(MemberHost::of_member(&format!("a@broker-1-00000001-77{host}")), Some(host));

    for other in ["billing-77", "app@broker-12-ab", "app@broker-12-000000ab-77", "@broker-x-000000ab"] {
        assert_eq!(MemberHost::of_member(other), None, "{other}");
    }
}
