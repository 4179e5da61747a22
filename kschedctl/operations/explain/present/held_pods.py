"""Find the pods of a workload that a PDB keeps on a node which they are meant to leave."""

from __future__ import annotations

from collections.abc import Iterable, Iterator

from kschedctl.diagnosis.causes.stages.pdb_wording import no_eviction_clause
from kschedctl.objects.pod import Pod
from kschedctl.objects.text.phrases import format_names
from kschedctl.operations.cluster import Cluster
from kschedctl.reports.explain.present_model import HeldPod
from kschedctl.simulation.eviction.disruption_budgets import DisruptionBudgets
from kschedctl.simulation.state.api_state import ApiState


def held_pods(cluster: Cluster, pods: Iterable[Pod]) -> Iterator[HeldPod]:
    """Yield those of some pods that the Eviction API would refuse to evict now."""
    budgets = DisruptionBudgets(ApiState.of_cache(cluster.session.cluster))
    for pod in pods:
        if not (pdbs := budgets.refusing(pod)):
            continue
        names = [pdb.name for pdb in pdbs]
        if len(pdbs) > 1:
            reason = f"more than one PDB selects it ({format_names(names)})"
        else:
            reason = f"PDB {names[0]} allows no eviction, because {no_eviction_clause(pdbs[0])}"
        yield HeldPod(pod=pod.name, node=pod.spec.node_name, pdbs=names, reason=reason)
