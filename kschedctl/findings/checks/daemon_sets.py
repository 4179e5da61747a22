"""A check for the nodes on which a DaemonSet creates no pod, so that no pod fails there."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final

from kschedctl.findings.finding import Finding, Weight
from kschedctl.findings.registry import register, runs_on
from kschedctl.findings.subjects import SettledCluster, SinglePod
from kschedctl.findings.wording import title_of
from kschedctl.objects.apps import DaemonSet
from kschedctl.objects.phrases import as_sentence, count_of_total, format_names
from kschedctl.objects.pod import Pod, PodSpec
from kschedctl.objects.tolerations import is_tolerated
from kschedctl.objects.well_known import TRANSIENT_TAINTS
from kschedctl.scheduler.cache.mutation.fargate import is_fargate_node
from kschedctl.simulation.session import Session
from kschedctl.simulation.stages import Stage
from kschedctl.whatif.changes.utilization import is_tainted_control_plane
from kschedctl.workloads import workload_key
from kschedctl.workloads.daemon_set import daemon_pod_spec, matches_node, should_continue_running, should_run_on

DAEMONSET_SKIPS_NODES = register(
    "daemonset-skips-nodes",
    Stage.CREATE,
    Weight.NOTE,
    "A DaemonSet skips nodes. For a release, only if it covers none, or a lasting taint keeps it off a worker node.",
)
_MAX_NAMES: Final = 3


@runs_on(SinglePod)
def coverage_of_workload(single_pod: SinglePod) -> Iterator[Finding]:
    """Check the DaemonSet that a pod stands for or belongs to."""
    pod = single_pod.pod
    session = single_pod.cluster.session
    owner = (pod if isinstance(pod, Pod) else pod.pod).metadata.controller
    if owner and owner.kind == "DaemonSet":
        daemon_set = session.cluster.objects.find(DaemonSet, owner.name, pod.namespace)
        yield from skipped_nodes(daemon_set, session, is_asked=isinstance(pod, Pod)) if daemon_set else ()


@runs_on(SettledCluster)
def coverage_of_release(settled: SettledCluster) -> Iterator[Finding]:
    """Check the DaemonSets of the manifests against the nodes as they are after the changes."""
    for manifest in settled.result.spec.manifests:
        if isinstance(manifest, DaemonSet):
            daemon_set = settled.result.api_state.find(DaemonSet, manifest.name, manifest.namespace)
            yield from skipped_nodes(daemon_set, settled.result.session, is_asked=False) if daemon_set else ()


def skipped_nodes(daemon_set: DaemonSet, session: Session, *, is_asked: bool) -> Iterator[Finding]:
    """Report which nodes a DaemonSet skips, and why. Unless it `is_asked` about, do so only if that may be a slip."""
    spec = daemon_pod_spec(daemon_set)
    nodes = session.cluster.nodes_by_addition()
    names_by_reason: dict[str, list[str]] = {}
    doubtful_taints: dict[str, None] = {}
    for node in nodes:
        if not matches_node(spec, node):
            names_by_reason.setdefault(f"its {_selection(spec)} excludes", []).append(node.name)
        elif not should_run_on(spec, node) and not (
            should_continue_running(spec, node) and _has_pod_on(node.name, daemon_set, session)
        ):
            taints = [
                taint for taint in node.spec.taints if taint.is_hard and not is_tolerated(spec.tolerations, taint)
            ]
            reason = f"it does not tolerate taint {' and '.join(map(str, taints))} of"
            names_by_reason.setdefault(reason, []).append(node.name)
            if not (is_tainted_control_plane(node) or is_fargate_node(node)):
                doubtful_taints |= {str(taint): None for taint in taints if not taint.key.startswith(TRANSIENT_TAINTS)}
    covered_count = len(nodes) - sum(map(len, names_by_reason.values()))
    if names_by_reason and (is_asked or doubtful_taints or not covered_count):
        key = workload_key(daemon_set)
        reasons = [f"{reason} {format_names(sorted(names), _MAX_NAMES)}" for reason, names in names_by_reason.items()]
        more_reasons = ["Further taints keep it off other nodes."] if reasons[_MAX_NAMES:] else []
        step = f"If {key.full_name} should also run on the tainted nodes, let it tolerate "
        yield DAEMONSET_SKIPS_NODES.finding(
            f"{title_of(key)} covers {count_of_total(covered_count, len(nodes), 'node')}, because {reasons[0]}",
            [key],
            evidence=[*map(as_sentence, reasons[1:_MAX_NAMES]), *more_reasons],
            next_step=step + format_names(list(doubtful_taints), _MAX_NAMES) if doubtful_taints else "",
        )


def _selection(spec: PodSpec) -> str:
    labels = ",".join(f"{key}={value}" for key, value in (spec.node_selector or {}).items())
    affinity = spec.affinity and spec.affinity.node_affinity and spec.affinity.node_affinity.required
    values = {"nodeName": spec.node_name, f"nodeSelector {labels}": labels, "node affinity": affinity}
    return " or ".join(name for name, value in values.items() if value)


def _has_pod_on(node_name: str, daemon_set: DaemonSet, session: Session) -> bool:
    cluster = session.cluster
    pods = (cluster.pods.records[pod].pod for pod in cluster.usage.pods[cluster.nodes.row_of[node_name]])
    owners = (pod.metadata.controller for pod in pods if pod.namespace == daemon_set.namespace)
    return any(owner and (owner.kind, owner.name) == ("DaemonSet", daemon_set.name) for owner in owners)
