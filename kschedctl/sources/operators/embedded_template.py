"""Represent a custom resource's pod template as a ReplicaSet, a StatefulSet or a DaemonSet."""

from __future__ import annotations

import json
from collections.abc import Mapping
from typing import Any, Final

import msgspec
from msgspec import Struct

from kschedctl.objects.apps import RollingUpdateDeployment
from kschedctl.objects.kueue import PRIORITY_CLASS_LABEL, QUEUE_LABEL
from kschedctl.objects.meta import TopLevel
from kschedctl.products.deploy_tools import DEPLOY_ANNOTATIONS, DEPLOY_LABELS
from kschedctl.sources.parsing.line_map import FieldPath
from kschedctl.sources.parsing.typed_decoding import describe
from kschedctl.sources.parsing.untyped_data import mapping_at

_COPIED_LABELS: Final = (QUEUE_LABEL, PRIORITY_CLASS_LABEL, *DEPLOY_LABELS)
HELD_AT: Final = "kschedctl.dev/template-at"
"""The annotation on a synthetic ReplicaSet that records the template's path in the custom resource."""
MADE_OF: Final = "kschedctl.dev/template-made-of"
"""Replaces `HELD_AT` for a template assembled from other fields, and records their parent's path."""
UNMODELED: Final = "kschedctl.dev/unmodeled"
UNMODELED_UPDATE: Final = "kschedctl.dev/unmodeled-update"
ROW_GAPS: Final = "kschedctl.dev/row-gaps"
ELASTIC: Final = "kschedctl.dev/elastic"
TEMPLATE_FROM: Final = "kschedctl.dev/template-from"
"""These annotations carry the `EmbeddedTemplate` attributes of the same names, one value per line."""
RECREATED: Final = "kschedctl.dev/recreated"
STRATEGY: Final = "kschedctl.dev/strategy"
PLACEHOLDER_PATH: Final = ("kind",)
"""The path of the template that stands for a resource which was evaluated, and has no pods of its own."""
RUNNING: Final = "kschedctl.dev/running"
RESOURCES_AT: Final = "kschedctl.dev/resources-at"


class OperatorPods(Struct, frozen=True):
    """The pods that an operator has already created from a template.

    Attributes:
        names: Their names.
        is_current: Whether nothing shows that they have to restart.
        resources: The requests and limits of their main container.
        is_instance: Whether the template is for one of several pods that restart one at a time.
        surplus: The names of its peers that a scale-down removes.
        is_compared: Whether the base revision shows that no setting changed which pods do not show.
        grown_claims: The size to which the operator expands each PVC, and the field that sets it.
        deleted_budgets: The names of the PDBs that it deletes, if they exist.
    """

    names: tuple[str, ...] = ()
    is_current: bool = False
    resources: dict[str, Any] = {}
    is_instance: bool = False
    surplus: tuple[str, ...] = ()
    is_compared: bool = False
    grown_claims: dict[str, tuple[str, FieldPath]] = {}
    deleted_budgets: tuple[str, ...] = ()


class StagedStrategy(Struct, frozen=True):
    """An update in which the new and the stable pods run side by side, in the proportions that its steps set.

    Attributes:
        steps: The share of each step that the new pods serve, and their number if the step fixes it.
        max_weight: The share that means all traffic.
        limits: Set if pod counts approximate the shares. None if a router or a Service moves the traffic.
        shrinks_stable: Whether the stable pods are scaled down as their traffic moves.
        min_pods: The smallest size of a ReplicaSet that serves traffic.
        avoids_stable_pods: Whether new pods must not share a node with stable ones.
        added_labels: The keys of the labels that the controller puts on pods, by their role.
        has_replicas: Whether the manifest sets the number of pods.
    """

    steps: tuple[tuple[int, int | None], ...] = ()
    max_weight: int = 100
    limits: RollingUpdateDeployment | None = None
    shrinks_stable: bool = False
    min_pods: int = 0
    avoids_stable_pods: bool = False
    added_labels: tuple[str, ...] = ()
    has_replicas: bool = True


