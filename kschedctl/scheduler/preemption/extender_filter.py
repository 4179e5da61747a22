"""Filtering of preemption candidates by extenders (upstream `callExtenders`)."""

from __future__ import annotations

from collections.abc import Mapping, Sequence

import numpy as np

from kschedctl.admission.admitted_pod import AdmittedPod
from kschedctl.scheduler.cache.pod_table import PodRecord
from kschedctl.scheduler.cache.state import ClusterState
from kschedctl.scheduler.extenders.chain import Extenders
from kschedctl.scheduler.extenders.client import ExtenderClient
from kschedctl.scheduler.extenders.replies import MetaVictims
from kschedctl.scheduler.extenders.transport import ExtenderCallError, ExtenderVerb
from kschedctl.scheduler.preemption.result import Candidate, Candidates


def call_extenders(
    extenders: Extenders,
    pod: PodRecord,
    cluster: ClusterState,
    candidates: Candidates,
    victimless: Sequence[int] = (),
) -> Candidates:
    """Return the candidates and victims that the extenders accept. They may add victims on the `victimless` rows.

    Raises:
        CallError: A non-ignorable extender failed.
    """
    if victimless:
        candidates = _to_columns(
            {**candidates, **{row: Candidate(row, (), 0) for row in victimless}}, candidates
        )
    for client in extenders.interested_clients(pod.pod):
        if not candidates:
            break
        if not client.supports(ExtenderVerb.PREEMPT):
            continue
        try:
            reply = client.preempt(pod.pod, _victims_by_node(cluster, candidates))
            accepted = _candidates_from_reply(client, cluster, reply)
        except ExtenderCallError:
            if client.extender.ignorable:
                continue
            raise
        for row in [row for row, candidate in accepted.items() if not candidate.victims]:
            if row in candidates and not candidates[row].victims:
                continue
            if not client.extender.ignorable:
                raise ExtenderCallError(
                    f'expected at least one victim pod on node "{cluster.nodes.names[row]}"'
                )
            del accepted[row]
        candidates = _to_columns(accepted, candidates)
    return (
        candidates.on_rows(candidates.rows[np.diff(candidates.victim_offsets) > 0])
        if victimless
        else candidates
    )


def _victims_by_node(
    cluster: ClusterState, candidates: Candidates
) -> dict[str, tuple[list[AdmittedPod], int]]:
    names, records = cluster.nodes.names, cluster.pods.records
    return {
        names[row]: ([records[pod].pod for pod in candidate.victims], candidate.num_pdb_violations)
        for row, candidate in candidates.items()
    }


def _candidates_from_reply(
    client: ExtenderClient, cluster: ClusterState, reply: Mapping[str, MetaVictims]
) -> dict[int, Candidate]:
    """Convert a response to candidates by row. It names victims by UID and may name any pod on the node."""
    by_row = {}
    for node, victims in reply.items():
        row = cluster.row_of(node)
        if row is None:
            raise ExtenderCallError(f'nodeinfo not found for node name "{node}"')
        by_uid = {cluster.pods.records[pod].pod.uid: pod for pod in cluster.usage.pods[row]}
        for uid in victims.uids:
            if uid not in by_uid:
                claim_text = f"claims to preempt pod (UID: &{{{uid}}}) on node: {node}"
                url = client.extender.url_prefix
                raise ExtenderCallError(
                    f"extender: {url} {claim_text}, but the pod is not found on that node"
                )
        by_row[row] = Candidate(row, tuple(by_uid[uid] for uid in victims.uids), victims.violations)
    return by_row


def _to_columns(by_row: Mapping[int, Candidate], previous: Candidates) -> Candidates:
    """Convert candidates to columns, keeping the PDB violation flags from `previous`."""
    order = [row for row in previous if row in by_row] + [row for row in by_row if row not in previous]
    victims = [pod for row in order for pod in by_row[row].victims]
    violating = [
        row in previous and pod in previous[row].violating_victims
        for row in order
        for pod in by_row[row].victims
    ]
    return Candidates(
        np.array(order, np.int64),
        np.cumsum([0, *(len(by_row[row].victims) for row in order)]).astype(np.int64),
        np.array(victims, np.int64),
        np.array(violating, bool),
        np.array([by_row[row].num_pdb_violations for row in order], np.int64),
    )
