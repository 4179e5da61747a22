"""Read scenario files and validate them against their schema."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Any, BinaryIO

from msgspec import Struct

from kschedctl.errors import InputError, KschedError, Place
from kschedctl.simulation.modes import EffectsModel, FailMode, RolloutMode
from kschedctl.sources.document import Document, load_documents, raise_all
from kschedctl.sources.schema_validation import packaged_schema, schema_errors
from kschedctl.whatif.changes.change_context import ChangeContext
from kschedctl.whatif.changes.change_text import describe_change_argument, parse_change
from kschedctl.whatif.changes.changes import Change
from kschedctl.whatif.scenarios.registry import expectation_types
from kschedctl.whatif.scenarios.values import (
    ALL,
    MANIFEST_PODS,
    CostExpectation,
    DrainableExpectation,
    Expectations,
    NodesNeededExpectation,
    OnNodesExpectation,
    PoolHeadroom,
    SpreadExpectation,
    UpgradableExpectation,
)

__all__ = [
    "ALL",
    "MANIFEST_PODS",
    "CostExpectation",
    "DrainableExpectation",
    "Expectations",
    "NodesNeededExpectation",
    "OnNodesExpectation",
    "PoolHeadroom",
    "Scenario",
    "ScenarioAutoscaling",
    "SpreadExpectation",
    "UpgradableExpectation",
    "load_scenarios",
    "scenario_from_document",
    "scenario_schema",
]

_HEADER_HINT = "A scenario begins with apiVersion: kschedctl.dev/v1alpha1 and kind: Scenario."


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

    def locate_field(self, *path: str | int) -> Place:
        """Return the source location of a field."""
        return self.document.place(*path)

    def parsed_changes(self) -> list[Change]:
        """Parse the changes.

        Raises:
            UsageError: A change is malformed.
            InputError: A file that it names is invalid.
        """
        changes: list[Change] = []
        for kind, argument in self.changes:
            if isinstance(argument, str):
                changes += parse_change(kind, argument, self.context)
            else:
                changes.append(self.context.patch(argument))
        return changes

    def change_texts(self) -> list[str]:
        """Describe the changes for a report."""
        return [
            describe_change_argument(kind, _change_argument_text(argument), self.context)
            for kind, argument in self.changes
        ]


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
            document_errors = list(_schema_errors(document))
            problems += document_errors
            if not document_errors:
                scenarios.append(scenario_from_document(document, Path(path).parent))
    raise_all(problems)
    return scenarios


def scenario_schema() -> dict[str, Any]:
    """Return the JSON Schema of a scenario."""
    return packaged_schema("kschedctl.whatif.scenarios", "scenario.schema.json")


def _schema_errors(document: Document) -> list[KschedError]:
    problems = schema_errors(document, "Scenario", scenario_schema(), _HEADER_HINT)
    return sorted(problems, key=lambda problem: (problem.place.line or 0) if problem.place else 0)


def scenario_from_document(document: Document, directory: Path) -> Scenario:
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
        cluster=tuple(context.resolve_path(path) for path in paths),
        manifests=tuple(context.resolve_path(path) for path in data.get("manifests") or []),
        namespace=data.get("namespace"),
        changes=tuple(next(iter(change.items())) for change in changes),
        context=context,
        preemption=data.get("preemption", True),
        single_pass=data.get("singlePass", False),
        effects=EffectsModel(data.get("effects", EffectsModel.IN_FLIGHT)),
        expectations=_parse_expectations(data.get("expectations") or {}, context),
        document=document,
        ignore_pending=data.get("ignorePending", False),
        allow_caveats=tuple(data.get("allowCaveats") or ()),
        autoscaling=ScenarioAutoscaling(
            data.get("autoscale"),
            *(
                context.resolve_path(data[key]) if data.get(key) else None
                for key in ("instanceTypes", "nodeGroups")
            ),
        ),
    )


def _parse_expectations(data: Mapping[str, Any], context: ChangeContext) -> Expectations:
    expectations = Expectations()
    for expectation in expectation_types().values():
        if expectation.key in data:
            expectations = expectation.add_to(expectations, data[expectation.key], context)
    return expectations


def _change_argument_text(argument: str | Mapping[str, Any]) -> str:
    if isinstance(argument, str):
        return argument
    metadata = argument.get("metadata")
    name = metadata.get("name") if isinstance(metadata, Mapping) else None
    return f"{argument.get('kind')}/{name}"
