"""Read sweep files: a base scenario, and the axes along which it varies."""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Iterator, Mapping, Sequence
from enum import StrEnum
from functools import cache
from itertools import product
from math import prod
from pathlib import Path
from typing import Any, BinaryIO, Final

from msgspec import Struct

from kschedctl.errors import InputError, KschedError, UsageError
from kschedctl.objects.grouping import group_pairs
from kschedctl.objects.node import Node
from kschedctl.objects.nodes.node_selection import select_nodes
from kschedctl.objects.text.phrases import join_with_or
from kschedctl.sources.parsing.document import Document, load_document, raise_all
from kschedctl.sources.parsing.schema_validation import document_kind, packaged_schema, schema_errors
from kschedctl.whatif.scenarios.scenario import Scenario, load_scenarios, scenario_from_document, scenario_schema

_HEADER_HINT: Final = "A sweep begins with apiVersion: kschedctl.dev/v1alpha1 and kind: Sweep."
_MAX_SCENARIOS: Final = 100_000
BASELINE: Final = "none"
"""The axis value that changes nothing."""
_SCENARIO_FIELDS: Final = (
    "description",
    "cluster",
    "manifests",
    "namespace",
    "rollout",
    "changes",
    "failMode",
    "ignorePending",
    "allowCaveats",
    "autoscale",
    "instanceTypes",
    "nodeGroups",
    "preemption",
    "effects",
    "singlePass",
    "expectations",
)
"""The fields that a sweep shares with a scenario."""

RawChange = tuple[str, str | Mapping[str, Any]]
"""A change's kind, and its argument or inline patch."""


class AxisKind(StrEnum):
    """What varies along an axis."""

    LOSE_NODES = "loseNodes"
    LOSE_DOMAINS = "loseDomains"
    ADD_NODES = "addNodes"
    WEIGHT = "weight"
    SCHEDULERS = "schedulers"
    VERSIONS = "versions"
    SEEDS = "seeds"
    RELEASES = "releases"
    CHANGES = "changes"
    SCENARIOS = "scenarios"

    @property
    def is_failure(self) -> bool:
        """Whether the axis fails nodes. Failures are applied after all other changes."""
        return self in (AxisKind.LOSE_NODES, AxisKind.LOSE_DOMAINS)

    @property
    def may_change_nodes(self) -> bool:
        """Whether its values can add or remove nodes before any failure."""
        return self in (AxisKind.ADD_NODES, AxisKind.RELEASES, AxisKind.CHANGES, AxisKind.SCENARIOS)


class AxisValue(Struct, frozen=True):
    """One value of an axis, and its effect on the base scenario.

    Attributes:
        label: Its name in reports.
        changes: Changes to add.
        failed_nodes: The nodes that fail, for a failure axis.
        manifests: Resolved manifest paths to add.
        scheduler: A scheduler configuration file to use.
        version: A kube-scheduler version to use.
        weights: Score weight overrides by plugin name.
        seed: A seed for random tie-breaking.
        scenario: A scenario to merge in.
    """

    label: str
    changes: tuple[RawChange, ...] = ()
    failed_nodes: frozenset[str] = frozenset()
    manifests: tuple[str, ...] = ()
    scheduler: str | None = None
    version: str | None = None
    weights: Mapping[str, int] = {}
    seed: int | None = None
    scenario: Scenario | None = None


class Axis(Struct, frozen=True):
    """A named axis with its values in order."""

    name: str
    kind: AxisKind
    values: tuple[AxisValue, ...]


