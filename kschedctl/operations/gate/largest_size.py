"""Find the largest replica count or request with which a release keeps the spare capacity that a gate asks for.

The author of a pull request often cannot add nodes, but can always ask for less.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from contextlib import suppress
from itertools import islice
from typing import Final, NamedTuple

from msgspec import Struct
from msgspec.structs import replace

from kschedctl.control_plane.workloads import WorkloadKey, workload_key
from kschedctl.control_plane.workloads.manifest_set import ManifestSet
from kschedctl.control_plane.workloads.pod_template import template_path
from kschedctl.control_plane.workloads.replica_bounds import scale_target_key
from kschedctl.control_plane.workloads.workload import pod_template
from kschedctl.diagnosis.advice.definitions import Definitions
from kschedctl.diagnosis.advice.fix import Fix
from kschedctl.diagnosis.advice.needs import is_amount
from kschedctl.diagnosis.advice.question import FixOutcome
from kschedctl.diagnosis.advice.search_budget import current_budget
from kschedctl.diagnosis.advice.search_limits import OutOfBudgetError
from kschedctl.diagnosis.advice.trials import MAX_CYCLES
from kschedctl.diagnosis.causes.steps.edits import Reference
from kschedctl.diagnosis.causes.steps.kinds import FixKind, risk_of_reduction
from kschedctl.diagnosis.causes.steps.step import ChangeStep
from kschedctl.diagnosis.causes.steps.suspect import SuspectField
from kschedctl.objects.patches.json_patch import value_at
from kschedctl.objects.pods.pod_requests import CPU, MEMORY, to_saturated_units
from kschedctl.objects.quantity import parse_quantity
from kschedctl.objects.workload_autoscalers import HorizontalPodAutoscaler
from kschedctl.operations.shared.fixes.questions import Ask, fixes_among
from kschedctl.parallel.meter import CycleMeter, metered
from kschedctl.sources.files.content import GENERATED_PREFIXES
from kschedctl.whatif.changes.changes import Change
from kschedctl.whatif.changes.object_changes import JsonPatch
from kschedctl.whatif.node_planning.bisection import last_passing, passing_between
from kschedctl.whatif.scenarios.impact import Impact, WorkloadChange

_MAX_FIELDS: Final = 4
_MEBIBYTE: Final = 2**20
_STEPS: Final = {CPU: 10, MEMORY: 16 * _MEBIBYTE}
"""The precision of a request, in the scheduler's units."""
_PODS_IN_ALL_RUNS: Final = 8_000
"""Divided by the cluster's pods, this limits how often the whole scenario is run."""
_PRECISION_OF_ALL_ORDERS: Final = 3
"""Ten times the orders of an estimate notice an increase that is about this many times smaller."""
_CYCLES_TO_STEP_UP: Final = 2_000
"""Once a size has passed, a larger one is verified only if the search has used fewer scheduling cycles."""


class _RaisedField(Struct, frozen=True):
    """A count, or a request of a `resource`, that a manifest raises from `before` to `after`.

    The `floor` of a replica count is the minReplicas of its autoscaler, if that is raised too.
    """

    owner: WorkloadKey
    path: str
    title: str
    before: int
    after: int
    resource: str = ""
    floor: _RaisedField | None = None

    @property
    def amounts(self) -> Sequence[int]:
        """The amounts to try, in descending order. Zero would remove the workload or its request."""
        step = _STEPS.get(self.resource, 1)
        return range(self.before or step, self.after, step)[::-1]

    def value(self, amount: int) -> int | str:
        if self.resource == CPU:
            return f"{amount}m"
        if self.resource == MEMORY:
            return str(amount) if amount % _MEBIBYTE else f"{amount // _MEBIBYTE}Mi"
        return amount

    def patches(self, amount: int) -> tuple[JsonPatch, ...]:
        operation = {"op": "replace", "path": self.path, "value": self.value(amount)}
        patch = JsonPatch(Reference(*self.owner).path, (operation,))
        return (patch, *self.floor.patches(amount)) if self.floor and self.floor.after > amount else (patch,)

    def place(self, release: ManifestSet) -> str:
        """Return words that name its line. An alternative is shown without its edit, so its text needs them."""
        field_path = tuple(int(part) if part.isdecimal() else part for part in self.path.split("/")[1:])
        place = release.locate_field(self.owner, field_path)
        if place and place.file and place.line and not place.file.startswith(GENERATED_PREFIXES):
            return f" in {place.file}:{place.line}"
        return ""

    def step(self, amount: int, release: ManifestSet, *, is_largest: bool) -> ChangeStep:
        text = f"Set {self.title} of {self.owner.full_name} to {self.value(amount)}{self.place(release)}"
        if self.floor and self.floor.after > amount:
            text += f", and likewise its autoscaler's minReplicas{self.floor.place(release)}"
        if amount == self.before:
            text += ", as before, because no increase passes" if is_largest else ", as before"
        elif is_largest:
            text += ", the most that passes"
        if not self.resource:
            return ChangeStep(FixKind.UNDO, text, self.patches(amount), consequence="Check that this serves its load.")
        if not self.before:  # Only an earlier request shows that the pods can run with much less.
            return ChangeStep(FixKind.REQUEST, text, self.patches(amount), risk=risk_of_reduction(self.after, amount))
        now, before = (str(self.value(each)) for each in (self.after, self.before))
        change = SuspectField(self.owner, self.path, f"resources.requests.{self.resource}", now, before, "the cluster")
        return ChangeStep(FixKind.REQUEST, text, self.patches(amount), evidence=(change,))


