"""Find the size at which a release fits the nodes that exist. Its user can seldom add one."""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterator, Sequence
from functools import cache, partial
from typing import Final, NamedTuple

from msgspec import Struct

from kschedctl.control_plane.workloads import WorkloadKey
from kschedctl.control_plane.workloads.pod_template import template_path
from kschedctl.diagnosis.advice.sampled_cuts import SampledCut, cuts_between, usage_notes
from kschedctl.diagnosis.advice.search.proof import with_proof
from kschedctl.diagnosis.causes.base import named
from kschedctl.diagnosis.causes.steps.edits import Reference
from kschedctl.diagnosis.causes.steps.kinds import Drawback, FixKind, Risk
from kschedctl.gitops.charts.values import value_of
from kschedctl.gitops.documents import SOURCE, Object, get
from kschedctl.gitops.pull_request import Objects
from kschedctl.objects.grouping import group_pairs
from kschedctl.objects.patches.json_patch import add_with_parents, apply_patch
from kschedctl.objects.pods.pod_requests import CPU, MEMORY, to_saturated_units
from kschedctl.objects.quantity import parse_quantity
from kschedctl.objects.text.phrases import format_names
from kschedctl.reports.fixes.model import FixChange, FixReport, FixStep, ManifestEdit
from kschedctl.simulation.session import Session
from kschedctl.sources.namespacing import with_default_namespace
from kschedctl.sources.parsing.line_map import FieldPath
from kschedctl.whatif.changes.change_entries import change_entry
from kschedctl.whatif.changes.changes import Change
from kschedctl.whatif.changes.decoding import decode_manifest
from kschedctl.whatif.changes.object_changes import JsonPatch
from kschedctl.whatif.node_planning.bisection import passing_between
from kschedctl.whatif.trial_record import CauseReport, TrialReport

_REPLICAS: Final = "replicas"
_LEVERS: Final = ((_REPLICAS,), (CPU,), (MEMORY,), (CPU, MEMORY), (_REPLICAS, CPU, MEMORY))
"""What to lower, in order of preference."""
_MEBIBYTE: Final = 2**20
_UNITS: Final = {_REPLICAS: 1, CPU: 10, MEMORY: 16 * _MEBIBYTE}
_PARTS: Final = 128
"""A size is a number of these parts of the release."""
_WORKLOAD_KINDS: Final = ("Deployment", "StatefulSet", "DaemonSet", "Job", "CronJob", "Pod")


