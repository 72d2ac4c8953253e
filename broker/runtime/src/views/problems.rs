//! Problems that this broker has found with itself, for the log, `cluster health` and the metrics.

use std::collections::BTreeMap;

use parking_lot::{Mutex, MutexGuard};

/// Kinds of problems. Their names are public: scripts and alerts use them.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum ProblemKind {
    /// The disk is full.
    DiskFull,
    /// The disk is nearly full.
    DiskNearlyFull,
    /// A thread that writes makes no progress.
    Stalled,
    /// The volume has been at its limit for a while.
    DiskSaturated,
    /// A segment was deleted while the broker writes to it.
    FileDeleted,
    /// Stored records do not validate.
    Damaged,
    /// An earlier release has given up records, and no operator has accepted that.
    EarlierLoss,
    /// The broker's clock differs from the time that it uses.
    ClockApart,
    /// The control partition lost commands that no other broker had: topics may lack their names, and have no retention.
    ControlRebuilt,
    /// The keys of the OpenID provider cannot be fetched or read.
    OidcKeys,
    /// The broker has none of those keys, so it can verify no token.
    OidcUnavailable,
    /// The file with a webhook endpoint's secrets cannot be used, or has none.
    WebhookSecrets,
    /// A webhook endpoint cannot store correctly signed deliveries.
    WebhookFailing,
    /// A compacted partition cannot be cleaned.
    CleanerStuck,
    /// Remote storage is unusable, or uploads fail or lag.
    RemoteStorage,
    /// An open transaction has held back a partition's uploads for too long.
    UploadsBlocked,
    /// A budget that users share is nearly full.
    BudgetNearlyFull,
    /// The owner of a queue cannot act, or its topic was recreated.
    QueueBlocked,
    /// A queue drops failed jobs, and nobody has chosen that.
    QueueDrops,
    /// A queue holds records beyond their retention.
    QueueHolds,
    /// Those records are about to fill the disk, so their topic rejects writes.
    QueueFillsDisk,
    /// Jobs were deleted before they were finished.
    JobsRemoved,
    /// Unused groups have lost their offsets, to make space for others.
    OffsetsExpired,
    /// Some connections to a running broker cannot be opened.
    LinksMissing,
    /// The broker has peers, but its seeds name none: on an empty disk it would found another cluster.
    NoSeeds,
    /// The broker has no seeds, and another cluster expects a member at its address.
    OtherCluster,
    /// A topic rejects records, because its subject has no schema.
    SchemaMissing,
    /// A stored schema does not compile in this build.
    SchemaInvalid,
    /// The controller has not confirmed the settings by which records would be deleted.
    RetentionUnconfirmed,
}

impl ProblemKind {
    /// All of them.
    pub const ALL: &[ProblemKind] = &[
        ProblemKind::DiskFull,
        ProblemKind::DiskNearlyFull,
        ProblemKind::Stalled,
        ProblemKind::DiskSaturated,
        ProblemKind::FileDeleted,
        ProblemKind::Damaged,
        ProblemKind::EarlierLoss,
        ProblemKind::ClockApart,
        ProblemKind::ControlRebuilt,
        ProblemKind::OidcKeys,
        ProblemKind::OidcUnavailable,
        ProblemKind::WebhookSecrets,
        ProblemKind::WebhookFailing,
        ProblemKind::CleanerStuck,
        ProblemKind::RemoteStorage,
        ProblemKind::UploadsBlocked,
        ProblemKind::BudgetNearlyFull,
        ProblemKind::QueueBlocked,
        ProblemKind::QueueDrops,
        ProblemKind::QueueHolds,
        ProblemKind::QueueFillsDisk,
        ProblemKind::JobsRemoved,
        ProblemKind::OffsetsExpired,
        ProblemKind::LinksMissing,
        ProblemKind::NoSeeds,
        ProblemKind::OtherCluster,
        ProblemKind::SchemaMissing,
        ProblemKind::SchemaInvalid,
        ProblemKind::RetentionUnconfirmed,
    ];