class SizeTests(NamedTuple):
    """The tests of a smaller release, the cheapest first.

    Attributes:
        rules_out: Whether it fails without any loss, or in one of those that have failed so far.
        looks_worse: Whether a few orders of events suggest that it worsens a shortage which the cluster already has.
        ask: Runs the whole scenario.
    """

    rules_out: Callable[[Sequence[Change]], bool]
    looks_worse: Callable[[Sequence[Change]], bool]
    ask: Ask


def largest_size_fixes(
    impact: Impact,
    definitions: Definitions,
    tests: SizeTests,
    blocked: Sequence[WorkloadKey],
    fixes: Sequence[Fix] = (),
) -> list[Fix]:
    """Rank among `fixes` an edit of the first raised field that lets the scenario pass by itself, if there is one."""
    if current_budget().cuts_first_fix():
        return list(fixes)
    with metered() as meter:
        search = _SizeSearch(tests, meter, len(impact.after.session.loaded_pods))
        fields = islice(_raised_fields(impact, definitions), _MAX_FIELDS)
        steps = (search.largest_step(field, definitions.release) for field in fields)
        try:
            step = next(filter(None, steps), None)
        except OutOfBudgetError:  # Without any other fix, the size that was next in line is worth a try.
            step = None if fixes else search.untested_step
        search.charge()
    if step is None:
        return list(fixes)
    rivals = [fix for fix in fixes if fix.scope == "question" and not _undoes_size(fix)]
    best = fixes_among([[(step,)]], definitions, search.ask, blocked, rivals=rivals)
    return [*best, *(fix for fix in fixes if fix.scope != "question")] if best else list(fixes)


def _undoes_size(fix: Fix) -> bool:
    return fix.kinds == [FixKind.UNDO] and all(is_amount(field.path) for field in fix.steps[0].evidence)