class SweepFile(Struct, frozen=True):
    """A parsed sweep: the base scenario and the source document."""

    base_scenario: Scenario
    document: Document

    def expand_axes(self, nodes_after: Callable[[Sequence[Axis]], list[Node]]) -> list[Axis]:
        """Expand the axes. `nodes_after` gets all but the failure axes, and returns the nodes that can fail.

        Raises:
            InputError: An axis is invalid, for example because no node has its label.
            InputErrors: There are several such problems.
        """
        axes_by_index: dict[int, Axis] = {}
        input_errors: list[KschedError] = []
        raw_axes = self.document.data["axes"]
        kinds = [next(axis_kind for axis_kind in AxisKind if axis_kind in raw_axis) for raw_axis in raw_axes]
        nodes: list[Node] = []
        for axis_index, axis_kind in sorted(enumerate(kinds), key=lambda pair: pair[1].is_failure):
            raw_axis = raw_axes[axis_index]
            if axis_kind.is_failure and not nodes:
                other_axes = list(axes_by_index.values())
                nodes = nodes_after(other_axes if _scenario_count(other_axes) <= _MAX_SCENARIOS else [])
            try:
                axis_values = list(self._axis_values(axis_kind, raw_axis[axis_kind], nodes))
            except UsageError as error:
                source_location = self.document.place("axes", axis_index, axis_kind)
                input_errors.append(InputError(error.message, place=source_location, hint=error.hint))
                continue
            if raw_axis.get("baseline"):
                axis_values.insert(0, AxisValue(BASELINE))
            axis_name = raw_axis.get("name") or _default_axis_name(axis_kind, raw_axis[axis_kind])
            axes_by_index[axis_index] = Axis(axis_name, axis_kind, tuple(axis_values))
            count_by_label = Counter(axis_value.label for axis_value in axis_values)
            if duplicate_labels := sorted(label for label, count in count_by_label.items() if count > 1):
                source_location = self.document.place("axes", axis_index, axis_kind)
                input_errors.append(InputError(f"duplicate value {duplicate_labels[0]}", place=source_location))
        axes = [axes_by_index[axis_index] for axis_index in sorted(axes_by_index)]
        axis_names = [axis.name for axis in axes]
        input_errors += [
            InputError(
                f"duplicate axis name {axis_name!r}",
                place=self.document.place("axes", axis_index),
                hint="Set a different name on one of them.",
            )
            for axis_index, axis_name in enumerate(axis_names)
            if axis_name in axis_names[:axis_index]
        ]
        count = _scenario_count(axes)
        if count > _MAX_SCENARIOS:
            error_message = f"the sweep has {count:,} scenarios; the limit is {_MAX_SCENARIOS:,}"
            input_errors.append(InputError(error_message, place=self.document.place("axes")))
        raise_all(input_errors)
        return axes

    def _axis_values(self, axis_kind: AxisKind, axis_spec: Any, nodes: list[Node]) -> Iterator[AxisValue]:
        context = self.base_scenario.context
        match axis_kind:
            case AxisKind.LOSE_NODES:
                for name in sorted({node.name for node in select_nodes(nodes, axis_spec)}):
                    yield AxisValue(name, (("remove-node", name),), frozenset([name]))
            case AxisKind.LOSE_DOMAINS:
                for label_value, names in _nodes_by_label_value(nodes, axis_spec).items():
                    yield AxisValue(label_value, (("fail-domain", f"{axis_spec}={label_value}"),), frozenset(names))
            case AxisKind.ADD_NODES:
                for added_node_count in _expand_range(axis_spec["count"]):
                    change = ("add-node", f"{axis_spec['shape']}={added_node_count}")
                    yield AxisValue(str(added_node_count), (change,) if added_node_count else ())
            case AxisKind.WEIGHT:
                for weight in axis_spec["values"]:
                    yield AxisValue(str(weight), weights={axis_spec["plugin"]: weight})
            case AxisKind.SCHEDULERS:
                for axis_entry in axis_spec:
                    path = context.resolve_path(axis_entry["file"]) if "file" in axis_entry else None
                    yield AxisValue(axis_entry["name"], scheduler=path)
            case AxisKind.VERSIONS:
                for version in axis_spec:
                    yield AxisValue(version, version=version)
            case AxisKind.SEEDS:
                for seed in _expand_range(axis_spec):
                    yield AxisValue(str(seed), seed=seed)
            case AxisKind.RELEASES:
                for axis_entry in axis_spec:
                    yield AxisValue(
                        axis_entry["name"], manifests=tuple(map(context.resolve_path, axis_entry["manifests"]))
                    )
            case AxisKind.CHANGES:
                for axis_entry in axis_spec:
                    yield AxisValue(axis_entry["name"], raw_changes(axis_entry["changes"]))
            case AxisKind.SCENARIOS:
                for scenario in load_scenarios([context.resolve_path(path) for path in axis_spec]):
                    yield AxisValue(scenario.name, scenario=scenario)


def _scenario_count(axes: Sequence[Axis]) -> int:
    return prod(len(axis.values) for axis in axes)


def load_sweep(path: str, stdin: BinaryIO | None = None) -> SweepFile:
    """Read and validate a sweep file.

    Raises:
        InputError: The input has one problem.
        InputErrors: The input has several problems.
    """
    document = load_document(path, stdin)
    input_errors = list(_schema_errors(document))
    raise_all(sorted(input_errors, key=lambda input_error: (input_error.place.line or 0) if input_error.place else 0))
    return SweepFile(scenario_from_document(document, Path(path).parent), document)


