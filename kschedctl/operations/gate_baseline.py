"""Compare a scenario with its baseline: the base revision if there is one, and otherwise the cluster as it is."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from contextlib import contextmanager, suppress
from functools import cached_property
from typing import Final

from msgspec import Struct
from msgspec.structs import replace

from kschedctl.errors import KschedError, UsageError
from kschedctl.findings.subjects import AppliedRelease, CheckedScenario, SettledCluster
from kschedctl.observer import Observer
from kschedctl.operations.cluster import Cluster
from kschedctl.operations.simulate import (
    SimulationQuestion,
    scheduling_options,
    simulate_without_report,
    simulation_spec,
)
from kschedctl.parallel import Workers
from kschedctl.products.deploy_tools import HELM
from kschedctl.reports.model import Caveat
from kschedctl.whatif.base_revision import change_alone, unchanged_keys
from kschedctl.whatif.changes.object_changes import cluster_changes
from kschedctl.whatif.manifests import ManifestSet
from kschedctl.whatif.scenarios.baseline import compare
from kschedctl.whatif.scenarios.check_results import MAX_FINDINGS, ExpectationResult
from kschedctl.whatif.scenarios.context import CheckContext, ScenarioInputs
from kschedctl.whatif.scenarios.expectations import check_expectations
from kschedctl.whatif.scenarios.impact import Impact
from kschedctl.whatif.scenarios.registry import expectation_types
from kschedctl.whatif.scenarios.values import Expectations
from kschedctl.whatif.simulate import SimulationResult
from kschedctl.workloads import WorkloadKey
from kschedctl.workloads.release import Release, is_hook
from kschedctl.workloads.workload import user_facing_key

_DISRUPTION_RULES: Final = ("survives", "drainable", "upgradable")
"""The rules that mean the same for a cluster without manifests."""


@contextmanager
def optional_check(observer: Observer, name: str) -> Iterator[None]:
    """Warn if a check that the verdict does not need cannot run."""
    try:
        yield
    except KschedError as error:
        observer.warning(f"skipped {name}: {error.message}")


class Baseline(Struct, frozen=True, dict=True):
    """A scenario without the change. A base revision gets the scenario's changes too, since they are not its own."""

    cluster: Cluster
    question: SimulationQuestion
    expectations: Expectations
    release: ManifestSet
    base: ManifestSet | None
    observer: Observer
    workers: Workers

    def inputs(self, manifests: ManifestSet) -> ScenarioInputs:
        """Return what it takes to simulate the scenario with these manifests."""
        options, spec = scheduling_options(self.cluster, self.question), simulation_spec(self.question, manifests)
        return ScenarioInputs(self.cluster.session, options, spec)

    def check(self, result: SimulationResult) -> tuple[list[ExpectationResult], Impact | None]:
        """Check the expectations after the change, and return what it does. With a base, only its own faults fail."""
        impact = None if self._context is None else Impact(self._context.result, result)
        is_excusable = impact is not None and self.base is not None
        results = check_expectations(
            self.expectations,
            result,
            self.release,
            self.inputs(self.release),
            self.observer,
            self.workers,
            max_findings=None if is_excusable else MAX_FINDINGS,  # the omitted ones might be the new ones
        )
        return self._compared(results, impact), impact

    def _compared(self, results: Sequence[ExpectationResult], impact: Impact | None) -> list[ExpectationResult]:
        return [
            compare(
                result,
                next((other for other in self._results(result.rule) if other.field == result.field), None),
                is_base_revision=self.base is not None,
                may_need_more=impact.may_need_more,
            )
            if impact is not None and result.findings and (self.base is not None or result.rule in _DISRUPTION_RULES)
            else result
            for result in results
        ]

    def excused(self, caveats: Sequence[Caveat]) -> list[Caveat]:
        """Return the blockers and unknowns that the base revision has too, unless an unknown is about the change."""
        caveats = [caveat for caveat in caveats if caveat.blocks or caveat.is_open]
        if self.base is None or self._context is None or not caveats:
            return []
        cluster_input, result = self.cluster.input, self._context.result
        outcomes = [outcome for outcomes in self._results_by_rule.values() for outcome in outcomes]
        scenario = CheckedScenario(cluster_input, result, self.expectations, outcomes, release=self.base)
        premises = [*self.cluster.summary.caveats, *self.cluster.caveats(scenario)]
        base_caveats = [*premises, *self.cluster.caveats(SettledCluster(cluster_input, result, self.base))]
        identities, base_claims = set(map(_identity, base_caveats)), _claims(*base_caveats)
        unchanged, changed = unchanged_keys(self.base, self.release), self._changed_keys

        def is_in_base(caveat: Caveat) -> bool:
            # A message may list lines or other objects, which the change moves or removes.
            is_same = _claims(caveat) <= base_claims and changed.isdisjoint(_keys(caveat))
            is_same &= bool(_keys(caveat)) or not caveat.blocks
            return is_same or _identity(caveat) in identities or (caveat.code == "order-dependent" and not changed)

        def is_about_change(caveat: Caveat) -> bool:
            claims = {claim for claim in _claims(caveat) if claim[-1] not in unchanged}
            if not claims or not changed.isdisjoint(_keys(caveat)):
                return bool(claims)
            own_caveats = self._caveats_of_change
            return own_caveats is None or not claims.isdisjoint(_claims(*own_caveats, *(premises if changed else ())))

        def is_excused(caveat: Caveat) -> bool:
            if (
                (caveat.blocks or caveat.code == "object-exists")
                and caveat.stage == "apply"
                and self.stops_change(caveat)
            ):
                return False
            # The simulation has shown a failure of later pods, so it is excused as one of today's pods would be.
            is_failure = caveat.blocks or (caveat.code == "later-pods-pending" and _identity(caveat) in identities)
            return is_in_base(caveat) and (is_failure or not is_about_change(caveat))

        return list(filter(is_excused, caveats))

    def stops_change(self, caveat: Caveat) -> bool:
        """Return whether an object that cannot be applied keeps out changed ones. Helm fails a release as a whole."""
        release, changed = Release(self.release.objects, self.cluster.objects), self._changed_keys
        is_helm = HELM in release.managers or (release.tool is HELM and any(map(is_hook, self.release.objects)))
        namespaces = {None, *(key.namespace for key in changed)}
        is_near = not caveat.objects or any(each.namespace in namespaces for each in caveat.objects)
        return is_helm and bool(changed) and is_near

    @cached_property
    def _changed_keys(self) -> set[WorkloadKey]:
        unchanged = unchanged_keys(self.base, self.release) if self.base else set()
        return {*map(user_facing_key, (*self.release.objects, *self.question.pruned))} - unchanged

    @cached_property
    def _caveats_of_change(self) -> list[Caveat] | None:
        """What applying only the changed objects gives. That attributes a finding which names none of them."""
        assert self.base is not None
        manifests = change_alone(self.release, unchanged_keys(self.base, self.release))
        if not (manifests.objects or self.question.pruned or self.question.changes):  # only pending pods would run
            return self.cluster.caveats(AppliedRelease(self.cluster.input, manifests))
        with optional_check(self.observer, "the simulation of the change alone"):
            result = simulate_without_report(self.cluster, self.question, manifests)
            return self.cluster.caveats(SettledCluster(self.cluster.input, result, manifests))
        return None

    @cached_property
    def _context(self) -> CheckContext | None:
        if self.base is None and self.release.raw_input is None and not self.question.changes:
            return None
        # A patch of the release's manifests is part of the change.
        changes = () if self.base is None else cluster_changes(self.release.objects, self.question.changes)
        question = replace(self.question, pruned=(), changes=changes)
        manifests = self.base or ManifestSet()
        with optional_check(self.observer, "the comparison with the state before the change"):
            result = simulate_without_report(self.cluster, question, manifests)
            inputs = replace(self, question=question).inputs(manifests)
            return CheckContext(
                self.expectations, result, manifests, inputs, self.observer, self.workers, max_findings=None
            )
        return None

    @cached_property
    def _results_by_rule(self) -> dict[str, list[ExpectationResult]]:
        return {}

    def _results(self, rule: str) -> list[ExpectationResult]:
        if rule not in self._results_by_rule and self._context is not None:
            results = self._results_by_rule[rule] = []
            # An object that only the release has is not found, and has no failure to compare with.
            with optional_check(self.observer, f"the comparison of {rule} before the change"), suppress(UsageError):
                results.extend(expectation_types()[rule].run(self._context))
        return self._results_by_rule.get(rule, [])


def _keys(caveat: Caveat) -> set[WorkloadKey]:
    """Return the objects that a finding names, and the workloads that it blocks."""
    names = (("default", *name.split("/"))[-3:] for name in caveat.workloads if "/" in name)
    blocked = {WorkloadKey(kind, namespace, name) for namespace, kind, name in names}
    return blocked | {WorkloadKey(obj.kind, obj.namespace or "default", obj.name) for obj in caveat.objects}


def _claims(*caveats: Caveat) -> set[tuple[str, str, WorkloadKey | None]]:
    """Split findings into what they say about each object."""
    return {(each.code, each.weight, key) for each in caveats for key in _keys(each) or [None]}


def _identity(caveat: Caveat) -> object:
    return caveat.code, caveat.weight, caveat.message, frozenset(_keys(caveat)), frozenset(caveat.workloads)
