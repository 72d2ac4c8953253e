//! The format level: the version of the metadata that brokers replicate.

use caudal_proto::{methods, v1 as wire};

use crate::admin::{Admin, RunMode};
use crate::error::Error;

/// The format level of a cluster.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct FormatLevel {
    /// The level in use. Brokers cannot be downgraded to a release without it.
    pub active: u32,
    /// The newest level that every broker supports.
    pub supported: u32,
}

impl Admin {
    /// Activates the supported format level, which cannot be undone, and returns the levels as they were before. With
    /// [`RunMode::ValidateOnly`], only checks whether that is possible.
    ///
    /// # Errors
    /// `Unsupported` while a broker runs an older release; or the call failed.
    pub async fn upgrade_cluster(&self, mode: impl Into<RunMode>) -> Result<FormatLevel, Error> {
        self.upgrade_cluster_without(&[], mode).await
    }

    /// Like [`Admin::upgrade_cluster`], but leaves out these brokers, which must be down. They can then return only with a
    /// release that supports the level.
    ///
    /// # Errors
    /// `Invalid` if one of them is up or does not exist; otherwise as for [`Admin::upgrade_cluster`].
    pub async fn upgrade_cluster_without(
        &self,
        nodes: &[i32],
        mode: impl Into<RunMode>,
    ) -> Result<FormatLevel, Error> {
        let validate_only = mode.into() == RunMode::ValidateOnly;
        let request = wire::UpgradeClusterRequest { validate_only, without_node_ids: nodes.to_vec() };
        let response = self.client().call(methods::UPGRADE_CLUSTER, request).await?;
        Ok(FormatLevel { active: response.previous_format_level, supported: response.format_level })
    }
}
