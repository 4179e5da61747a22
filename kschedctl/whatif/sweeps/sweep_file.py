"""Read sweep files: a base scenario, and the axes along which it varies."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from enum import StrEnum
from functools import cache
from itertools import product
from math import prod
from pathlib import Path
from typing import Any, BinaryIO, Final

from msgspec import Struct

from kschedctl.errors import InputError, KschedError, UsageError
from kschedctl.objects.meta import TopLevel
from kschedctl.objects.phrases import join_with_or
from kschedctl.simulation.api_state import ApiState
from kschedctl.sources.document import Document, load_document, raise_all
from kschedctl.sources.schema_validation import document_kind, packaged_schema, schema_errors
from kschedctl.whatif.changes.targets import find_nodes
from kschedctl.whatif.scenarios.scenario import (
    Scenario,
    load_scenarios,
    scenario_from_document,
    scenario_schema,
)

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

    def expand_axes(self, objects: Sequence[TopLevel]) -> list[Axis]:
        """Expand the axes for a cluster, whose nodes and labels supply the values of failure axes.

        Raises:
            InputError: An axis is invalid, for example because no node has its label.
            InputErrors: There are several such problems.
        """
        api_state = ApiState(objects)
        axes: list[Axis] = []
        problems: list[KschedError] = []
        for axis_index, data in enumerate(self.document.data["axes"]):
            kind = next(kind for kind in AxisKind if kind in data)
            try:
                axis_values = list(self._axis_values(kind, data[kind], api_state))
            except UsageError as error:
                place = self.document.place("axes", axis_index, kind)
                problems.append(InputError(error.message, place=place, hint=error.hint))
                continue
            if data.get("baseline"):
                axis_values.insert(0, AxisValue(BASELINE))
            name = data.get("name") or _default_axis_name(kind, data[kind])
            axes.append(Axis(name, kind, tuple(axis_values)))
            labels = Counter(axis_value.label for axis_value in axis_values)
            if duplicates := sorted(label for label, count in labels.items() if count > 1):
                place = self.document.place("axes", axis_index, kind)
                problems.append(InputError(f"duplicate value {duplicates[0]}", place=place))
        names = [axis.name for axis in axes]
        problems += [
            InputError(
                f"duplicate axis name {name!r}",
                place=self.document.place("axes", axis_index),
                hint="Set a different name on one of them.",
            )
            for axis_index, name in enumerate(names)
            if name in names[:axis_index]
        ]
        count = prod(len(axis.values) for axis in axes)
        if count > _MAX_SCENARIOS:
            text = f"the sweep has {count:,} scenarios; the limit is {_MAX_SCENARIOS:,}"
            problems.append(InputError(text, place=self.document.place("axes")))
        raise_all(problems)
        return axes

    def _axis_values(self, kind: AxisKind, data: Any, api_state: ApiState) -> Iterator[AxisValue]:
        context = self.base_scenario.context
        match kind:
            case AxisKind.LOSE_NODES:
                for node in find_nodes(api_state, data):
                    yield AxisValue(node.name, (("remove-node", node.name),), frozenset([node.name]))
            case AxisKind.LOSE_DOMAINS:
                for value, nodes in _nodes_by_label_value(api_state, data).items():
                    yield AxisValue(value, (("fail-domain", f"{data}={value}"),), frozenset(nodes))
            case AxisKind.ADD_NODES:
                for count in _expand_range(data["count"]):
                    added = (("add-node", f"{data['shape']}={count}"),) if count else ()
                    yield AxisValue(str(count), added)
            case AxisKind.WEIGHT:
                for weight in data["values"]:
                    yield AxisValue(str(weight), weights={data["plugin"]: weight})
            case AxisKind.SCHEDULERS:
                for entry in data:
                    yield AxisValue(
                        entry["name"],
                        scheduler=context.resolve_path(entry["file"]) if "file" in entry else None,
                    )
            case AxisKind.VERSIONS:
                for version in data:
                    yield AxisValue(version, version=version)
            case AxisKind.SEEDS:
                for seed in _expand_range(data):
                    yield AxisValue(str(seed), seed=seed)
            case AxisKind.RELEASES:
                for entry in data:
                    yield AxisValue(
                        entry["name"], manifests=tuple(map(context.resolve_path, entry["manifests"]))
                    )
            case AxisKind.CHANGES:
                for entry in data:
                    yield AxisValue(entry["name"], raw_changes(entry["changes"]))
            case AxisKind.SCENARIOS:
                for scenario in load_scenarios([context.resolve_path(path) for path in data]):
                    yield AxisValue(scenario.name, scenario=scenario)


def load_sweep(path: str, stdin: BinaryIO | None = None) -> SweepFile:
    """Read and validate a sweep file.

    Raises:
        InputError: The input has one problem.
        InputErrors: The input has several problems.
    """
    document = load_document(path, stdin)
    problems = list(_schema_errors(document))
    raise_all(sorted(problems, key=lambda problem: (problem.place.line or 0) if problem.place else 0))
    return SweepFile(scenario_from_document(document, Path(path).parent), document)


@cache
def sweep_schema() -> Mapping[str, Any]:
    """Return the JSON Schema of a sweep, including the fields that it shares with a scenario."""
    schema = packaged_schema("kschedctl.whatif.sweeps", "sweep.schema.json")
    scenario = scenario_schema()
    fields = scenario["properties"]
    schema["properties"] |= {name: fields[name] for name in _SCENARIO_FIELDS}
    schema["$defs"] |= scenario["$defs"] | {"changes": fields["changes"]}
    return schema


def combinations(axes: Sequence[Axis]) -> Iterator[tuple[AxisValue, ...]]:
    """Return the Cartesian product of the axes. The last axis varies fastest."""
    return product(*(axis.values for axis in axes))


def in_application_order(axes: Sequence[Axis], axis_values: Sequence[AxisValue]) -> list[AxisValue]:
    """Return the settings in the order in which to apply them.

    Failures come last, so that they also affect added nodes. A node that has already failed is skipped.
    A domain never is, because its failure also keeps autoscalers out.
    """
    pairs = sorted(
        zip(axes, axis_values, strict=True),
        key=lambda pair: (pair[0].kind.is_failure, pair[0].kind is AxisKind.LOSE_NODES),
    )
    ordered: list[AxisValue] = []
    for axis, axis_value in pairs:
        is_covered = axis_value.failed_nodes and any(
            axis_value.failed_nodes <= earlier.failed_nodes for earlier in ordered
        )
        if not (is_covered and (axis.kind is AxisKind.LOSE_NODES or axis_value in ordered)):
            ordered.append(axis_value)
    return ordered


def raw_changes(data: Sequence[Mapping[str, Any]]) -> tuple[RawChange, ...]:
    """Convert a file's list of changes to pairs of kind and argument."""
    return tuple(next(iter(change.items())) for change in data)


