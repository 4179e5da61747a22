"""Build the candidates, the pods to evaluate, from manifests or cluster workloads."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from itertools import groupby
from typing import TYPE_CHECKING

from msgspec import Struct
from msgspec.structs import replace

from kschedctl.admission.invalid import Invalid
from kschedctl.cluster.store import ObjectStore
from kschedctl.errors import InputError, KschedError, Place
from kschedctl.objects.apps import DaemonSet
from kschedctl.objects.kinds import BY_TYPE, is_upstream_group
from kschedctl.objects.meta import TopLevel
from kschedctl.objects.pod import Pod
from kschedctl.objects.resource import ResourceClaimTemplate
from kschedctl.scheduling.decision import Outcome
from kschedctl.simulation.session import Session
from kschedctl.sources.document import raise_all
from kschedctl.sources.older_versions import OLDER
from kschedctl.whatif.evaluation.explain import judging
from kschedctl.whatif.evaluation.template_pods import siblings_of, template_pod
from kschedctl.whatif.manifests import Release
from kschedctl.workloads import WORKLOADS, Expansion, Workload, with_generated_claims
from kschedctl.workloads.helm_hooks import ignored_hooks

if TYPE_CHECKING:
    from kschedctl.sources.unknown_fields import UnknownField


_POD_KINDS = {BY_TYPE[type_].kind: BY_TYPE[type_] for type_ in (Pod, *WORKLOADS)}


class PodCandidate(Struct, frozen=True):
    """A pod that does not exist yet.

    Attributes:
        pod: The pod before admission, with its namespace set.
        place: Its source location.
        workload: The workload that it represents, or None for a Pod manifest.
        unknown: Unknown fields in its manifest and in the objects that are not pods or workloads.
        siblings: The workload's other pods, if they are scheduled as a group.
    """

    pod: Pod
    place: Place | None = None
    workload: Workload | None = None
    unknown: tuple[UnknownField, ...] = ()
    siblings: tuple[Pod, ...] = ()


class PodCandidates(Struct, frozen=True):
    """The pods to evaluate, and the objects that come with them.

    Attributes:
        candidates: Each pod, and one replica of each workload, in input order.
        companions: The manifests' other objects. They are applied before the pods are evaluated.
        files: The source file of each companion.
        generated: Objects that controllers would create for the pods, such as PVCs and ReplicaSets.
    """

    candidates: tuple[PodCandidate, ...] = ()
    companions: tuple[TopLevel, ...] = ()
    generated: tuple[TopLevel, ...] = ()
    files: tuple[str, ...] = ()

    def applied_to(
        self, objects: Sequence[TopLevel], loaded: Callable[[], Session] | None = None
    ) -> Sequence[TopLevel]:
        """Apply the companions to a cluster's objects, and add the generated objects that do not exist yet.

        `loaded` returns the cluster's session. With it, DaemonSet and replacement pods follow the applied nodes.
        """
        if not self.companions and not self.generated:
            return objects
        # A single pod needs none of these imports.
        from kschedctl.simulation.apply import apply_without_pods
        from kschedctl.simulation.controllers.persistent_volume import PersistentVolumeController
        from kschedctl.simulation.simulator import Simulator
        from kschedctl.simulation.world import World

        world = World(objects)
        for obj in self.companions:
            apply_without_pods(world, obj)
        for obj in self.generated:
            if world.find(type(obj), obj.name, obj.namespace) is None:
                world.create(obj)
        if loaded is None or not (world.tasks or world.changed_nodes):
            PersistentVolumeController().reconcile(world)
            return world.objects_except(world.requested)
        simulator = Simulator.start(world, loaded(), loaded().scheduler.options, pending=False)
        simulator.settle()
        return simulator.objects()


def candidates_of(release: Release, objects: Sequence[TopLevel], paths: Sequence[str]) -> PodCandidates:
    """Return the candidates in manifests.

    Args:
        release: The loaded manifests.
        objects: The cluster's objects.
        paths: The manifest paths, for error messages.

    Raises:
        InputError: The manifests contain no pod, or a pod or workload has the wrong apiVersion.
        InputErrors: There are several such problems.
    """
    raise_all(no_matches(release))
    ignored = ignored_hooks(release.objects, objects)
    placed = [
        (o, place) for o, place in zip(release.objects, release.at, strict=True) if id(o) not in ignored
    ]
    others = [(obj, place.file or "") for obj, place in placed if not isinstance(obj, Pod)]
    companions = tuple(obj for obj, _ in others)
    found = made_of([(o, p) for o, p in placed if isinstance(o, (Pod, *WORKLOADS))], [*objects, *companions])
    if not found.candidates:
        kinds = sorted({obj.kind for obj in release.objects} | {kind for _, kind in release.skipped})
        only = f", only {', '.join(kinds)}" if kinds else ""
        raise InputError(f"contains no pods{only}", place=Place(file=", ".join(paths)))
    candidates = _with_unknown(found.candidates, release) if release.unknown else found.candidates
    files = tuple(file for _, file in others)
    return replace(found, candidates=candidates, companions=companions, files=files)


def _with_unknown(candidates: Sequence[PodCandidate], release: Release) -> tuple[PodCandidate, ...]:
    """Attach to each candidate the unknown fields that could affect its result."""
    own: dict[Place, list[UnknownField]] = {}
    shared: list[UnknownField] = []
    for field in release.unknown:
        if isinstance(release.objects[field.index], (Pod, *WORKLOADS)):
            own.setdefault(release.at[field.index], []).append(field)
        else:
            shared.append(field)
    return tuple(
        replace(c, unknown=(*(own.get(c.place, ()) if c.place else ()), *shared)) for c in candidates
    )


def made_of(
    sources: Sequence[tuple[Pod | Workload, Place | None]], objects: Sequence[TopLevel]
) -> PodCandidates:
    """Return the candidates for pods and workloads, with the objects that controllers would create for them."""
    templates = ObjectStore(o for o in objects if isinstance(o, ResourceClaimTemplate))
    candidates: list[PodCandidate] = []
    generated: list[TopLevel] = []
    for obj, place in sources:
        expansion = Expansion((obj,)) if isinstance(obj, Pod) else template_pod(obj, objects, place)
        generated += expansion.others
        for pod in expansion.pods:
            workload = None if isinstance(obj, Pod) else obj
            siblings = () if workload is None else siblings_of(pod, workload, objects)
            complete = []
            for one in (pod, *siblings):
                with_claims, claims = with_generated_claims(one, templates.find)
                complete.append(with_claims)
                generated += claims
            candidates.append(PodCandidate(complete[0], place, workload, siblings=tuple(complete[1:])))
    return PodCandidates(tuple(candidates), generated=tuple(generated))


def one_per_daemon_set(found: PodCandidates, session: Session) -> PodCandidates:
    """Keep one pod of each DaemonSet: the first that does not fit its node, or else the first."""
    kept: list[PodCandidate] = []
    for _, group in groupby(found.candidates, key=lambda candidate: id(candidate.workload)):
        pods = list(group)
        is_daemon_set = isinstance(pods[0].workload, DaemonSet)
        kept += [next((c for c in pods if not _fits(session, c.pod)), pods[0])] if is_daemon_set else pods
    return replace(found, candidates=tuple(kept))


def _fits(session: Session, pod: Pod) -> bool:
    with judging(session, pod) as decision:
        return not isinstance(decision, Invalid) and decision.outcome is Outcome.SCHEDULED


def no_matches(release: Release) -> list[KschedError]:
    """Return kubectl's error for wrong or removed apiVersions, so that those objects are not silently skipped."""
    problems: list[KschedError] = []
    for unread in release.unread:
        kind, older = _POD_KINDS.get(unread.kind), OLDER.get((unread.api_version, unread.kind))
        if older is not None:
            right, since = older.today, f" Kubernetes {older.until} removed {unread.api_version}."
        elif kind is not None and is_upstream_group(unread.api_version):
            right, since = kind.api_versions[0], ""
        else:
            continue
        problems.append(
            InputError(
                f'no matches for kind "{unread.kind}" in version "{unread.api_version}"',
                place=unread.place,
                hint=f"Write apiVersion: {right}.{since}",
            )
        )
    return problems
