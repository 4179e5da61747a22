"""Decide whether the pods that the cluster input lacks matter to a release.

They do if the release changes their workload, or if they could take room that it needs. To find out, stand-ins for
them are scheduled first, and the scenario is checked again.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from msgspec.structs import replace

from kschedctl.control_plane.admission.defaults import default_pod_spec
from kschedctl.control_plane.workloads import WORKLOAD_TYPES, workload_key
from kschedctl.control_plane.workloads.manifest_set import ManifestSet
from kschedctl.diagnosis.findings.checks.handwritten import workloads_without_pods
from kschedctl.objects.apps import DaemonSet
from kschedctl.objects.meta import ObjectMeta
from kschedctl.objects.pod import Pod
from kschedctl.operations.cluster import Cluster
from kschedctl.operations.gate.baseline import Baseline
from kschedctl.operations.gate.standing import standing_of
from kschedctl.operations.shared.alternatives import Alternative
from kschedctl.operations.shared.standing import Standing
from kschedctl.operations.simulate.api import simulate_without_report
from kschedctl.reports.model import Caveat
from kschedctl.simulation.handwritten import missing_pod_counts
from kschedctl.whatif.evaluation.candidates import template_pod


def with_harmless_gaps_as_notes(baseline: Baseline, caveats: Sequence[Caveat]) -> list[Caveat]:
    """Turn the doubts about missing pods into notes, if a release that passes would pass next to them too."""
    cluster = baseline.cluster
    codes = {finding.check.id for finding in workloads_without_pods(cluster.input)}
    doubts = [caveat for caveat in caveats if caveat.code in codes and caveat.is_open]
    is_touched = not baseline.changed_keys.isdisjoint(cluster.omissions.incomplete_workloads)
    if not doubts or is_touched or Alternative.MISSING_PODS.problem(Standing(), _with_stand_ins(baseline)):
        return list(caveats)
    return [_as_note(caveat) if caveat in doubts else caveat for caveat in caveats]


def _as_note(caveat: Caveat) -> Caveat:
    return replace(caveat, weight="note", next_step="")


def _with_stand_ins(baseline: Baseline) -> Standing:
    cluster = baseline.cluster
    with_pending = cluster.with_objects([*cluster.objects, *_stand_ins(cluster)])
    settled = simulate_without_report(with_pending, replace(baseline.question, pruned=(), changes=()), ManifestSet())
    trial = replace(baseline, cluster=cluster.with_objects(settled.simulator.objects()))
    outcomes, _ = trial.check(simulate_without_report(trial.cluster, trial.question, trial.release))
    return standing_of(outcomes)


def _stand_ins(cluster: Cluster) -> Iterator[Pod]:
    """Yield a pending pod for each missing one. It needs no other object, since the input may lack that too."""
    incomplete = cluster.omissions.incomplete_workloads
    workloads = [obj for obj in cluster.objects if isinstance(obj, WORKLOAD_TYPES) and workload_key(obj) in incomplete]
    for workload, count in missing_pod_counts(workloads, cluster.objects):
        pods = template_pod(workload, cluster.objects).pods
        for number, pod in enumerate(pods if isinstance(workload, DaemonSet) else pods * count):
            name = f"{workload.name}-{workload.kind.lower()}-missing-{number}"
            metadata = ObjectMeta(name=name, namespace=workload.namespace, labels=pod.metadata.labels)
            spec = replace(
                default_pod_spec(pod.spec),
                volumes=(),
                resource_claims=(),
                scheduling_gates=(),
                priority_class_name="",
                runtime_class_name=None,
            )
            yield replace(pod, metadata=metadata, spec=spec)
