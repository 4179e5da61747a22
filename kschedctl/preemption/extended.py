"""Filtering of preemption candidates by extenders (upstream `callExtenders`)."""

from __future__ import annotations

from collections.abc import Mapping, Sequence

import numpy as np

from kschedctl.admission.admitted import AdmittedPod
from kschedctl.cluster.pods import PodRecord
from kschedctl.cluster.state import ClusterState
from kschedctl.extenders.call import CallError, ExtenderVerb
from kschedctl.extenders.chain import Extenders
from kschedctl.extenders.client import ExtenderClient
from kschedctl.extenders.replies import MetaVictims
from kschedctl.preemption.result import Candidate, Candidates


def extended(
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
        candidates = _columns(
            {**candidates, **{row: Candidate(row, (), 0) for row in victimless}}, candidates
        )
    for client in extenders.interested(pod.pod):
        if not candidates:
            break
        if not client.has(ExtenderVerb.PREEMPT):
            continue
        try:
            reply = client.preempt(pod.pod, _victims(cluster, candidates))
            found = _candidates(client, cluster, reply)
        except CallError:
            if client.extender.ignorable:
                continue
            raise
        for row in [row for row, candidate in found.items() if not candidate.victims]:
            if row in candidates and not candidates[row].victims:
                continue
            if not client.extender.ignorable:
                raise CallError(f'expected at least one victim pod on node "{cluster.nodes.names[row]}"')
            del found[row]
        candidates = _columns(found, candidates)
    return candidates.among(candidates.rows[np.diff(candidates.bounds) > 0]) if victimless else candidates


def _victims(cluster: ClusterState, candidates: Candidates) -> dict[str, tuple[list[AdmittedPod], int]]:
    names, records = cluster.nodes.names, cluster.pods.records
    return {
        names[row]: ([records[pod].pod for pod in candidate.victims], candidate.violations)
        for row, candidate in candidates.items()
    }


def _candidates(
    client: ExtenderClient, cluster: ClusterState, reply: Mapping[str, MetaVictims]
) -> dict[int, Candidate]:
    """Convert a response to candidates by row. It names victims by UID and may name any pod on the node."""
    found = {}
    for node, victims in reply.items():
        row = cluster.row_of(node)
        if row is None:
            raise CallError(f'nodeinfo not found for node name "{node}"')
        by_uid = {cluster.pods.records[pod].pod.uid: pod for pod in cluster.usage.pods[row]}
        for uid in victims.uids:
            if uid not in by_uid:
                claim = f"claims to preempt pod (UID: &{{{uid}}}) on node: {node}"
                url = client.extender.url_prefix
                raise CallError(f"extender: {url} {claim}, but the pod is not found on that node")
        found[row] = Candidate(row, tuple(by_uid[uid] for uid in victims.uids), victims.violations)
    return found


def _columns(found: Mapping[int, Candidate], before: Candidates) -> Candidates:
    """Convert candidates to columns, keeping the PDB violation flags from `before`."""
    order = [row for row in before if row in found] + [row for row in found if row not in before]
    victims = [pod for row in order for pod in found[row].victims]
    breaking = [row in before and pod in before[row].breaking for row in order for pod in found[row].victims]
    return Candidates(
        np.array(order, np.int64),
        np.cumsum([0, *(len(found[row].victims) for row in order)]).astype(np.int64),
        np.array(victims, np.int64),
        np.array(breaking, bool),
        np.array([found[row].violations for row in order], np.int64),
    )
