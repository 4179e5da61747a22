"""The first release's functions that took manifests before there was a `Release`."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

from kschedctl.errors import Place
from kschedctl.objects.meta import TopLevel
from kschedctl.whatif.evaluation.candidates import PodCandidates, candidates_of
from kschedctl.whatif.manifests import Release, load_release
from kschedctl.whatif.scenarios import expectations as current
from kschedctl.whatif.scenarios.checks import ExpectationResult
from kschedctl.whatif.scenarios.scenario import Expectations
from kschedctl.whatif.simulate import SimulationResult
from kschedctl.workloads import WorkloadKey, key_of


def load_manifests(paths: Sequence[str], objects: Sequence[TopLevel], **options: Any) -> PodCandidates:
    """Load the pods to evaluate. `options` are those of `load_release`."""
    return candidates_of(load_release(paths, **options), objects, paths)


def check_all(
    expectations: Expectations, found: SimulationResult, manifests: Sequence[WorkloadKey] = ()
) -> list[ExpectationResult]:
    """Check expectations, given the keys of the applied objects."""
    applied = tuple(obj for obj in found.plan.manifests if key_of(obj) in manifests)
    return current.check_all(expectations, found, Release(applied, (Place(),) * len(applied)))