class _Amount(Struct, frozen=True):
    """A replica count or a request of a rendered object."""

    key: WorkloadKey
    path: FieldPath
    lever: str
    amount: int

    def scaled(self, parts: int) -> int:
        unit = _UNITS[self.lever]
        return min(max(self.amount * parts // _PARTS // unit, 1) * unit, self.amount)

    def value(self, parts: int) -> int | str:
        amount = self.scaled(parts)
        return {CPU: f"{amount}m", MEMORY: f"{amount // _MEBIBYTE}Mi"}.get(self.lever, amount)


_Values = tuple[tuple[_Amount, int | str], ...]


class ReleaseTests(NamedTuple):
    """The tests of a smaller release. Usually, the largest that is not ruled out passes, and the gate runs only once.

    Attributes:
        rules_out: Whether it fails in one simulation.
        passes_as_edits: Whether the gate passes with the edits of its source. Its fix needs that run anyway.
        passes: Whether the gate passes with it.
    """

    rules_out: Callable[[Sequence[Change]], bool]
    passes_as_edits: Callable[[FixReport], bool]
    passes: Callable[[Sequence[Change]], bool]


def smaller_releases(
    objects: Objects,
    blocked: Collection[WorkloadKey],
    label: str,
    tests: ReleaseTests,
    session: Session | None = None,
) -> Iterator[FixReport]:
    """Yield, for each lever that is enough, the largest size that passes. All its fields shrink by the same factor.

    The `session` supplies what the running pods use.
    """
    amounts = [amount for key, obj in objects.items() for amount in _amounts(key, obj)]
    own = [amount for amount in amounts if _target(amount.key, objects) in blocked]
    choices = (
        tuple(amount for amount in candidates if amount.lever in levers and amount.scaled(0) < amount.amount)
        for levers in _LEVERS
        for candidates in (own, amounts)
    )

    def changes_for(values: _Values) -> list[Change]:
        return [patch for _, patch in _patches(values, objects)]

    def fix_for(values: _Values) -> FixReport:
        return with_proof(_fix(values, objects, blocked, label, session), passes=True)

    @cache
    def is_ruled_out(values: _Values) -> bool:
        return tests.rules_out(changes_for(values))

    @cache
    def fails(values: _Values) -> bool:
        return is_ruled_out(values) or not tests.passes(changes_for(values))

    for choice in filter(None, dict.fromkeys(choices)):
        if (likely := _largest(choice, is_ruled_out)) is None:
            continue
        if likely and tests.passes_as_edits(fix_for(likely)):
            yield fix_for(likely)
        elif largest := _largest(choice, fails):
            yield fix_for(largest)


def _largest(amounts: Sequence[_Amount], fails: Callable[[_Values], bool]) -> _Values | None:
    """Return the largest values that pass a test, if any do."""
    if fails(_values(amounts, 0)):
        return None
    cut = passing_between(lambda cut: fails(_values(amounts, _PARTS - cut)), 0, _PARTS)
    return _values(amounts, _PARTS - cut)


def _values(amounts: Sequence[_Amount], parts: int) -> _Values:
    return tuple((amount, amount.value(parts)) for amount in amounts if amount.scaled(parts) < amount.amount)


def _target(key: WorkloadKey, objects: Objects) -> WorkloadKey:
    reference = get(objects[key], "spec.scaleTargetRef")
    return WorkloadKey(str(get(reference, "kind")), key.namespace, str(get(reference, "name"))) if reference else key


def _amounts(key: WorkloadKey, obj: Object) -> Iterator[_Amount]:
    field = "minReplicas" if key.kind == "HorizontalPodAutoscaler" else "replicas"
    if key.kind in (*_WORKLOAD_KINDS, "HorizontalPodAutoscaler") and isinstance(get(obj, f"spec.{field}"), int):
        yield _Amount(key, ("spec", field), _REPLICAS, obj["spec"][field])
    for group in ("initContainers", "containers") if key.kind in _WORKLOAD_KINDS else ():
        path = (*template_path(key.kind), "spec", group)
        for index, container in enumerate(value_of(obj, path) or ()):
            for resource in (CPU, MEMORY):
                # A limit is the default of its request.
                if text := get(container, f"resources.requests.{resource}") or get(
                    container, f"resources.limits.{resource}"
                ):
                    amount = to_saturated_units(resource, parse_quantity(text))
                    yield _Amount(key, (*path, index, "resources", "requests", resource), resource, amount)


def _patches(values: _Values, objects: Objects) -> Iterator[tuple[WorkloadKey, JsonPatch]]:
    for key, fields in group_pairs((amount.key, (amount.path, value)) for amount, value in values).items():
        operations = []
        document = objects[key]
        for path, value in fields:
            operations.append(add_with_parents(document, value, *path))
            document = apply_patch(document, operations[-1:])
        yield key, JsonPatch(Reference(*key).path, tuple(operations))


def _sampled_cuts(session: Session, key: WorkloadKey, obj: Object, patch: JsonPatch) -> Iterator[SampledCut]:
    old, new = (
        with_default_namespace(decode_manifest(document, f"cannot patch {key}").objects[0], key.namespace)
        for document in (obj, apply_patch(obj, patch.operations))
    )
    return cuts_between(session, old, new)


def _fix(
    values: _Values,
    objects: Objects,
    blocked: Collection[WorkloadKey],
    label: str,
    session: Session | None,
) -> Callable[..., FixReport]:
    patches = list(_patches(values, objects))
    levers = list(dict.fromkeys(amount.lever for amount, _ in values))
    kind = FixKind.UNDO if levers == [_REPLICAS] else FixKind.REQUEST
    requests = " and ".join(lever for lever in levers if lever != _REPLICAS)
    nouns = " and the ".join(filter(None, [_REPLICAS * (_REPLICAS in levers), requests and f"{requests} requests"]))
    names = format_names(list(dict.fromkeys(_target(key, objects).full_name for key, _ in patches)), 2)
    cuts: list[SampledCut] = []
    if session and session.samples:
        cuts += (cut for key, patch in patches for cut in _sampled_cuts(session, key, objects[key], patch))
    step = FixStep(
        kind=kind.value,
        text=f"Lower the {nouns} of {names} to what fits",
        subject="",
        risk=str(Risk.DISRUPTIVE if any(cut.is_disruptive for cut in cuts) else kind.risk),
        usage=list(usage_notes(cuts)),
        consequence="Check that this serves its load.",
        commands=[],
        edits=[ManifestEdit(object=named(key), file=label, template=objects[key].get(SOURCE)) for key, _ in patches],
    )
    changes = [
        FixChange(
            object=named(key),
            file=label,
            patch=list(map(dict, patch.operations)),
            commands=[],
            entry=dict(change_entry(patch)),
        )
        for key, patch in patches
    ]
    drawbacks = [Drawback.DISRUPTIVE, Drawback.DRASTIC] if any(cut.is_disruptive for cut in cuts) else []
    drawbacks += [Drawback.UNDOES_INTENT] if kind is FixKind.UNDO else []
    return partial(
        FixReport,
        text=step.text,
        risk=step.risk,
        helps=list(map(named, sorted(blocked))),
        trial=TrialReport(cleared=tuple(CauseReport(str(key)) for key in sorted(blocked))),
        changes=changes,
        scope="question",
        steps=[step],
        kinds=[kind.value],
        drawbacks=[*drawbacks, Drawback.INDIRECT, Drawback.NO_EVIDENCE],
        cost=kind.cost,
        removes_cause=True,
    )
