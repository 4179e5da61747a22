"""Checks for what admission, webhooks and VPAs change in pods."""

from __future__ import annotations

from collections.abc import Iterator
from types import MappingProxyType
from typing import Final

from kschedctl.findings.finding import Finding, Weight, unknown_if
from kschedctl.findings.registry import register, runs_on
from kschedctl.findings.subjects import (
    ClusterInput,
    CreatedPods,
)
from kschedctl.objects.core import Namespace
from kschedctl.objects.phrases import format_names
from kschedctl.objects.platforms import selector_labels
from kschedctl.objects.workload_autoscalers import VerticalPodAutoscaler
from kschedctl.scheduler.cache.mutation.vertical_autoscaler import pending_increases
from kschedctl.scheduler.cache.state import ClusterState
from kschedctl.simulation.session import Session
from kschedctl.simulation.stages import Stage
from kschedctl.workloads import WorkloadKey

PODS_MUTATED = register(
    "pods-mutated",
    Stage.CREATE,
    Weight.NOTE,
    "New pods got sidecars, requests or other changes from existing pods, a VPA or the platform.",
)
MUTATION_UNKNOWN = register(
    "mutation-unknown",
    Stage.CREATE,
    Weight.UNKNOWN,
    "A webhook or platform probably changes new pods in a way that was not simulated.",
    "a webhook may change new pods",
)
VPA_UPDATE_PENDING = register(
    "vpa-update-pending",
    Stage.SCHEDULE,
    Weight.UNKNOWN,
    "A VPA may evict or resize running pods to raise their requests.",
    "a VPA may raise requests",
)
NAMESPACE_NODE_SELECTOR = register(
    "namespace-node-selector",
    Stage.CREATE,
    Weight.UNKNOWN,
    "A namespace annotation may add a node selector to new pods.",
    "the cluster may enforce the namespace's node selector",
    "Run kubectl create --dry-run=server -o yaml -f FILE on the pod. If spec.nodeSelector "
    "in the output lacks the namespace's labels, this result holds. If it has them, the pod runs only on nodes "
    "with those labels, so ask the cluster's administrator for such a node",
)

_MAX_LINES: Final = 8
_SELECTORS: Final = MappingProxyType(
    {
        "scheduler.alpha.kubernetes.io/node-selector": "if the PodNodeSelector admission plugin is enabled",
        "openshift.io/node-selector": "on OpenShift",
    }
)
"""Namespace annotations that admission merges into a pod's nodeSelector, and when each applies."""


@runs_on(CreatedPods)
def mutations(new: CreatedPods) -> Iterator[Finding]:
    """Yield one line per distinct mutation, with the workloads that received it."""
    applied: dict[str, list[str]] = {}
    unknown: dict[str, list[str]] = {}
    for note in dict.fromkeys(note for record in new.pods for note in record.pod.mutations):
        (unknown if note.is_unknown else applied).setdefault(note.text, []).append(note.workload)
    for message in _lines(unknown, "may also differ from their templates"):
        yield MUTATION_UNKNOWN.finding(message)
    for message in _lines(applied, "were also mutated"):
        yield PODS_MUTATED.finding(message)


def _lines(workloads: dict[str, list[str]], summary: str) -> Iterator[str]:
    entries = list(workloads.items())
    for text, names in entries[:_MAX_LINES]:
        yield f"{format_names(names)}: {text}"
    if rest := list(dict.fromkeys(name for _, names in entries[_MAX_LINES:] for name in names)):
        yield f"pods of {format_names(rest)} {summary}; explain a workload for details"


@runs_on(CreatedPods)
def vpa_updates(new: CreatedPods) -> list[Finding]:
    """Report that the VPA updater may evict or resize running pods to raise their requests."""
    if not new.pods:
        return []
    return (
        new.cluster.cached(_loaded_vpa_updates)
        if new.session is new.cluster.session
        else _vpa_updates(new.session)
    )


def _loaded_vpa_updates(cluster: ClusterInput) -> list[Finding]:
    return _vpa_updates(cluster.session)


def _vpa_updates(session: Session) -> list[Finding]:
    cluster, mutator = session.cluster, session.mutator
    if mutator is None or not cluster.objects.all(VerticalPodAutoscaler):
        return []
    running = (
        r for r in session.loaded_pods if cluster.pods.node[r.id] >= 0 and not cluster.pods.terminating[r.id]
    )
    is_due: dict[str, bool] = {}
    for pod in {record.pod_class.index: record.pod.source for record in running}.values():
        if pod is not None and (vpa := mutator.find_vpa(pod, cluster.objects)) is not None:
            for due in pending_increases(
                pod, vpa, session.admission.context.limit_ranges.get(pod.namespace, ())
            ):
                is_due[vpa.full_name] = due or is_due.get(vpa.full_name, False)
    if not is_due:
        return []
    names = format_names(sorted(is_due, key=lambda name: (not is_due[name], name)))
    text = (
        f"VerticalPodAutoscaler {names} may raise the requests of running pods; the increase is not counted"
    )
    return [VPA_UPDATE_PENDING.finding(text, weight=unknown_if(any(is_due.values())))]


@runs_on(CreatedPods)
def namespace_selectors(new: CreatedPods) -> Iterator[Finding]:
    """Report each namespace whose annotation may add a node selector to new pods."""
    state, reported = new.session.cluster, set[str]()
    for record in new.pods:
        namespace = state.objects.find(Namespace, record.namespace)
        if namespace is None or record.namespace in reported or record.pod.metadata.creation_timestamp:
            continue
        for key, condition in _SELECTORS.items():
            selector = namespace.metadata.annotations.get(key)
            if (
                selector
                and not selector_labels(selector).items() <= (record.pod.spec.node_selector or {}).items()
            ):
                reported.add(record.namespace)
                yield NAMESPACE_NODE_SELECTOR.finding(
                    f"namespace {record.namespace} has the annotation {key}={selector}, which applies only "
                    f"{condition}. This result ignores it. If it applies, {_matching_nodes(selector, state)}",
                    [WorkloadKey("Namespace", "", namespace.name)],
                )


def _matching_nodes(selector: str, state: ClusterState) -> str:
    """Describe how many nodes match a selector such as `a=b,c=d`."""
    count = int(state.nodes.match_labels(selector_labels(selector)).sum())
    if not count:
        return "the pod is unschedulable, as no node has these labels"
    return f"{count} of {state.nodes.count} nodes {'has' if count == 1 else 'have'} these labels"