class EmbeddedTemplate(Struct, frozen=True):
    """A pod template in a custom resource.

    Attributes:
        data: The template.
        path: Its path in the object.
        replicas: The number of pods.
        name: The suffix for pod names.
        is_synthesized: Whether it was assembled from other fields and so cannot be patched directly.
        full_name: The workload's name, if it is not the custom resource's name plus the suffix.
        stateful_set_spec: Additional spec fields if the workload is a StatefulSet.
        claims: The specs of the PVCs that the operator creates, by name.
        budgets: The specs of the PDBs that it creates, by name.
        unmodeled: The fields that are set and affect the pods, but are not simulated.
        unmodeled_update: Likewise, but they matter only if the custom resource already has pods.
        template_from: The `Kind/name` of the workload that holds the real template.
        elastic: Whether the operator adds pods under load.
        strategy: How the operator replaces running pods, if not all at once.
        is_recreated: Whether it is that of a Deployment with the strategy Recreate.
        daemon_set_spec: Additional spec fields if the workload is a DaemonSet.
        selector: The labels of its running pods. Empty if `full_name` identifies them, and None if nothing does.
        is_instance: Whether it is for the one pod `full_name`, whose number the operator chooses.
        affects: The labels of pods that other resources describe, and that this one configures too.
        resources_path: The field that holds the main container's resources, if the template is assembled.
        running: Its pods in the cluster, once they were looked up.
        row_gaps: The signs that a pointer in a user's row is mistyped.
        deleted_budgets: The names of the PDBs that the operator deletes, if they exist.
    """

    data: Mapping[str, Any]
    path: FieldPath
    replicas: int
    name: str
    is_synthesized: bool = False
    full_name: str = ""
    stateful_set_spec: Mapping[str, Any] | None = None
    claims: Mapping[str, Mapping[str, Any]] = {}
    unmodeled: tuple[str, ...] = ()
    unmodeled_update: tuple[str, ...] = ()
    template_from: str = ""
    elastic: bool = False
    budgets: Mapping[str, Mapping[str, Any]] = {}
    strategy: StagedStrategy | None = None
    is_recreated: bool = False
    daemon_set_spec: Mapping[str, Any] | None = None
    selector: Mapping[str, str] | None = None
    is_instance: bool = False
    affects: Mapping[str, str] = {}
    resources_path: FieldPath = ()
    running: OperatorPods | None = None
    row_gaps: tuple[str, ...] = ()
    deleted_budgets: tuple[str, ...] = ()

    @property
    def group(self) -> str:
        """What identifies it within its resource. Instances share this with their peers."""
        return self.full_name.rpartition("-")[0] if self.is_instance else self.full_name or self.name

    @property
    def workload_kind(self) -> str:
        """The kind of the synthetic workload."""
        if self.daemon_set_spec is not None:
            return "DaemonSet"
        return "ReplicaSet" if self.stateful_set_spec is None else "StatefulSet"

    def to_workload(self, owner: Mapping[str, Any]) -> dict[str, Any]:
        """Build the synthetic workload; `owner` must have metadata."""
        raw_replica_set = self.to_replica_set(owner)
        if self.daemon_set_spec is not None:
            spec = {key: raw_replica_set["spec"][key] for key in ("selector", "template")}
            return raw_replica_set | {"kind": "DaemonSet", "spec": {**spec, **self.daemon_set_spec}}
        if self.stateful_set_spec is None:
            return raw_replica_set
        return raw_replica_set | {
            "kind": "StatefulSet",
            "spec": {"podManagementPolicy": "Parallel", **raw_replica_set["spec"], **self.stateful_set_spec},
        }

    def to_budgets(self, raw_workload: Mapping[str, Any]) -> list[dict[str, Any]]:
        """Build the PDBs, with the same owner as the synthetic workload."""
        metadata = {key: raw_workload["metadata"][key] for key in ("namespace", "ownerReferences")}
        return [
            {
                "apiVersion": "policy/v1",
                "kind": "PodDisruptionBudget",
                "metadata": metadata | {"name": name},
                "spec": spec,
            }
            for name, spec in self.budgets.items()
        ]

    def to_replica_set(self, owner: Mapping[str, Any]) -> dict[str, Any]:
        """Build the synthetic ReplicaSet; `owner` must have metadata."""
        metadata = owner["metadata"]
        name = metadata.get("name") or str(metadata.get("generateName") or "").rstrip("-")
        owner_reference = {"apiVersion": owner["apiVersion"], "kind": owner["kind"], "name": name, "controller": True}
        workload_name = (self.full_name or f"{name}-{self.name or owner['kind']}").lower() if name else ""
        annotations = {
            MADE_OF if self.is_synthesized else HELD_AT: json.dumps(self.path),
            UNMODELED: "\n".join(self.unmodeled),
            UNMODELED_UPDATE: "\n".join(self.unmodeled_update),
            ROW_GAPS: "\n".join(self.row_gaps),
            ELASTIC: "true" if self.elastic else "",
            RECREATED: "true" if self.is_recreated else "",
            TEMPLATE_FROM: self.template_from,
            STRATEGY: self.strategy and msgspec.json.encode(self.strategy).decode(),
            RUNNING: self.running and msgspec.json.encode(self.running).decode(),
            RESOURCES_AT: self.resources_path and json.dumps(self.resources_path),
            **{key: mapping_at(metadata, "annotations").get(key) for key in sorted(DEPLOY_ANNOTATIONS)},
        }
        labels = {key: mapping_at(metadata, "labels").get(key) for key in _COPIED_LABELS}
        return {
            "apiVersion": "apps/v1",
            "kind": "ReplicaSet",
            "metadata": {
                "name": workload_name,
                "namespace": metadata.get("namespace"),
                "labels": {key: value for key, value in labels.items() if value},
                "annotations": {key: value for key, value in annotations.items() if value},
                "ownerReferences": [owner_reference],
            },
            "spec": {
                "replicas": self.replicas,
                "selector": {"matchLabels": mapping_at(self.data, "metadata").get("labels")},
                "template": {key: self.data[key] for key in ("metadata", "spec") if key in self.data},
            },
        }