class _SizeSearch:
    """Chooses a size with the cheap tests, and verifies it in full. Larger ones are verified while that is cheap.

    Attributes:
        untested_step: The size that it has last set out to verify.
    """

    def __init__(self, tests: SizeTests, meter: CycleMeter, pod_count: int) -> None:
        self._tests = tests
        self._meter = meter
        self._max_runs = max(_PODS_IN_ALL_RUNS // max(pod_count, 1), 2)
        self._outcomes: dict[str, FixOutcome] = {}
        self._charged_cycles = 0
        self.untested_step: ChangeStep | None = None

    def charge(self) -> None:
        """Charge the budget for the work since the last call."""
        current_budget().charge(self._meter.cycles - self._charged_cycles)
        self._charged_cycles = self._meter.cycles

    def ask(self, changes: Sequence[Change]) -> FixOutcome:
        if (key := repr(list(changes))) not in self._outcomes:
            self.charge()
            current_budget().require_question()
            cycles_before = self._meter.cycles
            self._outcomes[key] = self._tests.ask(changes)
            current_budget().allow_for_question(self._meter.cycles - cycles_before)
        return self._outcomes[key]

    def _can_run(self, max_cycles: int) -> bool:
        factor = current_budget().trial_factor
        return len(self._outcomes) < factor * self._max_runs and self._meter.cycles < factor * max_cycles

    def largest_step(self, field: _RaisedField, release: ManifestSet) -> ChangeStep | None:
        """Return the largest amount that was seen to pass. It is called the most only if the next was seen to fail."""
        amounts = field.amounts
        last = len(amounts) - 1
        failed = {-1}  # the indexes of the amounts, of which the release's own would precede the first

        def is_ruled_out(index: int) -> bool:
            if index not in failed and self._tests.rules_out(field.patches(amounts[index])):
                failed.add(index)
            return index in failed

        def promising_below(failing: int) -> int:
            index = highest = passing_between(is_ruled_out, failing, last)
            while index < last and self._tests.looks_worse(field.patches(amounts[index])):
                index = last - (last - index) // 2
            return index if index == highest else well_below(index)

        def well_below(index: int) -> int:
            return last - (last - index) // _PRECISION_OF_ALL_ORDERS

        def fails(index: int) -> bool:
            self.untested_step = field.step(amounts[index], release, is_largest=False)
            if not self.ask(field.patches(amounts[index])).passes:
                failed.add(index)
            return index in failed

        def stays_unproven(index: int) -> bool:
            with suppress(OutOfBudgetError):
                return is_ruled_out(index) or not self._can_run(_CYCLES_TO_STEP_UP) or fails(index)
            return True

        if not amounts or is_ruled_out(last):
            return None
        index = promising_below(-1)
        while fails(index):
            if index == last:
                return None
            if not self._can_run(MAX_CYCLES):
                index = last
            elif self._tests.rules_out(field.patches(amounts[index])):  # the failure has taught it another loss
                index = promising_below(index)
            else:
                index = well_below(index)
        index = last_passing(stays_unproven, index, max(each for each in failed if each < index) + 1)
        return field.step(amounts[index], release, is_largest=index - 1 in failed)


def _raised_fields(impact: Impact, definitions: Definitions) -> Iterator[_RaisedField]:
    """Yield the fields of the manifests by which workloads grow, starting with the largest growth in cpu."""
    for change in sorted((change for change in impact.workloads if change.grows), key=_added_cpu, reverse=True):
        key = change.workload
        counts: dict[str, _RaisedField] = {}
        for obj in definitions.release.objects:
            is_autoscaler = isinstance(obj, HorizontalPodAutoscaler) and scale_target_key(obj) == key
            if is_autoscaler or workload_key(obj) == key:
                counts |= {field.path: field for field in _raised_counts(workload_key(obj), change, definitions)}
        floor = counts.pop("/spec/minReplicas", None) if "/spec/replicas" in counts else None
        yield from (replace(field, floor=floor) for field in counts.values())
        yield from _raised_requests(key, impact, definitions)


def _added_cpu(change: WorkloadChange) -> int:
    before, after = (side.requests.get(CPU, 0) if side else 0 for side in (change.before, change.after))
    return after - before


def _raised_counts(owner: WorkloadKey, change: WorkloadChange, definitions: Definitions) -> Iterator[_RaisedField]:
    document = definitions.document(Reference(*owner))
    before = change.before.pods if change.before else 0
    for path in ("/spec/replicas", "/spec/minReplicas", "/spec/parallelism", "/spec/jobTemplate/spec/parallelism"):
        if isinstance(count := value_at(document, path), int) and count > max(before, 1):
            yield _RaisedField(owner, path, f"the {path.rpartition('/')[2]}", before, count)


def _raised_requests(key: WorkloadKey, impact: Impact, definitions: Definitions) -> Iterator[_RaisedField]:
    if definitions.file_of(Reference(*key)) is None:
        return
    earlier = impact.before.api_state.ownership.workload(key)
    old_containers = pod_template(earlier).spec.containers if earlier else ()
    old_requests = {old.name: {**old.resources.limits, **old.resources.requests} for old in old_containers}
    containers_path = "/".join(("", *map(str, template_path(key.kind)), "spec", "containers"))
    for index, container in enumerate(value_at(definitions.document(Reference(*key)), containers_path) or ()):
        for resource in _STEPS:
            path = f"/resources/requests/{resource}"
            quantities = old_requests.get(container.get("name"), {}).get(resource), value_at(container, path)
            before, after = (to_saturated_units(resource, parse_quantity(each or 0)) for each in quantities)
            if after > before:
                yield _RaisedField(
                    key, f"{containers_path}/{index}{path}", f"the {resource} request", before, after, resource
                )