@cache
def sweep_schema() -> Mapping[str, Any]:
    """Return the JSON Schema of a sweep, including the fields that it shares with a scenario."""
    schema = packaged_schema("kschedctl.whatif.sweeps", "sweep.schema.json")
    scenario = scenario_schema()
    scenario_properties = scenario["properties"]
    schema["properties"] |= {field_name: scenario_properties[field_name] for field_name in _SCENARIO_FIELDS}
    schema["$defs"] |= scenario["$defs"] | {"changes": scenario_properties["changes"]}
    return schema


def combinations(axes: Sequence[Axis]) -> Iterator[tuple[AxisValue, ...]]:
    """Return the Cartesian product of the axes. The last axis varies fastest."""
    return product(*(axis.values for axis in axes))


def in_application_order(axes: Sequence[Axis], axis_values: Sequence[AxisValue]) -> list[AxisValue]:
    """Return the settings in the order in which to apply them.

    Failures come last, so that they also affect added nodes. A node that has already failed is skipped.
    A domain never is, because its failure also keeps autoscalers out.
    """
    axis_value_pairs = sorted(
        zip(axes, axis_values, strict=True),
        key=lambda axis_and_value: (axis_and_value[0].kind.is_failure, axis_and_value[0].kind is AxisKind.LOSE_NODES),
    )
    ordered_values: list[AxisValue] = []
    for axis, axis_value in axis_value_pairs:
        is_covered = axis_value.failed_nodes and any(
            axis_value.failed_nodes <= earlier_value.failed_nodes for earlier_value in ordered_values
        )
        if not (is_covered and (axis.kind is AxisKind.LOSE_NODES or axis_value in ordered_values)):
            ordered_values.append(axis_value)
    return ordered_values


def raw_changes(change_entries: Sequence[Mapping[str, Any]]) -> tuple[RawChange, ...]:
    """Convert a file's list of changes to pairs of kind and argument."""
    return tuple(next(iter(change.items())) for change in change_entries)


def _schema_errors(document: Document) -> Iterator[KschedError]:
    hint = "Use `kschedctl gate` to run a Scenario." if document_kind(document) == "Scenario" else _HEADER_HINT
    errors = list(schema_errors(document, "Sweep", sweep_schema(), hint))
    yield from errors
    if errors:
        return
    for axis_index, axis in enumerate(document.data["axes"]):
        given_kinds = [axis_kind for axis_kind in AxisKind if axis_kind in axis]
        if len(given_kinds) != 1:
            given_kinds_text = f', got {" and ".join(given_kinds)}; start each with "- "' if given_kinds else ""
            error_message = f"expected one of {join_with_or(list(AxisKind))} per axis{given_kinds_text}"
            yield InputError(error_message, place=document.place("axes", axis_index))


def _default_axis_name(axis_kind: AxisKind, axis_spec: Any) -> str:
    """Return the default name of an axis."""
    match axis_kind:
        case AxisKind.LOSE_NODES:
            return "lost node"
        case AxisKind.LOSE_DOMAINS:
            return f"lost {axis_spec.rpartition('/')[2]}"
        case AxisKind.ADD_NODES:
            return f"nodes {axis_spec['shape']}"
        case AxisKind.WEIGHT:
            return f"weight of {axis_spec['plugin']}"
        case _:
            return axis_kind.value.removesuffix("s")


def _nodes_by_label_value(nodes: list[Node], label_key: str) -> Mapping[str, Sequence[str]]:
    """Group node names by the value of a label, sorted by value."""
    labeled_nodes = (node for node in nodes if label_key in node.metadata.labels)
    nodes_by_domain = group_pairs((node.metadata.labels[label_key], node.name) for node in labeled_nodes)
    if not nodes_by_domain:
        raise UsageError(f"no node has the label {label_key}")
    return dict(sorted(nodes_by_domain.items()))


def _expand_range(range_or_list: Sequence[int] | Mapping[str, int]) -> Sequence[int]:
    if isinstance(range_or_list, Mapping):
        if range_or_list["to"] < range_or_list["from"]:
            raise UsageError(f"the range from {range_or_list['from']} to {range_or_list['to']} is empty")
        return range(range_or_list["from"], range_or_list["to"] + 1, range_or_list.get("step", 1))
    return range_or_list
