"""Reconstruct the manifest of a custom resource as its running pods show it."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from copy import deepcopy
from typing import Any, Final

from kschedctl.control_plane.workloads.workload import WORKLOAD_TYPES, key_of, pod_template, user_facing_key
from kschedctl.objects.meta import TopLevel
from kschedctl.objects.patches.json_patch import to_document
from kschedctl.objects.pod import Pod
from kschedctl.simulation.store import Store
from kschedctl.simulation.workloads.operator_updates import replaced_pods
from kschedctl.sources.operators.embedded_template import written_pod_field
from kschedctl.sources.operators.indirect_owners import indirect_owners
from kschedctl.sources.parsing.line_map import FieldPath

_PLACEMENT: Final = ("nodeSelector", "affinity", "priorityClassName", "runtimeClassName", "topologySpreadConstraints")
_POD_FIELDS: Final = (*_PLACEMENT, "tolerations", "resources", "name", "replicas", "instances", "count", "minReplicas")


def as_running(document: Any, stand_ins: Iterable[TopLevel], cluster: Store) -> Any:
    """Return a copy with the amounts and placement of the running pods, in the fields that the manifest sets."""
    old = deepcopy(document)
    for workload in (obj for obj in stand_ins if isinstance(obj, WORKLOAD_TYPES)):
        kind, namespace, name = user_facing_key(workload)
        spec = pod_template(workload).spec
        indirect = (
            pod for pod in cluster.all(Pod) if pod.namespace == namespace and (kind, name) in indirect_owners(pod)
        )
        live = next((pod.spec for pod in replaced_pods(cluster, workload) or indirect if pod.spec.node_name), None)
        if live is None and (controller := cluster.ownership.workload(key_of(workload))):
            live = pod_template(controller).spec
        if live is None or not (live.containers and spec.containers):
            continue
        main = min(live.containers, key=lambda container: container.name != spec.containers[0].name)
        resources_path = written_pod_field(workload, ("spec", "containers", 0, "resources"))
        wanted = to_document(spec)
        actual = to_document(live)
        for path, section in list(_sections(old, ())):
            if path[:-1] == resources_path and path[-1] in ("requests", "limits"):
                amounts = getattr(main.resources, str(path[-1]))
                section.update({resource: amounts.get(resource) for resource in section})
            section.update(
                {key: actual.get(key) for key in _PLACEMENT if key in wanted and section.get(key) == wanted[key]}
            )
    return old


def pod_fields(data: Any) -> Any:
    """Keep what counts, sizes and places pods. Other fields may hold credentials, which a fix would print."""
    if isinstance(data, list):
        entries = list(map(pod_fields, data))
        return entries if any(entries) else {}
    items = data.items() if isinstance(data, dict) else ()
    fields = {key: value if key in _POD_FIELDS else pod_fields(value) for key, value in items if key != "env"}
    return {key: value for key, value in fields.items() if value != {}}


def _sections(data: Any, path: FieldPath) -> Iterator[tuple[FieldPath, dict[str, Any]]]:
    if isinstance(data, dict):
        yield path, data
    if isinstance(data, dict | list):
        for key, child in data.items() if isinstance(data, dict) else enumerate(data):
            yield from _sections(child, (*path, key))
