"""Read scenario files and validate them against their schema."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from pathlib import Path
from typing import Any, BinaryIO

from msgspec import Struct, field

from kschedctl.errors import InputError, KschedError, Place
from kschedctl.simulation.modes import EffectsModel, FailMode, RolloutMode
from kschedctl.sources.document import Document, load_documents, raise_all
from kschedctl.sources.own_files import packaged_schema, problems_of
from kschedctl.whatif.changes.change_context import ChangeContext
from kschedctl.whatif.changes.change_text import parse_change, told_change
from kschedctl.whatif.changes.changes import AddNode, Change
from kschedctl.whatif.fleet.catalogue import Catalogue

_HEAD = "A scenario begins with apiVersion: kschedctl.dev/v1alpha1 and kind: Scenario."
ALL = "all"
MANIFESTS = "manifests"


class OnNodes(Struct, frozen=True):
    """Expect all pods of a workload to run on the selected nodes."""

    workload: str
    nodes: str


class Spread(Struct, frozen=True):
    """Expect the pods of a workload to be spread over a node label."""

    workload: str
    over: str
    max_skew: int | None = None
    min_domains: int | None = None


class Drainable(Struct, frozen=True):
    """Expect that nodes can be drained, separately or together."""

    nodes: str
    together: bool = False


class Upgradable(Struct, frozen=True):
    """Expect that the selected nodes can be upgraded. None stands for the platform's default."""

    nodes: str
    max_surge: int | str | None = None
    max_unavailable: int | str | None = None


class NodesNeeded(Struct, frozen=True):
    """Expect that all pods fit with at most this many added nodes.

    `shape` uses the `--add-node` syntax. `loaded` is the parsed shape, if it was read in advance.
    """

    shape: str
    at_most: int
    context: ChangeContext
    loaded: AddNode | None = None


class Cost(Struct, frozen=True):
    """Expect that all pods fit with added catalogue nodes that cost at most this much per hour.

    `loaded` is the catalogue, if it was read in advance.
    """

    catalogue: str
    at_most: float
    loaded: Catalogue | None = None


class PoolHeadroom(Struct, frozen=True):
    """The percentage of a resource that must stay free on the nodes of a selector. `path` locates it in the file."""

    nodes: str
    resource: str
    percent: float
    path: tuple[str | int, ...]


class Expectations(Struct, frozen=True):
    """A scenario's expectations. Those left at their defaults are not checked.

    Attributes:
        schedulable: The pods that must be scheduled: `all`, `manifests` or a list of workloads.
        max_pending: The maximum number of pending pods.
        no_preemption: No pod may be preempted.
        on_nodes: Where workloads must run.
        spread: How workloads must be spread.
        headroom: The percentage of each resource that must stay free.
        survives_nodes: How many simultaneous node failures the cluster must survive.
        survives_zones: How many simultaneous zone failures the cluster must survive.
        drainable: The nodes that must be drainable.
        nodes_needed: The maximum number of nodes to add.
        cost: The maximum cost of the nodes to add.
        no_unread: The manifests may have no unknown fields or unsupported API versions.
        fail_mode: What happens to the nodes that `survives` fails.
        pool_headroom: Headroom on selected nodes.
        upgradable: The node pools that must be upgradable.
        max_new_nodes: The maximum number of nodes that autoscalers may add.
    """

    schedulable: str | tuple[str, ...] = ()
    max_pending: int | None = None
    no_preemption: bool = False
    on_nodes: tuple[OnNodes, ...] = ()
    spread: tuple[Spread, ...] = ()
    headroom: Mapping[str, float] = field(default_factory=dict)
    survives_nodes: int = 0
    survives_zones: int = 0
    drainable: Drainable | None = None
    nodes_needed: NodesNeeded | None = None
    cost: Cost | None = None
    no_unread: bool = False
    fail_mode: FailMode = FailMode.GONE
    pool_headroom: tuple[PoolHeadroom, ...] = ()
    upgradable: Upgradable | None = None
    max_new_nodes: int | None = None

    @property
    def drains(self) -> bool:
        """Whether checking them evicts pods, so that PDBs matter."""
        return self.drainable is not None or self.upgradable is not None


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
    schedulable = data.get("schedulable") or ()
    survives = data.get("survives") or {}
    needed, cost = data.get("nodesNeeded"), data.get("cost")
    return Expectations(
        schedulable=schedulable if isinstance(schedulable, str) else tuple(schedulable),
        max_new_nodes=data.get("maxNewNodes"),
        max_pending=data.get("maxPending"),
        no_preemption=data.get("noPreemption", False),
        on_nodes=tuple(OnNodes(item["workload"], item["nodes"]) for item in data.get("onNodes") or ()),
        spread=tuple(
            Spread(item["workload"], item["over"], item.get("maxSkew"), item.get("minDomains"))
            for item in data.get("spread") or ()
        ),
        pool_headroom=tuple(_headroom(data.get("headroom") or {})),
        fail_mode=context.fail_mode if survives else FailMode.GONE,
        survives_nodes=survives.get("nodes", 0),
        survives_zones=survives.get("zones", 0),
        drainable=_drainable(data.get("drainable")),
        upgradable=_upgradable(data.get("upgradable")),
        nodes_needed=NodesNeeded(needed["shape"], needed["atMost"], context) if needed else None,
        cost=Cost(context.path(cost["catalogue"]), float(cost["atMost"])) if cost else None,
        no_unread=data.get("noUnread", False),
    )


def _headroom(data: Mapping[str, str] | list[Mapping[str, str]]) -> Iterator[PoolHeadroom]:
    for index, entry in enumerate(data if isinstance(data, list) else [data]):
        for resource, share in entry.items():
            if resource != "nodes":
                path = (index, resource) if isinstance(data, list) else (resource,)
                yield PoolHeadroom(entry.get("nodes", ""), resource, float(share.removesuffix("%")), path)


def _drainable(data: str | Mapping[str, Any] | None) -> Drainable | None:
    if data is None:
        return None
    return Drainable(data) if isinstance(data, str) else Drainable(data["nodes"], data.get("together", False))


def _upgradable(data: str | Mapping[str, Any] | None) -> Upgradable | None:
    if isinstance(data, Mapping):
        return Upgradable(data["nodes"], data.get("maxSurge"), data.get("maxUnavailable"))
    return None if data is None else Upgradable(data)


def _reference(what: str | Mapping[str, Any]) -> str:
    if isinstance(what, str):
        return what
    metadata = what.get("metadata")
    name = metadata.get("name") if isinstance(metadata, Mapping) else None
    return f"{what.get('kind')}/{name}"
