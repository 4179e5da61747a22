"""Builders for clusters and pods. A test sets only the fields it needs, and the rest have defaults."""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from typing import Any

import msgspec

from kschedctl.control_plane.admission.context import AdmissionContext
from kschedctl.control_plane.admission.feature_gates import AdmissionGates
from kschedctl.control_plane.admission.rejection import AdmissionRejection
from kschedctl.control_plane.scheduler.cache.pod_table import PodRecord
from kschedctl.control_plane.scheduler.cycle.decision import Decision
from kschedctl.control_plane.scheduler.cycle.options import SchedulingOptions, TieBreak
from kschedctl.control_plane.scheduler.extenders.transport import Transport
from kschedctl.control_plane.scheduler.framework.configuration import load_configuration
from kschedctl.control_plane.scheduler.framework.plugin import AnyPlugin
from kschedctl.control_plane.scheduler.framework.status import Status
from kschedctl.control_plane.scheduler.framework.versions import Version, feature_gates
from kschedctl.control_plane.scheduler.framework.versions.v1_36 import VERSION as V1_36
from kschedctl.control_plane.scheduler.plugins.out_of_tree import config_with_plugins
from kschedctl.control_plane.scheduler.plugins.registry import IN_TREE
from kschedctl.objects.kinds import KIND_BY_GVK
from kschedctl.objects.meta import TopLevel
from kschedctl.objects.pod import Pod
from kschedctl.simulation.session import Session

Data = dict[str, Any]

ZONE = "topology.kubernetes.io/zone"
HOST = "kubernetes.io/hostname"
U = "Unschedulable"
UU = "UnschedulableAndUnresolvable"


def node(
    name: str,
    zone: str = "",
    *,
    cpu: str = "4",
    memory: str = "8Gi",
    pods: str = "110",
    labels: Mapping[str, str] | None = None,
    taints: Sequence[str] = (),
    cordoned: bool = False,
    more: Mapping[str, str] | None = None,
    **status: Any,
) -> Data:
    """Build a node with a hostname label. `more` adds allocatable resources. Taints are `key=value:Effect`."""
    own = {HOST: name} | ({ZONE: zone} if zone else {}) | dict(labels or {})
    return {
        "apiVersion": "v1",
        "kind": "Node",
        "metadata": {"name": name, "labels": own},
        "spec": {"unschedulable": cordoned, "taints": [taint(text) for text in taints]},
        "status": {"allocatable": {"cpu": cpu, "memory": memory, "pods": pods} | dict(more or {})} | status,
    }


def taint(text: str) -> Data:
    """Parse a taint from `key=value:Effect` or `key:Effect`."""
    pair, _, effect = text.rpartition(":")
    key, _, value = pair.partition("=")
    return {"key": key, "value": value, "effect": effect}


def pod(
    name: str,
    on: str = "",
    *,
    labels: Mapping[str, str] | None = None,
    namespace: str = "default",
    cpu: str | None = None,
    memory: str | None = None,
    more: Mapping[str, str] | None = None,
    priority: int | None = None,
    start: str | None = None,
    terminating: bool = False,
    nominated: str = "",
    owner: Data | None = None,
    **spec: Any,
) -> Data:
    """Build a single-container pod, bound to `on` if given. Other keyword arguments become spec fields."""
    requests = {"cpu": cpu, "memory": memory} | dict(more or {})
    asked = {key: amount for key, amount in requests.items() if amount is not None}
    metadata: Data = {"name": name, "namespace": namespace, "labels": dict(labels or {})}
    if terminating:
        metadata["deletionTimestamp"] = "2024-01-01T00:00:00Z"
    if owner is not None:
        metadata["ownerReferences"] = [{"controller": True, "uid": "u", **owner}]
    status = {"startTime": start, "nominatedNodeName": nominated or None}
    container = {"name": "main", "image": "app", "resources": {"requests": asked, "limits": _limits(asked)}}
    full = {"nodeName": on or None, "priority": priority, "containers": [container]} | spec
    return {
        "apiVersion": "v1",
        "kind": "Pod",
        "metadata": metadata,
        "spec": _present(full),
        "status": _present(status),
    }


def _limits(asked: Mapping[str, str]) -> Data:
    """Return limits for extended resources, whose limit must equal the request."""
    return {key: amount for key, amount in asked.items() if "/" in key}


def _present(data: Data) -> Data:
    return {key: value for key, value in data.items() if value is not None}


def made(data: Data) -> TopLevel:
    """Convert a manifest to a typed object."""
    return msgspec.convert(data, KIND_BY_GVK[data["apiVersion"], data["kind"]].type)


