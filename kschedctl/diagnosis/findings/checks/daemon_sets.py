"""Checks for the nodes on which a DaemonSet creates no pod, so that no pod fails there, or which wait for it."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final

from kschedctl.control_plane.scheduler.cache.mutation.fargate import is_fargate_node
from kschedctl.control_plane.workloads import workload_key
from kschedctl.control_plane.workloads.daemon_set import (
    daemon_pod_spec,
    matches_node,
    should_continue_running,
    should_run_on,
    untolerated_taints,
)
from kschedctl.diagnosis.findings.finding import Excuse, Finding, Weight, unknown_if
from kschedctl.diagnosis.findings.registry import register, runs_on
from kschedctl.diagnosis.findings.subjects import SettledCluster, SinglePod
from kschedctl.diagnosis.findings.wording import title_of
from kschedctl.objects.apps import DaemonSet
from kschedctl.objects.node import Node, Taint
from kschedctl.objects.nodes.taint_roles import is_removal_taint, is_status_taint, is_system_taint
from kschedctl.objects.pod import Pod, PodSpec
from kschedctl.objects.reporting.proposal import Proposal
from kschedctl.objects.reporting.report_object import Setting
from kschedctl.objects.selectors import required_node_affinity
from kschedctl.objects.text.phrases import as_sentence, count_of_total, format_names, nodes_phrase
from kschedctl.objects.well_known import TRANSIENT_TAINTS
from kschedctl.simulation.session import Session
from kschedctl.simulation.stages import Stage
from kschedctl.whatif.changes.utilization import is_tainted_control_plane

DAEMONSET_SKIPS_NODES = register(
    "daemonset-skips-nodes",
    Stage.CREATE,
    Weight.NOTE,
    "A DaemonSet skips nodes. For a release, only if it covers none, or a lasting taint keeps it off a worker node.",
)
DAEMONSET_RUNS_NOWHERE = register(
    "daemonset-runs-nowhere",
    Stage.CREATE,
    Weight.BLOCKER,
    "A DaemonSet of the release selects nodes, but taints keep it off all of them.",
    "{} would run on no node",
    "Add a toleration for the taint of its nodes",
    excuse=Excuse.SHARED,
)
NODE_READINESS_ASSUMED = register(
    "node-readiness-assumed",
    Stage.SCHEDULE,
    Weight.UNKNOWN,
    "NotReady nodes count as Ready once a change gives them a network plugin. A note if no other pod needs them.",
    "the nodes must first become Ready",
    "Apply the change, and check that the nodes become Ready",
    excuse=Excuse.SHARED,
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
            if daemon_set and (blocker := _kept_off_all_nodes(daemon_set, settled.result.session)):
                yield blocker
            elif daemon_set:
                yield from skipped_nodes(daemon_set, settled.result.session, is_asked=False)


def _kept_off_all_nodes(daemon_set: DaemonSet, session: Session) -> Finding | None:
    """Report a DaemonSet that gets no pod, although the nodes that it is meant for exist."""
    spec = daemon_pod_spec(daemon_set)
    nodes = [node for node in session.cluster.nodes_by_addition() if matches_node(spec, node)]
    if any(_is_covered(node, daemon_set, spec, session) for node in nodes):
        return None
    nodes = [node for node in nodes if not is_fargate_node(node)]
    taints = [taint for taint in untolerated_taints(spec, nodes) if not is_removal_taint(taint.key)]
    if not taints or (session.has_autoscaler and all(is_system_taint(taint.key) for taint in taints)):
        return None  # its nodes may be yet to come
    taint = min(taints, key=lambda taint: is_system_taint(taint.key))
    tainted_names = sorted(node.name for node in nodes if str(taint) in map(str, node.spec.taints))
    key = workload_key(daemon_set)
    return DAEMONSET_RUNS_NOWHERE.finding(
        f"{title_of(key)} would run on no node, because it does not tolerate {taint.key}",
        [key],
        evidence=[f"The taint {taint} is on {nodes_phrase(tainted_names)}."],
        next_step=_toleration_step(daemon_set, taint),
        proposals=_toleration_proposals(daemon_set, taint),
        blocks=[key],
        settings=[Setting(path="/spec/tolerations")],
    )


def _toleration_step(daemon_set: DaemonSet, taint: Taint) -> str:
    from kschedctl.simulation.nodes.network_plugins import is_network_plugin  # only a failure needs it

    if is_network_plugin(daemon_set):
        return (
            f"Add the toleration {{operator: Exists, effect: {taint.effect}}}, since every node needs a network plugin"
        )
    toleration = f"the toleration {{key: {taint.key}, operator: Exists, effect: {taint.effect}}}"
    if is_status_taint(taint.key):
        return f"If the nodes need this DaemonSet to become ready, add {toleration}. Otherwise, repair them first"
    return f"If it is meant for those nodes, check that its pods fit there, and add {toleration}"


def _toleration_proposals(daemon_set: DaemonSet, taint: Taint) -> list[Proposal]:
    from kschedctl.simulation.nodes.network_plugins import is_network_plugin  # only a failure needs these
    from kschedctl.whatif.template_proposals import add_toleration, template_proposals

    instruction = f"If it is meant for those nodes, tolerate the taint {taint.key}"
    consequence = ""
    if is_network_plugin(daemon_set):
        instruction = f"Tolerate all {taint.effect} taints"
        consequence = "Every node needs a network plugin."
        taint = Taint(key="", effect=taint.effect)
    elif is_status_taint(taint.key):
        instruction = f"If the nodes need this DaemonSet to become ready, tolerate the taint {taint.key}"
        consequence = "Otherwise, repair them first."
    return template_proposals(workload_key(daemon_set), instruction, consequence, add_toleration(taint))


@runs_on(SettledCluster)
def assumed_readiness(settled: SettledCluster) -> Iterator[Finding]:
    """Name the nodes that the simulation has made Ready. Only the real plugin can show that it works."""
    from kschedctl.simulation.nodes.network_plugins import newly_networked_nodes  # only a simulation needs it

    api_state = settled.result.api_state
    for plugin, names in newly_networked_nodes(api_state.original, api_state):
        key = workload_key(plugin)
        is_relied_on = any(task.node in names and task.workload != key for task in settled.result.tasks)
        yield NODE_READINESS_ASSUMED.finding(
            f"{title_of(key)} must first make the nodes Ready",
            [key],
            evidence=[f"The change adds the missing network plugin on {nodes_phrase(names)}."],
            weight=unknown_if(is_relied_on or settled.is_preparation),
            commands=["kubectl get nodes --watch"],
        )


def _is_covered(node: Node, daemon_set: DaemonSet, spec: PodSpec, session: Session) -> bool:
    """Return whether a node gets a pod with the DaemonSet's `spec`, or keeps one that predates its taints."""
    return should_run_on(spec, node) or (
        should_continue_running(spec, node) and _has_pod_on(node.name, daemon_set, session)
    )


