//! The source's ACLs.

use caudal_kafka::ErrorCode;
use caudal_kafka::messages::describe_acls;

use crate::client::{Client, is_retriable, retry};
use crate::error::{Error, check};

/// In a filter, it matches every value.
const ANY: i8 = 1;

/// An ACL with the numbers of Kafka's protocol, which a newer source may extend.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
#[expect(missing_docs, reason = "these are the fields of DescribeAcls")]
pub struct Acl {
    pub principal: String,
    pub resource_type: i8,
    pub resource_name: String,
    pub pattern_type: i8,
    pub operation: i8,
    pub permission_type: i8,
    pub host: String,
}

impl Client {
    /// Reads all ACLs, sorted by principal. `None` if the source has no authorizer.
    ///
    /// # Errors
    /// No broker responds for a few seconds, or the user may not describe the cluster.
    pub async fn acls(&self) -> Result<Option<Vec<Acl>>, Error> {
        let request = describe_acls::Request {
            resource_type_filter: ANY,
            pattern_type_filter: ANY,
            operation: ANY,
            permission_type: ANY,
            ..Default::default()
        };
        let (_, response) = retry(|| self.call_any(&request), is_retriable).await?;
        if response.error_code == ErrorCode::SECURITY_DISABLED {
            return Ok(None);
        }
        check(response.error_code, "the ACLs")?;
        let mut all = Vec::new();
        for resource in &response.resources {
            all.extend(resource.acls.iter().map(|acl| Acl {
                principal: acl.principal.to_string(),
                resource_type: resource.resource_type,
                resource_name: resource.resource_name.to_string(),
                pattern_type: resource.pattern_type,
                operation: acl.operation,
                permission_type: acl.permission_type,
                host: acl.host.to_string(),
            }));
        }
        all.sort();
        Ok(Some(all))
    }
}
