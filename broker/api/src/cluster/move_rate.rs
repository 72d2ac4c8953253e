//! `MoveRate`: shows or overrides the rate at which brokers send to new replicas.

use caudal_broker_base::rights::{Operation, Right};
use caudal_proto::{methods, v1};

use crate::RequestContext;
use crate::errors::{Refusal, invalid};
use crate::limits::{MOVE_BYTES_PER_SECOND_MAX, MOVE_BYTES_PER_SECOND_MIN};

impl RequestContext {
    /// The rates of the brokers, after changing them if the request says so.
    ///
    /// # Errors
    /// The caller lacks the permission on the cluster, or the rate is out of range.
    pub async fn move_rate(&self, request: v1::MoveRateRequest) -> Result<v1::MoveRateResponse, Refusal> {
        let v1::MoveRateRequest { bytes_per_second, reset, own } = request;
        let is_change = reset || bytes_per_second.is_some();
        self.check(Right::cluster(if is_change { Operation::Alter } else { Operation::Describe }))?;
        if is_change {
            let change = describe_change(request)?;
            self.audited(|context| async move {
                context.views.move_rate.set_override(bytes_per_second);
                Ok(([change], ()))
            })
            .await?;
        }

        let mut nodes = vec![v1::NodeMoveRate {
            node_id: self.node(),
            bytes_per_second: self.views.move_rate.current(),
            configured_bytes_per_second: self.views.move_rate.configured(),
            error: String::new(),
        }];
        if !own {
            let request = v1::MoveRateRequest { own: true, ..request };
            for (node, response) in
                self.as_broker().query_others(methods::MOVE_RATE, &request, |_| true).await
            {
                match response.map_err(|failed| self.why_missing(node, &failed)) {
                    Ok(response) => nodes.extend(response.nodes),
                    Err(error) => {
                        nodes.push(v1::NodeMoveRate { node_id: node.0, error, ..Default::default() })
                    }
                }
            }
            nodes.sort_by_key(|node| node.node_id);
        }
        Ok(v1::MoveRateResponse { nodes })
    }
}

/// Validates a change, and returns its text for the audit log.
fn describe_change(request: v1::MoveRateRequest) -> Result<String, Refusal> {
    let scope = if request.own { "this broker" } else { "all brokers" };
    match request.bytes_per_second {
        None => Ok(format!("reset the move rate of {scope}")),
        Some(_) if request.reset => Err(invalid("reset", "it cannot be combined with a rate")),
        Some(rate @ MOVE_BYTES_PER_SECOND_MIN..=MOVE_BYTES_PER_SECOND_MAX) => {
            Ok(format!("set the move rate of {scope} to {rate} bytes per second"))
        }
        Some(rate) => {
            Err(invalid("bytes_per_second", format!("{rate} is out of range: expected 1 MiB to 1 TiB")))
        }
    }
}
