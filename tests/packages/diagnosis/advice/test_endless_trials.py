"""A trial that does not converge is charged like any other, so that a search does not run many of them."""

import pytest

from kschedctl.diagnosis.advice.trials import Trials
from kschedctl.errors import EndlessError
from kschedctl.parallel.meter import count_cycle
from kschedctl.whatif import stalled_rollouts
from tests.support import cli
from tests.support import manifests as m

pytestmark = pytest.mark.usefixtures("in_tmp_path")
CYCLES = 5000


def test_trial_that_does_not_converge_is_charged(monkeypatch):
    run_with_rollouts = stalled_rollouts.with_resumed_rollouts
    charges = []

    def endless_after_any_change(run, spec):
        if not spec.changes:
            return run_with_rollouts(run, spec)
        for _ in range(CYCLES):
            count_cycle()
        raise EndlessError("preemption does not converge")

    monkeypatch.setattr(stalled_rollouts, "with_resumed_rollouts", endless_after_any_change)
    charge = Trials._charge
    monkeypatch.setattr(Trials, "_charge", lambda self, cycles: charges.append(cycles) or charge(self, cycles))

    report = cli.ask_json("simulate", [m.node("a1", cpu=4000)], [m.deployment("web", 3, m.pod_spec(1500))]).report

    assert report["verdict"] == "no"
    assert max(charges) >= CYCLES
