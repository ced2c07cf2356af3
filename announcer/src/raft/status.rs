//! The raft group in `kube-vip status`.

use announcer_core::model::hello::{GroupId, GroupName};
use announcer_core::model::recorded_owners::{GroupHolder, RecordedOwners};
use shared::cli::format_table;
use types::node_status::features::RaftStatus;
use types::node_status::{Status, VipGroupStatus};

/// Adds the recorded owner of each VIP, if there are several.
pub(super) fn add_recorded_owners(status: &mut Status, records: Option<&RecordedOwners>) {
    let Some(raft) = status.raft.as_mut().filter(|_| status.groups.len() > 1) else { return };
    let owner_of = |group: &VipGroupStatus| match &records?
        .get(&GroupId::from(&GroupName(group.group.clone())))?
        .holder
    {
        GroupHolder::HelloNode { node, .. } => Some(node.0.clone()),
        GroupHolder::LegacyKubeVip(_) | GroupHolder::Released { .. } => None,
    };
    let entry = |group: &VipGroupStatus| Some((group.addresses.first()?.address, owner_of(group)));
    raft.recorded_owners = status.groups.iter().filter_map(entry).collect();
    let owners = &raft.recorded_owners;
    raft.recorded_owner.take_if(|one| owners.values().any(|owner| owner.as_ref() != Some(one)));
}

/// Returns the table, followed by a line for each problem.
pub(crate) fn render(raft: &RaftStatus) -> String {
    let name = |owner: &Option<String>| owner.clone().unwrap_or_else(|| "(none)".to_owned());
    let each = raft.recorded_owners.iter().map(|(ip, owner)| format!("{ip}={}", name(owner)));
    let each = each.collect::<Vec<_>>().join(",");
    let row = [
        name(&raft.leader),
        raft.term.to_string(),
        if each.is_empty() { name(&raft.recorded_owner) } else { each },
        if raft.encrypted { "yes" } else { "no" }.to_owned(),
        raft.peers.join(","),
    ];
    let table =
        format_table(["RAFT LEADER", "TERM", "RECORDED OWNER", "ENCRYPTED", "PEERS"], &[row]);
    raft.problems.iter().fold(table, |text, problem| text + problem + "\n")
}
