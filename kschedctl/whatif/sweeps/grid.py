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
from kschedctl.objects.phrases import either
from kschedctl.simulation.world import World
from kschedctl.sources.document import Document, load_document, raise_all
from kschedctl.sources.own_files import kind_of, packaged_schema, problems_of
from kschedctl.whatif.changes.targets import find_nodes
from kschedctl.whatif.scenarios.scenario import Scenario, load_scenarios, scenario_of, scenario_schema

_HEAD: Final = "A sweep begins with apiVersion: kschedctl.dev/v1alpha1 and kind: Sweep."
_MOST_SCENARIOS: Final = 100_000
BASELINE: Final = "none"
"""The axis value that changes nothing."""
_SHARED: Final = (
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

WrittenChange = tuple[str, str | Mapping[str, Any]]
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
    def is_loss(self) -> bool:
        """Whether the axis fails nodes. Failures are applied after all other changes."""
        return self in (AxisKind.LOSE_NODES, AxisKind.LOSE_DOMAINS)


class Setting(Struct, frozen=True):
    """One value of an axis, and its effect on the base scenario.

    Attributes:
        label: Its name in reports.
        changes: Changes to add.
        lost: The nodes that fail, for a failure axis.
        manifests: Resolved manifest paths to add.
        scheduler: A scheduler configuration file to use.
        version: A kube-scheduler version to use.
        weights: Score weight overrides by plugin name.
        seed: A seed for random tie-breaking.
        scenario: A scenario to merge in.
    """

    label: str
    changes: tuple[WrittenChange, ...] = ()
    lost: frozenset[str] = frozenset()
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
    settings: tuple[Setting, ...]


class SweepFile(Struct, frozen=True):
    """A parsed sweep: the base scenario and the source document."""

    base: Scenario
    document: Document

    def axes(self, objects: Sequence[TopLevel]) -> list[Axis]:
        """Expand the axes for a cluster, whose nodes and labels supply the values of failure axes.

        Raises:
            InputError: An axis is invalid, for example because no node has its label.
            InputErrors: There are several such problems.
        """
        world = World(objects)
        axes: list[Axis] = []
        problems: list[KschedError] = []
        for at, data in enumerate(self.document.data["axes"]):
            kind = next(kind for kind in AxisKind if kind in data)
            try:
                settings = list(self._settings(kind, data[kind], world))
            except UsageError as error:
                place = self.document.place("axes", at, kind)
                problems.append(InputError(error.message, place=place, hint=error.hint))
                continue
            if data.get("baseline"):
                settings.insert(0, Setting(BASELINE))
            name = data.get("name") or _name(kind, data[kind])
            axes.append(Axis(name, kind, tuple(settings)))
            labels = Counter(setting.label for setting in settings)
            if twice := sorted(label for label, count in labels.items() if count > 1):
                place = self.document.place("axes", at, kind)
                problems.append(InputError(f"duplicate value {twice[0]}", place=place))
        names = [axis.name for axis in axes]
        problems += [
            InputError(
                f"duplicate axis name {name!r}",
                place=self.document.place("axes", at),
                hint="Set a different name on one of them.",
            )
            for at, name in enumerate(names)
            if name in names[:at]
        ]
        count = prod(len(axis.settings) for axis in axes)
        if count > _MOST_SCENARIOS:
            text = f"the sweep has {count:,} scenarios; the limit is {_MOST_SCENARIOS:,}"
            problems.append(InputError(text, place=self.document.place("axes")))
        raise_all(problems)
        return axes

    def _settings(self, kind: AxisKind, data: Any, world: World) -> Iterator[Setting]:
        context = self.base.context
        match kind:
            case AxisKind.LOSE_NODES:
                for node in find_nodes(world, data):
                    yield Setting(node.name, (("remove-node", node.name),), frozenset([node.name]))
            case AxisKind.LOSE_DOMAINS:
                for value, nodes in _domains(world, data).items():
                    yield Setting(value, (("fail-domain", f"{data}={value}"),), frozenset(nodes))
            case AxisKind.ADD_NODES:
                for count in _numbers(data["count"]):
                    added = (("add-node", f"{data['shape']}={count}"),) if count else ()
                    yield Setting(str(count), added)
            case AxisKind.WEIGHT:
                for weight in data["values"]:
                    yield Setting(str(weight), weights={data["plugin"]: weight})
            case AxisKind.SCHEDULERS:
                for one in data:
                    yield Setting(one["name"], scheduler=context.path(one["file"]) if "file" in one else None)
            case AxisKind.VERSIONS:
                for version in data:
                    yield Setting(version, version=version)
            case AxisKind.SEEDS:
                for seed in _numbers(data):
                    yield Setting(str(seed), seed=seed)
            case AxisKind.RELEASES:
                for one in data:
                    yield Setting(one["name"], manifests=tuple(map(context.path, one["manifests"])))
            case AxisKind.CHANGES:
                for one in data:
                    yield Setting(one["name"], changes_of(one["changes"]))
            case AxisKind.SCENARIOS:
                for scenario in load_scenarios([context.path(path) for path in data]):
                    yield Setting(scenario.name, scenario=scenario)


def load_sweep(path: str, stdin: BinaryIO | None = None) -> SweepFile:
    """Read and validate a sweep file.

    Raises:
        InputError: The input has one problem.
        InputErrors: The input has several problems.
    """
    document = load_document(path, stdin)
    problems = list(_problems(document))
    raise_all(sorted(problems, key=lambda problem: (problem.place.line or 0) if problem.place else 0))
    return SweepFile(scenario_of(document, Path(path).parent), document)


@cache
def sweep_schema() -> Mapping[str, Any]:
    """Return the JSON Schema of a sweep, including the fields that it shares with a scenario."""
    schema = packaged_schema("kschedctl.whatif.sweeps", "sweep.schema.json")
    scenario = scenario_schema()
    fields = scenario["properties"]
    schema["properties"] |= {name: fields[name] for name in _SHARED}
    schema["$defs"] |= scenario["$defs"] | {"changes": fields["changes"]}
    return schema


def combinations(axes: Sequence[Axis]) -> Iterator[tuple[Setting, ...]]:
    """Return the Cartesian product of the axes. The last axis varies fastest."""
    return product(*(axis.settings for axis in axes))


def in_order(axes: Sequence[Axis], settings: Sequence[Setting]) -> list[Setting]:
    """Return the settings in the order in which to apply them.

    Failures come last, so that they also affect added nodes. A node that has already failed is skipped.
    A domain never is, because its failure also keeps autoscalers out.
    """
    pairs = sorted(
        zip(axes, settings, strict=True),
        key=lambda pair: (pair[0].kind.is_loss, pair[0].kind is AxisKind.LOSE_NODES),
    )
    ordered: list[Setting] = []
    for axis, setting in pairs:
        is_covered = setting.lost and any(setting.lost <= earlier.lost for earlier in ordered)
        if not (is_covered and (axis.kind is AxisKind.LOSE_NODES or setting in ordered)):
            ordered.append(setting)
    return ordered


def changes_of(data: Sequence[Mapping[str, Any]]) -> tuple[WrittenChange, ...]:
    """Convert a file's list of changes to pairs of kind and argument."""
    return tuple(next(iter(change.items())) for change in data)


def _problems(document: Document) -> Iterator[KschedError]:
    hint = "Use `kschedctl gate` to run a Scenario." if kind_of(document) == "Scenario" else _HEAD
    broken = list(problems_of(document, "Sweep", sweep_schema(), hint))
    yield from broken
    if broken:
        return
    for at, axis in enumerate(document.data["axes"]):
        given = [kind for kind in AxisKind if kind in axis]
        if len(given) != 1:
            got = f', got {" and ".join(given)}; start each with "- "' if given else ""
            text = f"expected one of {either(list(AxisKind))} per axis{got}"
            yield InputError(text, place=document.place("axes", at))


def _name(kind: AxisKind, data: Any) -> str:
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


def _domains(world: World, key: str) -> Mapping[str, Sequence[str]]:
    """Group node names by the value of a label, sorted by value."""
    domains: dict[str, list[str]] = {}
    for node in world.nodes:
        if key in node.metadata.labels:
            domains.setdefault(node.metadata.labels[key], []).append(node.name)
    if not domains:
        raise UsageError(f"no node has the label {key}")
    return dict(sorted(domains.items()))


def _numbers(data: Sequence[int] | Mapping[str, int]) -> Sequence[int]:
    if isinstance(data, Mapping):
        if data["to"] < data["from"]:
            raise UsageError(f"the range from {data['from']} to {data['to']} is empty")
        return range(data["from"], data["to"] + 1, data.get("step", 1))
    return data