def admission_gates(**changes: Any) -> AdmissionGates:
    """Return the 1.36 admission gates, with overrides."""
    known = AdmissionGates.from_gates(feature_gates(V1_36).enabled, V1_36.facts.admission)
    return msgspec.structs.replace(known, **changes)


def admission_context(gates: AdmissionGates | None = None, **objects: Any) -> AdmissionContext:
    """Build an admission context. `gates` defaults to those of 1.36."""
    return AdmissionContext.of(admission_gates() if gates is None else gates, **objects)


def session(
    *objects: Data | Iterable[Data | TopLevel],
    config: Data | None = None,
    version: Version = V1_36,
    gates: Mapping[str, bool] | None = None,
    transport: Transport | None = None,
    plugins: Sequence[type[AnyPlugin]] = (),
    **options: Any,
) -> Session:
    """Build a session. By default, ties go to the first node by name and `plugins` are enabled."""
    flat = [entry for item in objects for entry in ([item] if isinstance(item, dict) else item)]
    if plugins and config is None:
        config = config_with_plugins(plugins)
    registry = IN_TREE.with_plugins(*plugins)
    configuration = load_configuration(config, version, feature_gates(version, gates or {}), registry)
    chosen = SchedulingOptions(**{"tie_break": TieBreak.FIRST, "score_single": True} | options)
    loaded = [entry if isinstance(entry, TopLevel) else made(entry) for entry in flat]
    return Session(loaded, configuration, chosen, transport=transport)


def profile(plugin: str | None = None, args: Data | None = None, **parts: Any) -> Data:
    """Build a single-profile configuration from one plugin's arguments and other profile fields."""
    if plugin is not None:
        parts["pluginConfig"] = [{"name": plugin, "args": args or {}}]
    return {
        "apiVersion": "kubescheduler.config.k8s.io/v1",
        "kind": "KubeSchedulerConfiguration",
        "profiles": [{"schedulerName": "default-scheduler"} | parts],
    }


def enter(loaded: Session, data: Data) -> PodRecord:
    """Add a pending pod to the cluster."""
    candidate = made(data)
    assert isinstance(candidate, Pod)
    record = loaded.add_candidate(candidate)
    assert not isinstance(record, AdmissionRejection), str(record)
    return record


def decide(loaded: Session, data: Data) -> Decision:
    """Return the scheduling decision for a single pod."""
    return loaded.scheduler.decide(enter(loaded, data), loaded.cluster)


def format_status(status: Status | None) -> str:
    """Format a status as `code plugin: reasons`, or as an empty string if the node passes."""
    return "" if status is None else f"{status.code.upstream} {status.plugin}: {status.message}"


def rejections(decision: Decision) -> dict[str, str]:
    """Map each rejected node, sorted by name, to the status that kube-scheduler reports."""
    names = decision.cluster.nodes.names
    by_row = {name: format_status(decision.row_status(row)) for row, name in enumerate(names)}
    return {name: by_row[name] for name in sorted(by_row) if by_row[name]}


def codes(decision: Decision) -> dict[str, str]:
    """Map each node, sorted by name, to U (Unschedulable), UU (unresolvable), or "" if it passes."""
    result = rejections(decision)
    short = {U: "U", UU: "UU"}
    return {
        name: short[result[name].split(" ", 1)[0]] if name in result else ""
        for name in sorted(decision.cluster.nodes.names)
    }


def feasible(decision: Decision) -> list[str]:
    """Return the sorted names of the feasible nodes."""
    assert decision.feasible is not None
    return sorted(decision.node_names[row] for row in decision.feasible.tolist())


def column(decision: Decision, plugin: str, kind: str = "normalized") -> dict[str, int] | None:
    """Map node names to a plugin's raw, normalized or weighted scores. Return None if it did not score."""
    assert decision.scores is not None
    names = [decision.node_names[row] for row in decision.scores.feasible.tolist()]
    for item in decision.scores.columns:
        if item.plugin == plugin:
            by_name = dict(zip(names, getattr(item, kind).tolist(), strict=True))
            return {name: by_name[name] for name in sorted(by_name)}
    return None


def victims(decision: Decision) -> dict[str, list[str]]:
    """Map each preemption candidate node to the names of its victims."""
    assert decision.preemption is not None
    names = decision.cluster.nodes.names
    records = decision.cluster.pods.records
    return {names[row]: [records[v].name for v in c.victims] for row, c in decision.preemption.candidates.items()}
