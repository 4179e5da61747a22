"""Check a scenario's expectations against its simulation."""

from __future__ import annotations

from kschedctl.observer import SILENT, Observer
from kschedctl.parallel import ALONE, Workers
from kschedctl.whatif.manifests import Release
from kschedctl.whatif.scenarios.checks import ExpectationResult
from kschedctl.whatif.scenarios.context import Basis, CheckContext
from kschedctl.whatif.scenarios.registry import expectation_types
from kschedctl.whatif.scenarios.values import Expectations
from kschedctl.whatif.simulate import SimulationResult

NOTHING = Release()


def check_all(
    expectations: Expectations,
    found: SimulationResult,
    release: Release = NOTHING,
    basis: Basis | None = None,
    observer: Observer = SILENT,
    workers: Workers = ALONE,
) -> list[ExpectationResult]:
    """Check every expectation, in the order of `expectation_types`.

    Args:
        expectations: The expectations.
        found: The simulation result.
        release: The manifests.
        basis: The simulation's inputs. Required for `maxNewNodes`, `nodesNeeded` and `cost`.
        observer: Receives progress updates.
        workers: Runs the failure simulations.

    Raises:
        UsageError: An expectation refers to an object that does not exist.
    """
    context = CheckContext(expectations, found, release, basis, observer, workers)
    return [check for expectation in expectation_types().values() for check in expectation.run(context)]
