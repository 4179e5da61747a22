"""Read scenario files and validate them against their schema."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Any, BinaryIO

from msgspec import Struct

from kschedctl.errors import InputError, KschedError, Place
from kschedctl.simulation.modes import EffectsModel, FailMode, RolloutMode
from kschedctl.sources.document import Document, load_documents, raise_all
from kschedctl.sources.own_files import packaged_schema, problems_of
from kschedctl.whatif.changes.change_context import ChangeContext
from kschedctl.whatif.changes.change_text import parse_change, told_change
from kschedctl.whatif.changes.changes import Change
from kschedctl.whatif.scenarios.registry import expectation_types
from kschedctl.whatif.scenarios.values import (
    ALL,
    MANIFESTS,
    Cost,
    Drainable,
    Expectations,
    NodesNeeded,
    OnNodes,
    PoolHeadroom,
    Spread,
    Upgradable,
)

__all__ = [
    "ALL",
    "MANIFESTS",
    "Cost",
    "Drainable",
    "Expectations",
    "NodesNeeded",
    "OnNodes",
    "PoolHeadroom",
    "Scenario",
    "ScenarioAutoscaling",
    "Spread",
    "Upgradable",
    "load_scenarios",
    "scenario_of",
    "scenario_schema",
]

_HEAD = "A scenario begins with apiVersion: kschedctl.dev/v1alpha1 and kind: Scenario."


class ScenarioAutoscaling(Struct, frozen=True):
    """The keys `autoscale`, `instanceTypes` and `nodeGroups`. None leaves a setting to the caller."""

    enabled: bool | None = None
    instance_types: str | None = None
    node_groups: str | None = None


class Scenario(Struct, frozen=True):
    """A parsed scenario.

    Attributes:
        name: Its name in reports.
        description: Its description.
        cluster: The cluster paths, or empty for the caller's cluster.
        manifests: The manifest paths.
        namespace: The namespace for manifest objects that have none.
        changes: The kind and argument of each change. An inline patch is a mapping.
        context: The settings for parsing the changes.
        preemption: Whether pods may preempt others.
        single_pass: Try each pod only once.
        effects: How long evicted pods hold their resources.
        expectations: The expectations to check.
        document: The source document.
        ignore_pending: Keep pods that were already pending out of the verdict.
        allow_caveats: The ids of the caveats that strict mode accepts.
        autoscaling: The settings for node autoscalers.
    """

    name: str
    description: str
    cluster: tuple[str, ...]
    manifests: tuple[str, ...]
    namespace: str | None
    changes: tuple[tuple[str, str | Mapping[str, Any]], ...]
    context: ChangeContext
    preemption: bool
    single_pass: bool
    effects: EffectsModel
    expectations: Expectations
    document: Document
    ignore_pending: bool = False
    allow_caveats: tuple[str, ...] = ()
    autoscaling: ScenarioAutoscaling = ScenarioAutoscaling()

    @property
    def rollout(self) -> RolloutMode:
        """What happens to the running pods of workloads that the manifests update."""
        return self.context.rollout

    def place(self, *path: str | int) -> Place:
        """Return the source location of a field."""
        return self.document.place(*path)

    def parsed_changes(self) -> list[Change]:
        """Parse the changes.

        Raises:
            UsageError: A change is malformed.
            InputError: A file that it names is invalid.
        """
        changes: list[Change] = []
        for kind, what in self.changes:
            if isinstance(what, str):
                changes += parse_change(kind, what, self.context)
            else:
                changes.append(self.context.patch(what))
        return changes

    def change_texts(self) -> list[str]:
        """Describe the changes for a report."""
        return [told_change(kind, _reference(what), self.context) for kind, what in self.changes]


def load_scenarios(paths: Sequence[str], stdin: BinaryIO | None = None) -> list[Scenario]:
    """Read scenario files, each with one or more documents.

    Raises:
        InputError: The input has one problem.
        InputErrors: The input has several problems.
    """
    scenarios: list[Scenario] = []
    problems: list[KschedError] = []
    for path in paths:
        try:
            documents = load_documents(path, stdin)
        except KschedError as error:
            problems.append(error)
            continue
        if not documents:
            problems.append(InputError("contains no scenarios", place=Place(file=path)))
        for document in documents:
            found = list(_problems(document))
            problems += found
            if not found:
                scenarios.append(scenario_of(document, Path(path).parent))
    raise_all(problems)
    return scenarios


def scenario_schema() -> dict[str, Any]:
    """Return the JSON Schema of a scenario."""
    return packaged_schema("kschedctl.whatif.scenarios", "scenario.schema.json")


def _problems(document: Document) -> list[KschedError]:
    problems = problems_of(document, "Scenario", scenario_schema(), _HEAD)
    return sorted(problems, key=lambda problem: (problem.place.line or 0) if problem.place else 0)


def scenario_of(document: Document, directory: Path) -> Scenario:
    """Build a scenario from a validated document, resolving paths against `directory`."""
    data = document.data
    context = ChangeContext(
        directory=directory,
        fail_mode=FailMode(data.get("failMode", FailMode.GONE)),
        rollout=RolloutMode(data.get("rollout", RolloutMode.ROLLING)),
        namespace=data.get("namespace"),
    )
    cluster = data.get("cluster") or []
    paths = [cluster] if isinstance(cluster, str) else cluster
    changes = [
        *([{"replicas": data["replicas"]}] if "replicas" in data else []),
        *(data.get("changes") or []),
    ]
    return Scenario(
        name=data["metadata"]["name"],
        description=data.get("description", ""),
        cluster=tuple(context.path(path) for path in paths),
        manifests=tuple(context.path(path) for path in data.get("manifests") or []),
        namespace=data.get("namespace"),
        changes=tuple(next(iter(change.items())) for change in changes),
        context=context,
        preemption=data.get("preemption", True),
        single_pass=data.get("singlePass", False),
        effects=EffectsModel(data.get("effects", EffectsModel.IN_FLIGHT)),
        expectations=_expectations(data.get("expectations") or {}, context),
        document=document,
        ignore_pending=data.get("ignorePending", False),
        allow_caveats=tuple(data.get("allowCaveats") or ()),
        autoscaling=ScenarioAutoscaling(
            data.get("autoscale"),
            *(context.path(data[key]) if data.get(key) else None for key in ("instanceTypes", "nodeGroups")),
        ),
    )


def _expectations(data: Mapping[str, Any], context: ChangeContext) -> Expectations:
    expectations = Expectations()
    for expectation in expectation_types().values():
        if expectation.key in data:
            expectations = expectation.add_to(expectations, data[expectation.key], context)
    return expectations


def _reference(what: str | Mapping[str, Any]) -> str:
    if isinstance(what, str):
        return what
    metadata = what.get("metadata")
    name = metadata.get("name") if isinstance(metadata, Mapping) else None
    return f"{what.get('kind')}/{name}"