def skipped_nodes(daemon_set: DaemonSet, session: Session, *, is_asked: bool) -> Iterator[Finding]:
    """Report which nodes a DaemonSet skips, and why. Unless it `is_asked` about, do so only if that may be a slip."""
    spec = daemon_pod_spec(daemon_set)
    nodes = session.cluster.nodes_by_addition()
    names_by_reason: dict[str, list[str]] = {}
    doubtful_taints: dict[str, None] = {}
    for node in nodes:
        if not matches_node(spec, node):
            names_by_reason.setdefault(f"its {_selection(spec)} excludes", []).append(node.name)
        elif not _is_covered(node, daemon_set, spec, session):
            taints = untolerated_taints(spec, [node])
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
    affinity = required_node_affinity(spec)
    values = {"nodeName": spec.node_name, f"nodeSelector {labels}": labels, "node affinity": affinity}
    return " or ".join(name for name, value in values.items() if value)


def _has_pod_on(node_name: str, daemon_set: DaemonSet, session: Session) -> bool:
    cluster = session.cluster
    pods = (cluster.pods.records[pod].pod for pod in cluster.usage.pods[cluster.nodes.row_of[node_name]])
    owners = (pod.metadata.controller for pod in pods if pod.namespace == daemon_set.namespace)
    return any(owner and (owner.kind, owner.name) == ("DaemonSet", daemon_set.name) for owner in owners)