def _schema_errors(document: Document) -> Iterator[KschedError]:
    hint = (
        "Use `kschedctl gate` to run a Scenario." if document_kind(document) == "Scenario" else _HEADER_HINT
    )
    errors = list(schema_errors(document, "Sweep", sweep_schema(), hint))
    yield from errors
    if errors:
        return
    for axis_index, axis in enumerate(document.data["axes"]):
        given_kinds = [kind for kind in AxisKind if kind in axis]
        if len(given_kinds) != 1:
            got = f', got {" and ".join(given_kinds)}; start each with "- "' if given_kinds else ""
            text = f"expected one of {join_with_or(list(AxisKind))} per axis{got}"
            yield InputError(text, place=document.place("axes", axis_index))


def _default_axis_name(kind: AxisKind, data: Any) -> str:
    """Return the default name of an axis."""
    match kind:
        case AxisKind.LOSE_NODES:
            return "lost node"
        case AxisKind.LOSE_DOMAINS:
            return f"lost {data.rpartition('/')[2]}"
        case AxisKind.ADD_NODES:
            return f"nodes {data['shape']}"
        case AxisKind.WEIGHT:
            return f"weight of {data['plugin']}"
        case _:
            return kind.value.removesuffix("s")


def _nodes_by_label_value(api_state: ApiState, key: str) -> Mapping[str, Sequence[str]]:
    """Group node names by the value of a label, sorted by value."""
    domains: dict[str, list[str]] = {}
    for node in api_state.nodes:
        if key in node.metadata.labels:
            domains.setdefault(node.metadata.labels[key], []).append(node.name)
    if not domains:
        raise UsageError(f"no node has the label {key}")
    return dict(sorted(domains.items()))


def _expand_range(data: Sequence[int] | Mapping[str, int]) -> Sequence[int]:
    if isinstance(data, Mapping):
        if data["to"] < data["from"]:
            raise UsageError(f"the range from {data['from']} to {data['to']} is empty")
        return range(data["from"], data["to"] + 1, data.get("step", 1))
    return data
