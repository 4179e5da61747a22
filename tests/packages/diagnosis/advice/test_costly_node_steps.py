"""The search for new nodes spends no costly trials on saving a single one."""

import pytest

from kschedctl.diagnosis.advice.sources import new_node_steps
from kschedctl.whatif.node_planning import cheapest_mix
from tests.support import manifests as m
from tests.support.cases import Case
from tests.support.check_clusters import app

ZONES = {"a0": "a", "a1": "a", "a2": "a", "b0": "b", "b1": "b"}


@pytest.mark.usefixtures("in_tmp_path")
def test_first_mix_that_works_is_tested_if_trials_are_costly(monkeypatch):
    trials = []
    search = cheapest_mix.find_cheapest_mix

    def counted(*arguments):
        plan = search(*arguments)
        trials[-1] += plan.trials
        return plan

    monkeypatch.setattr(cheapest_mix, "find_cheapest_mix", counted)
    objects = [*(m.node(*pair) for pair in ZONES.items()), *app("web", *ZONES, cpu=3000)]
    for max_pods in (1000, 0):
        monkeypatch.setattr(new_node_steps, "_MAX_PODS_FOR_TRIMMING", max_pods)
        trials.append(0)
        assert Case("check --fail-on degraded", objects).run().report["fixes"][0]["proof"] == "passes"
    assert 0 < trials[1] < trials[0]
