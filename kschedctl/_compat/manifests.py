"""The first release's functions that took manifests before there was a `ManifestSet`."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

from kschedctl.errors import Place
from kschedctl.objects.meta import TopLevel
from kschedctl.whatif.evaluation.candidates import PodCandidates, candidates_from_manifests
from kschedctl.whatif.manifests import load_manifests as load_release
from kschedctl.whatif.scenarios import expectations as current
from kschedctl.whatif.scenarios.check_results import ExpectationResult
from kschedctl.whatif.scenarios.scenario import Expectations
from kschedctl.whatif.simulate import SimulationResult
from kschedctl.workloads import WorkloadKey, workload_key
from kschedctl.workloads.manifest_set import ManifestSet


def load_manifests(paths: Sequence[str], objects: Sequence[TopLevel], **options: Any) -> PodCandidates:
    """Load the pods to evaluate. `options` are those of `load_release`."""
    return candidates_from_manifests(load_release(paths, **options), objects, paths)


def check_all(
    expectations: Expectations, found: SimulationResult, manifests: Sequence[WorkloadKey] = ()
) -> list[ExpectationResult]:
    """Check expectations, given the keys of the applied objects."""
    applied = tuple(obj for obj in found.spec.manifests if workload_key(obj) in manifests)
    return current.check_expectations(expectations, found, ManifestSet(applied, (Place(),) * len(applied)))
