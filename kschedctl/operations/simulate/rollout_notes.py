"""Notes on rollouts that end unevenly spread. Their advice is given only once a trial has shown that it helps."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import Final

from msgspec.structs import replace

from kschedctl.control_plane.workloads import WorkloadKey, replica_count, workload_key
from kschedctl.control_plane.workloads.replica_sets import HASH_LABEL
from kschedctl.diagnosis.findings.checks.placement import REPLICAS_END_TOGETHER, UNEVEN_SPREAD
from kschedctl.objects.apps import Deployment
from kschedctl.objects.patches.json_patch import add_op
from kschedctl.objects.reporting.proposal import Proposal, ProposedPatch
from kschedctl.operations.cluster import Cluster
from kschedctl.reports.model import Caveat
from kschedctl.reports.summaries import caveat_of
from kschedctl.simulation.controllers.deployment import resolve_fenceposts
from kschedctl.whatif.pod_distribution import bound_pods
from kschedctl.whatif.rollout_spread import SpreadAfterRollout, can_count_per_revision, newly_together
from kschedctl.whatif.simulate import SimulationResult

_MAX_PODS_TO_RESIMULATE: Final = 500
"""A larger release is not simulated again to test the advice of a note."""


def spread_caveats(
    cluster: Cluster, result: SimulationResult, spreads: Sequence[SpreadAfterRollout]
) -> Iterator[Caveat]:
    """Yield a note for each workload that newly has all replicas together, and for each violated constraint."""
    together = newly_together(result)
    places = result.spec.release.workload_locations if result.spec.release else {}
    for key, distribution in together.items():
        from kschedctl.diagnosis.causes.placement.wording import located_in  # few rollouts end that way

        count = distribution.counts[distribution.fullest]
        place = located_in(distribution.topology_key, distribution.fullest)
        message = f"the rollout leaves {'both' if count == 2 else f'all {count:,}'} pods of {key.full_name} {place}"
        evidence = ["They run apart now."] if len(bound_pods(result.api_state.loaded, key)) > 1 else []
        if proposals := list(_proposals(result, key)):
            evidence.append("Its spread constraint also counts the old pods.")
        finding = REPLICAS_END_TOGETHER.finding(
            message, [key], place=places.get(key), evidence=evidence, proposals=proposals
        )
        caveat = caveat_of(finding, cluster.allowed_caveats)
        # The headline is for a workload that has asked to be spread.
        yield caveat if distribution.rule else replace(caveat, summary="")
    for spread in (spread for spread in spreads if spread.is_violated):
        key = spread.workload
        message = (
            f"{key.full_name} ends unevenly spread over {spread.topology_key}: "
            f"{', '.join(map(str, spread.domain_counts))} pods (skew {spread.skew}, maxSkew {spread.max_skew}), "
            "because old pods were counted during the rollout"
        )
        proposals = [] if key in together else list(_proposals(result, key))
        finding = UNEVEN_SPREAD.finding(message, [key], place=places.get(key), proposals=proposals)
        yield caveat_of(finding, cluster.allowed_caveats)


def _proposals(result: SimulationResult, key: WorkloadKey) -> Iterator[Proposal]:
    """Yield the edits that may even out a rollout. None changes which running pods a constraint counts."""
    from kschedctl.diagnosis.causes.changes.rollouts import without_surge  # few rollouts need it
    from kschedctl.diagnosis.causes.steps.edits import Reference

    deployment = result.api_state.ownership.workload(key)
    is_updated = key in map(workload_key, result.spec.manifests) and key in (each.workload for each in result.rollouts)
    if not (isinstance(deployment, Deployment) and is_updated) or len(result.tasks) > _MAX_PODS_TO_RESIMULATE:
        return
    constraints = deployment.spec.template.spec.topology_spread_constraints
    path = ("spec", "template", "spec", "topologySpreadConstraints")
    operations = [
        add_op([*constraint.match_label_keys, HASH_LABEL], *path, index, "matchLabelKeys")
        for index, constraint in enumerate(constraints)
        if can_count_per_revision(result.api_state, key, constraint)
    ]
    if operations:
        text = f"Set matchLabelKeys: [{HASH_LABEL}] on the constraint"
        yield Proposal.testing(text, patches=[ProposedPatch.of(key, *operations)])
    replicas = replica_count(deployment) or 0
    if constraints and resolve_fenceposts(deployment, replicas)[0]:
        price = "an outage" if replicas == 1 else "one replica"
        text = f"At the cost of {price} during each rollout, set maxSurge: 0 and maxUnavailable: 1"
        yield Proposal.testing(text, patches=[ProposedPatch.of(key, *without_surge(Reference(*key)).operations)])


def cross_revision_notes(result: SimulationResult, spreads: Sequence[SpreadAfterRollout]) -> Iterator[str]:
    """Warn about constraints that this rollout satisfies only because of its deletion order."""
    rolling_workloads = {rollout.workload for rollout in result.rollouts if rollout.steps > 1}
    for spread in spreads:
        if spread.workload not in rolling_workloads or spread.is_violated or spread.is_per_revision:
            continue
        if any(
            can_count_per_revision(result.api_state, spread.workload, constraint)
            for pod in bound_pods(result.api_state, spread.workload)[:1]
            for constraint in pod.spec.topology_spread_constraints
            if constraint.topology_key == spread.topology_key
        ):
            yield (
                f"{spread.workload}: its spread over {spread.topology_key} also counts old pods, so a "
                f"rollout can end uneven. This one ends with {', '.join(map(str, spread.domain_counts))} "
                f"(skew {spread.skew}, maxSkew "
                f"{spread.max_skew}). No change is needed now; to prevent it, set matchLabelKeys: [{HASH_LABEL}]"
            )