    /// Its public name.
    pub fn name(self) -> &'static str {
        match self {
            ProblemKind::DiskFull => "disk-full",
            ProblemKind::DiskNearlyFull => "disk-nearly-full",
            ProblemKind::Stalled => "stalled",
            ProblemKind::DiskSaturated => "disk-saturated",
            ProblemKind::FileDeleted => "file-deleted",
            ProblemKind::Damaged => "damaged",
            ProblemKind::EarlierLoss => "earlier-loss",
            ProblemKind::ClockApart => "clock-apart",
            ProblemKind::ControlRebuilt => "control-rebuilt",
            ProblemKind::OidcKeys => "oidc-keys",
            ProblemKind::OidcUnavailable => "oidc-unavailable",
            ProblemKind::WebhookSecrets => "webhook-secrets",
            ProblemKind::WebhookFailing => "webhook-failing",
            ProblemKind::CleanerStuck => "cleaner-stuck",
            ProblemKind::RemoteStorage => "remote-storage",
            ProblemKind::UploadsBlocked => "uploads-blocked",
            ProblemKind::BudgetNearlyFull => "budget-nearly-full",
            ProblemKind::QueueBlocked => "queue-blocked",
            ProblemKind::QueueDrops => "queue-drops",
            ProblemKind::QueueHolds => "queue-holds",
            ProblemKind::QueueFillsDisk => "queue-fills-disk",
            ProblemKind::JobsRemoved => "jobs-removed",
            ProblemKind::OffsetsExpired => "offsets-expired",
            ProblemKind::LinksMissing => "links-missing",
            ProblemKind::NoSeeds => "no-seeds",
            ProblemKind::OtherCluster => "other-cluster",
            ProblemKind::SchemaMissing => "schema-missing",
            ProblemKind::SchemaInvalid => "schema-invalid",
            ProblemKind::RetentionUnconfirmed => "retention-unconfirmed",
        }
    }

    /// Whether `ListProblems` returns it in `warnings`. The warnings of 0.3.0 stay in `problems`, where clients expect them.
    pub fn is_warning(self) -> bool {
        matches!(
            self,
            ProblemKind::QueueBlocked
                | ProblemKind::QueueDrops
                | ProblemKind::QueueHolds
                | ProblemKind::OffsetsExpired
                | ProblemKind::BudgetNearlyFull
                | ProblemKind::DiskSaturated
                | ProblemKind::EarlierLoss
                | ProblemKind::NoSeeds
                | ProblemKind::OtherCluster
                | ProblemKind::RetentionUnconfirmed
                | ProblemKind::SchemaInvalid
                | ProblemKind::SchemaMissing
                | ProblemKind::UploadsBlocked
                | ProblemKind::WebhookFailing
                | ProblemKind::WebhookSecrets
        )
    }
}

/// One problem.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Problem {
    /// What kind of thing.
    pub kind: ProblemKind,
    /// What has the problem: a folder, a partition. Empty for the broker itself.
    pub subject: String,
    /// What is wrong, what follows from it, and what to do.
    pub text: String,
}

/// All current problems.
#[derive(Debug, Default)]
pub struct Problems(Mutex<BTreeMap<(ProblemKind, String), String>>);

impl Problems {
    /// Sets or, with `None`, removes a problem of `subject`. The log gets a line when it begins and when it ends.
    pub fn note(&self, kind: ProblemKind, subject: &str, text: Option<String>) {
        let (name, mut known) = (kind.name(), self.known());
        let key = (kind, subject.to_owned());
        match text {
            Some(text) => {
                if !known.contains_key(&key) {
                    tracing::warn!(subject, "{name}: {text}");
                }
                known.insert(key, text);
            }
            None => {
                if known.remove(&key).is_some() {
                    tracing::info!(subject, "{name}: resolved");
                }
            }
        }
    }

    /// Replaces all problems of a kind with these texts, by subject.
    pub fn replace(&self, kind: ProblemKind, current: BTreeMap<String, String>) {
        for old in self.all() {
            if old.kind == kind && !current.contains_key(&old.subject) {
                self.note(kind, &old.subject, None);
            }
        }
        for (subject, text) in current {
            self.note(kind, &subject, Some(text));
        }
    }

    /// All that is wrong now.
    pub fn all(&self) -> Vec<Problem> {
        let known = self.known();
        let all = known.iter().map(|((kind, subject), text)| Problem {
            kind: *kind,
            subject: subject.clone(),
            text: text.clone(),
        });
        all.collect()
    }

    /// Whether `subject` has a problem of this kind.
    pub fn has(&self, kind: ProblemKind, subject: &str) -> bool {
        self.known().contains_key(&(kind, subject.to_owned()))
    }

    /// The text of the first problem of this kind.
    pub fn text_of(&self, kind: ProblemKind) -> Option<String> {
        self.known().iter().find(|((of, _), _)| *of == kind).map(|(_, text)| text.clone())
    }

    fn known(&self) -> MutexGuard<'_, BTreeMap<(ProblemKind, String), String>> {
        self.0.lock()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_problem_is_there_until_it_is_over() {
        let problems = Problems::default();
        problems.note(ProblemKind::DiskFull, "a", None);
        assert_eq!(problems.all(), []);
        problems.note(ProblemKind::DiskFull, "a", Some("one".to_owned()));
        problems.note(ProblemKind::DiskFull, "a", Some("two".to_owned()));
        problems.note(ProblemKind::DiskFull, "b", Some("three".to_owned()));
        let texts: Vec<String> = problems.all().into_iter().map(|problem| problem.text).collect();
        assert_eq!(texts, ["two", "three"]);
        problems.note(ProblemKind::DiskFull, "a", None);
        assert_eq!(problems.text_of(ProblemKind::DiskFull).as_deref(), Some("three"));
        assert_eq!(problems.text_of(ProblemKind::DiskNearlyFull), None);
    }
}
