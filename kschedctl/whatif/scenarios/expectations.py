"""Check a scenario's expectations against its simulation."""

from __future__ import annotations

from kschedctl.control_plane.workloads.manifest_set import ManifestSet
from kschedctl.observer import SILENT, Observer
from kschedctl.parallel import IN_PROCESS, Workers
from kschedctl.whatif.scenarios.check_results import MAX_FINDINGS, ExpectationResult
from kschedctl.whatif.scenarios.context import CheckContext, ScenarioInputs
from kschedctl.whatif.scenarios.registry import expectation_types
from kschedctl.whatif.scenarios.values import Expectations
from kschedctl.whatif.simulate import SimulationResult

NO_MANIFESTS = ManifestSet()


def check_expectations(
    expectations: Expectations,
    simulation_result: SimulationResult,
    manifest_set: ManifestSet = NO_MANIFESTS,
    inputs: ScenarioInputs | None = None,
    observer: Observer = SILENT,
    workers: Workers = IN_PROCESS,
    *,
    max_findings: int | None = MAX_FINDINGS,
) -> list[ExpectationResult]:
    """Check every expectation, in the order of `expectation_types`.

    Args:
        expectations: The expectations.
        simulation_result: The simulation result.
        manifest_set: The manifests.
        inputs: The simulation's inputs. Required for `maxNewNodes`, `nodesNeeded` and `cost`.
        observer: Receives progress updates.
        workers: Runs the failure simulations.
        max_findings: Limits the violations of each expectation about failures or drains. None reports all.

    Raises:
        UsageError: An expectation refers to an object that does not exist.
    """
    context = CheckContext(expectations, simulation_result, manifest_set, inputs, observer, workers, max_findings)
    return [check_result for expectation in expectation_types().values() for check_result in expectation.run(context)]
