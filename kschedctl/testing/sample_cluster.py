"""Small clusters for testing plugins."""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from typing import Any, Final

import msgspec

from kschedctl.control_plane.admission.rejection import AdmissionRejection
from kschedctl.control_plane.scheduler.cache.pod_table import PodRecord
from kschedctl.control_plane.scheduler.cycle.options import SchedulingOptions
from kschedctl.control_plane.scheduler.framework.configuration import load_configuration
from kschedctl.control_plane.scheduler.framework.plugin import AnyPlugin
from kschedctl.control_plane.scheduler.framework.versions import DEFAULT, Version, feature_gates, get_version
from kschedctl.control_plane.scheduler.plugins.out_of_tree import config_with_plugins
from kschedctl.control_plane.scheduler.plugins.registry import IN_TREE
from kschedctl.objects.kinds import KIND_BY_GVK
from kschedctl.objects.meta import TopLevel
from kschedctl.objects.pod import Pod
from kschedctl.objects.well_known import HOSTNAME
from kschedctl.simulation.session import Session

Data = dict[str, Any]


def node(
    name: str, *, labels: Mapping[str, str] | None = None, taints: Sequence[Data] = (), **allocatable: str
) -> Data:
    """Build a Node manifest. Allocatable defaults to 4 cpu, 8Gi of memory and 110 pods."""
    amounts = {"cpu": "4", "memory": "8Gi", "pods": "110"} | allocatable
    return {
        "apiVersion": "v1",
        "kind": "Node",
        "metadata": {"name": name, "labels": {HOSTNAME: name} | dict(labels or {})},
        "spec": {"taints": list(taints)},
        "status": {"allocatable": amounts, "capacity": amounts},
    }


def pod(
    name: str,
    *,
    on: str = "",
    labels: Mapping[str, str] | None = None,
    namespace: str = "default",
    requests: Mapping[str, str] | None = None,
    limits: Mapping[str, str] | None = None,
    **spec: Any,
) -> Data:
    """Build a Pod manifest, bound to the node `on` if given. Extra keyword arguments become spec fields."""
    resources = {"requests": dict(requests or {}), "limits": dict(limits or {})}
    container = {"name": "main", "image": "app", "resources": resources}
    binding = {"nodeName": on} if on else {}
    return {
        "apiVersion": "v1",
        "kind": "Pod",
        "metadata": {"name": name, "namespace": namespace, "labels": dict(labels or {})},
        "spec": {"containers": [container]} | binding | spec,
    }


SAMPLE: Final[tuple[Data, ...]] = (
    node("a", labels={"zone": "1"}),
    node("b", labels={"zone": "1", "disk": "ssd"}, taints=[{"key": "gpu", "effect": "PreferNoSchedule"}]),
    node("c", labels={"zone": "2"}, cpu="2"),
    node("d", labels={"zone": "2", "disk": "ssd"}, memory="2Gi"),
    node("e"),
    pod("p1", on="a", labels={"app": "web"}, requests={"cpu": "1", "memory": "1Gi"}, priority=1),
    pod("p2", on="a", labels={"app": "db"}, requests={"cpu": "2"}, priority=5),
    pod("p3", on="c", labels={"app": "web"}, requests={"cpu": "1500m"}),
    pod("p4", on="d", labels={"app": "web"}, requests={"memory": "1Gi"}, namespace="other"),
    pod("w1", labels={"app": "web"}, requests={"cpu": "1"}, priority=3),
)
"""The default cluster for `check_plugin`."""
CANDIDATES: Final[tuple[Data, ...]] = (
    pod("plain"),
    pod("small", labels={"app": "web"}, requests={"cpu": "500m", "memory": "128Mi"}, priority=10),
    pod("large", labels={"app": "db"}, requests={"cpu": "3", "memory": "6Gi"}, namespace="other"),
)
"""The default pods that `check_plugin` schedules."""


def session_with_plugins(
    plugins: Sequence[type[AnyPlugin]],
    objects: Iterable[Data],
    args: Mapping[str, Mapping[str, Any] | None],
    version: str | None,
) -> Session:
    """Create a session whose scheduler runs `plugins` in addition to the default plugins.

    Args:
        plugins: Enabled at all their extension points.
        objects: The cluster, as manifests.
        args: Arguments by plugin name. None selects the plugin's defaults.
        version: The kube-scheduler version, or None for the default.
    """
    scheduler_version: Version = DEFAULT if version is None else get_version(version)
    config = config_with_plugins(plugins)
    config["profiles"][0]["pluginConfig"] = [
        {"name": name, "args": dict(plugin_args)} for name, plugin_args in args.items() if plugin_args is not None
    ]
    registry = IN_TREE.with_plugins(*plugins)
    configuration = load_configuration(config, scheduler_version, feature_gates(scheduler_version, {}), registry)
    options = SchedulingOptions(every_failure=True, score_single=True)
    return Session([_to_object(manifest) for manifest in objects], configuration, options)


def _to_object(data: Data) -> TopLevel:
    return msgspec.convert(data, KIND_BY_GVK[data["apiVersion"], data["kind"]].type)


def add_pending_pod(session: Session, data: Data) -> PodRecord:
    """Admit a Pod manifest and add it to the session as a pending pod.

    Raises:
        ValueError: The API server would reject the pod.
    """
    candidate = _to_object(data)
    assert isinstance(candidate, Pod)
    record = session.add_candidate(candidate)
    if isinstance(record, AdmissionRejection):
        raise ValueError(f"the pod is not valid: {record}")
    return record
