"""Filtering of preemption candidates by extenders (upstream `callExtenders`)."""

from __future__ import annotations

from collections.abc import Mapping, Sequence

import numpy as np

from kschedctl.control_plane.admission.admitted_pod import AdmittedPod
from kschedctl.control_plane.scheduler.cache.pod_table import PodRecord
from kschedctl.control_plane.scheduler.cache.state import ClusterState
from kschedctl.control_plane.scheduler.extenders.chain import Extenders
from kschedctl.control_plane.scheduler.extenders.client import ExtenderClient
from kschedctl.control_plane.scheduler.extenders.replies import MetaVictims
from kschedctl.control_plane.scheduler.extenders.transport import ExtenderCallError, ExtenderVerb
from kschedctl.control_plane.scheduler.preemption.result import Candidate, Candidates


def call_extenders(
    extenders: Extenders,
    pod: PodRecord,
    cluster: ClusterState,
    candidates: Candidates,
    victimless_rows: Sequence[int] = (),
) -> Candidates:
    """Return the candidates and victims that the extenders accept. They may add victims on the `victimless_rows` rows.

    Raises:
        CallError: A non-ignorable extender failed.
    """
    if victimless_rows:
        candidates = _to_columns({**candidates, **{row: Candidate(row, (), 0) for row in victimless_rows}}, candidates)
    for client in extenders.interested_clients(pod.pod):
        if not candidates:
            break
        if not client.supports(ExtenderVerb.PREEMPT):
            continue
        try:
            extender_reply = client.preempt(pod.pod, _victims_by_node(cluster, candidates))
            accepted_candidates = _candidates_from_reply(client, cluster, extender_reply)
        except ExtenderCallError:
            if client.extender.ignorable:
                continue
            raise
        for row in [row for row, candidate in accepted_candidates.items() if not candidate.victims]:
            if row in candidates and not candidates[row].victims:
                continue
            if not client.extender.ignorable:
                raise ExtenderCallError(f'expected at least one victim pod on node "{cluster.nodes.names[row]}"')
            del accepted_candidates[row]
        candidates = _to_columns(accepted_candidates, candidates)
    if victimless_rows:
        return candidates.on_rows(candidates.rows[np.diff(candidates.victim_offsets) > 0])
    return candidates


def _victims_by_node(cluster: ClusterState, candidates: Candidates) -> dict[str, tuple[list[AdmittedPod], int]]:
    node_names = cluster.nodes.names
    pod_records = cluster.pods.records
    return {
        node_names[row]: ([pod_records[pod].pod for pod in candidate.victims], candidate.num_pdb_violations)
        for row, candidate in candidates.items()
    }


def _candidates_from_reply(
    client: ExtenderClient, cluster: ClusterState, extender_reply: Mapping[str, MetaVictims]
) -> dict[int, Candidate]:
    """Convert a response to candidates by row. It names victims by UID and may name any pod on the node."""
    candidate_by_row = {}
    for node, victims in extender_reply.items():
        row = cluster.row_of(node)
        if row is None:
            raise ExtenderCallError(f'nodeinfo not found for node name "{node}"')
        pod_id_by_uid = {cluster.pods.records[pod].pod.uid: pod for pod in cluster.usage.pods[row]}
        for uid in victims.uids:
            if uid not in pod_id_by_uid:
                claim = f"{client.extender.url_prefix} claims to preempt pod (UID: &{{{uid}}}) on node: {node}"
                raise ExtenderCallError(f"extender: {claim}, but the pod is not found on that node")
        candidate_by_row[row] = Candidate(row, tuple(pod_id_by_uid[uid] for uid in victims.uids), victims.violations)
    return candidate_by_row


def _to_columns(candidate_by_row: Mapping[int, Candidate], previous_candidates: Candidates) -> Candidates:
    """Convert candidates to columns, keeping the PDB violation flags from `previous_candidates`."""
    ordered_rows = [row for row in previous_candidates if row in candidate_by_row]
    ordered_rows += [row for row in candidate_by_row if row not in previous_candidates]
    victims = [pod for row in ordered_rows for pod in candidate_by_row[row].victims]
    violates_pdb = [
        row in previous_candidates and pod in previous_candidates[row].violating_victims
        for row in ordered_rows
        for pod in candidate_by_row[row].victims
    ]
    return Candidates(
        np.array(ordered_rows, np.int64),
        np.cumsum([0, *(len(candidate_by_row[row].victims) for row in ordered_rows)]).astype(np.int64),
        np.array(victims, np.int64),
        np.array(violates_pdb, bool),
        np.array([candidate_by_row[row].num_pdb_violations for row in ordered_rows], np.int64),
    )
