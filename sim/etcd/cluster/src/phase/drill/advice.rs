//! Reads the remedies in a member's message, as an operator would: from its words alone.

use mettle_observe::model::Role;

/// The situation or the choice that a remedy is for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum When {
    PeersAreDown,
    WalIsUnmounted,
    OneIsIntact,
    QuorumIsLost,
    OthersServe,
    OthersHaveNoQuorum,
    KeepingOwn,
    ForceIsMistake,
    ReadingData,
    DirectoryIsMisplaced,
    CopyIsCurrent,
    RoleFlagIsWrong,
    ChangingRole,
    /// A mistake that no drill makes.
    Never,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Step {
    StartPeers,
    StopThis,
    StopAll,
    Restart,
    MountWal,
    MoveThis,
    MoveOthers,
    MoveAll,
    ForceThis,
    ForceNewest,
    UpdateUrl,
    Restore,
    AddThis,
    AddOthers,
    StartExisting,
    DropForce,
    SaveSnapshot,
    ReturnDirectory,
    RemoveStamp,
    /// Starts the member with or without `--arbiter`.
    TakeRole(Role),
    RemoveThis,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Remedy {
    pub(super) when: When,
    pub(super) steps: Vec<Step>,
    /// It says that it discards writes.
    pub(super) discards: bool,
    /// Its condition, as printed.
    pub(super) text: String,
}

/// The first entry whose words occur in a phrase gives its meaning.
const CONDITIONS: [(&str, When); 19] = [
    ("are down", When::PeersAreDown),
    ("is not mounted", When::WalIsUnmounted),
    ("a data member is intact", When::OneIsIntact),
    ("quorum is lost", When::QuorumIsLost),
    ("has parted", When::OthersServe),
    ("change its role", When::ChangingRole),
    ("history, if they serve", When::OthersServe),
    ("in the cluster that serves", When::OthersServe),
    ("they have no quorum", When::OthersHaveNoQuorum),
    ("keep this member's history", When::KeepingOwn),
    ("set by mistake", When::ForceIsMistake),
    ("To read", When::ReadingData),
    ("from another machine", When::DirectoryIsMisplaced),
    ("copied after the member last ran", When::CopyIsCurrent),
    ("only the flag is wrong", When::RoleFlagIsWrong),
    ("flags are wrong", When::Never),
    ("this member has no data", When::Never),
    ("exists already", When::Never),
    ("make room", When::Never),
];

const STEPS: [(&str, Step); 22] = [
    ("run `etcdctl member update` if", Step::UpdateUrl),
    ("start them, or repair", Step::StartPeers),
    ("stop this member", Step::StopThis),
    ("stop all members", Step::StopAll),
    ("start this member again", Step::Restart),
    ("mount that disk", Step::MountWal),
    ("move this data directory away, and the files in any --wal-dir", Step::MoveThis),
    (
        "move the other members' data directories away, and the files in any --wal-dir",
        Step::MoveOthers,
    ),
    ("move all data directories away, and the files in any --wal-dir", Step::MoveAll),
    ("start this member with --force-new-cluster (once without that flag first", Step::ForceThis),
    ("the newest data with --force-new-cluster (once without that flag first", Step::ForceNewest),
    ("restore one snapshot on each voter", Step::Restore),
    ("run `etcdctl member add`, unless", Step::AddThis),
    ("add and start them one at a time", Step::AddOthers),
    ("start this member with --initial-cluster-state existing", Step::StartExisting),
    ("start this member without that flag", Step::DropForce),
    ("run `mettled snapshot save`", Step::SaveSnapshot),
    ("start it on that machine", Step::ReturnDirectory),
    ("delete the file `birth`", Step::RemoveStamp),
    ("start this member without --arbiter", Step::TakeRole(Role::Data)),
    ("start this member with --arbiter", Step::TakeRole(Role::Arbiter)),
    ("remove it with `etcdctl member remove`", Step::RemoveThis),
];

fn meaning<T: Copy>(table: &[(&str, T)], phrase: &str) -> Result<T, String> {
    let entry = table.iter().find(|(words, _)| phrase.contains(words));
    entry.map(|(_, meaning)| *meaning).ok_or_else(|| phrase.to_owned())
}

/// Returns the numbered alternatives of a message. The error is a phrase that the operator does not know.
pub(super) fn read(message: &str) -> Result<Vec<Remedy>, String> {
    let mut remedies = Vec::new();
    for number in 1.. {
        let Some((_, rest)) = message.split_once(&format!(". ({number}) ")) else { break };
        let alternative = rest.split(&format!(". ({}) ", number + 1)).next().unwrap_or(rest);
        let (condition, rest) = alternative.split_once(": ").ok_or(alternative)?;
        let (steps, loss) = rest.split_once(". That discards ").unwrap_or((rest, ""));
        let when = meaning(&CONDITIONS, condition)?;
        if when != When::Never {
            let steps =
                steps.split("; ").map(|step| meaning(&STEPS, step)).collect::<Result<_, _>>()?;
            remedies.push(Remedy {
                when,
                steps,
                discards: !loss.is_empty(),
                text: condition.to_owned(),
            });
        }
    }
    Ok(remedies)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn alternatives_are_read_and_unknown_words_are_not_skipped() {
        let message = "waiting: why. (1) If the flags are wrong: fix them. (2) If the quorum is lost: stop all members; \
                       restore one snapshot on each voter. That discards the writes that it lacks";
        let remedies = read(message).unwrap();
        let [Remedy { when: When::QuorumIsLost, steps, discards: true, .. }] = &remedies[..] else {
            panic!("{remedies:?}");
        };
        assert_eq!(steps, &[Step::StopAll, Step::Restore]);
        let wipe = "why. (1) To keep this member's history: wipe the other members";
        assert_eq!(read(wipe), Err("wipe the other members".to_owned()));
    }
}