class BadValueError(Exception):
    """The field at `path` in a custom resource is invalid."""

    def __init__(self, path: FieldPath, expected_description: str, actual_value: object) -> None:
        # A mapping or a list may hold credentials.
        is_described = actual_value is None or isinstance(actual_value, Mapping | list)
        actual_description = describe(actual_value) if is_described else repr(actual_value)
        super().__init__(f"expected {expected_description}, got {actual_description}")
        self.path = path


def parse_pod_count(raw_count: object, path: FieldPath) -> int:
    """Parse a replica count, which may be a string and defaults to 1.

    Raises:
        BadValueError: The value is not a count.
    """
    if raw_count is None:
        return 1
    if isinstance(raw_count, str) and raw_count.isascii() and raw_count.isdecimal() and len(raw_count) < 10:
        return int(raw_count)
    if isinstance(raw_count, int) and not isinstance(raw_count, bool) and raw_count >= 0:
        return raw_count
    raise BadValueError(path, "a number of pods", raw_count)


def embedded_template_path(obj: TopLevel) -> FieldPath | None:
    """Return the template's path in its custom resource, or None if the object is not synthetic."""
    annotations = obj.metadata.annotations
    path_annotation = annotations.get(HELD_AT) or annotations.get(MADE_OF)
    return None if path_annotation is None else tuple(json.loads(path_annotation))


def staged_strategy(obj: TopLevel) -> StagedStrategy | None:
    """Return the update strategy of the custom resource that a synthetic ReplicaSet stands for, if it has one."""
    annotation = obj.metadata.annotations.get(STRATEGY)
    return msgspec.json.decode(annotation, type=StagedStrategy) if annotation else None


def running_pods(obj: TopLevel) -> OperatorPods | None:
    """Return the pods that a synthetic workload replaces, or None if they are all those of its custom resource."""
    annotation = obj.metadata.annotations.get(RUNNING)
    return msgspec.json.decode(annotation, type=OperatorPods) if annotation else None


def resources_path(obj: TopLevel) -> FieldPath:
    """Return the field of a custom resource that sizes an assembled template's first container, if one does."""
    return tuple(json.loads(obj.metadata.annotations.get(RESOURCES_AT, "[]")))


def written_pod_field(obj: TopLevel, pod_path: FieldPath) -> FieldPath | None:
    """Return where the custom resource of a synthetic workload sets a field of its pods, if that is known."""
    if not has_synthesized_template(obj):
        return (*(embedded_template_path(obj) or ()), *pod_path)
    if (path := resources_path(obj)) and pod_path[:4] == ("spec", "containers", 0, "resources"):
        return (*path, *pod_path[4:])
    return None


def is_placeholder(obj: TopLevel) -> bool:
    """Return whether a synthetic workload stands for a custom resource without pods."""
    return embedded_template_path(obj) == PLACEHOLDER_PATH


def has_synthesized_template(obj: TopLevel) -> bool:
    """Return whether the object's template was assembled from other fields."""
    return MADE_OF in obj.metadata.annotations


def path_in_custom_resource(path: FieldPath, template_path: FieldPath) -> FieldPath:
    """Map a field of a synthetic ReplicaSet back to its custom resource."""
    if path[:2] == ("spec", "template"):
        return (*template_path, *path[2:])
    return path if path[:1] == ("metadata",) else template_path
