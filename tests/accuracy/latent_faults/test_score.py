"""The ground truth follows from the outcomes, and a risk counts only for its own workload, event and targets."""

import pytest

from tests.accuracy.latent_faults import score, truth

WEB = "a/Deployment/web"
AGENT = "a/DaemonSet/agent"
SHORT = "a/Deployment/short"
BARE = "a/Pod/debug"
WORKLOADS = {
    WEB: {"desired": 2, "pods": {"web-1": "n1", "web-2": "n2"}},
    AGENT: {"desired": 3, "pods": {"agent-1": "n1", "agent-2": "n2", "agent-3": "n3"}},
    SHORT: {"desired": 2, "pods": {"short-1": "n1"}},
    BARE: {"desired": 1, "pods": {"debug": "n3"}},
}
DELETION = {"event": "pod-deletion", "workload": WEB, "target": "web-1"}
ROLLOUT = {"event": "rollout", "workload": WEB}
NODE_LOSS = {"event": "node-loss", "target": "n1", "nodes": ["n1"]}
ZONE_LOSS = {"event": "zone-loss", "target": "z1", "nodes": ["n1", "n2"]}
DRAIN = {"event": "drain", "target": "n1", "nodes": ["n1"]}


def outcome(changes, **details):
    return {"running": {name: len(state["pods"]) for name, state in WORKLOADS.items()} | changes, **details}


@pytest.mark.parametrize(
    ("experiment", "result", "effects"),
    [
        (DELETION, outcome({}), {}),
        (DELETION, outcome({WEB: 1}), {WEB: "degraded"}),
        (ROLLOUT, outcome({SHORT: 0}, finished=True), {}),
        (ROLLOUT, outcome({}, finished=False), {WEB: "degraded"}),
        (ROLLOUT, outcome({WEB: 0}, finished=False), {WEB: "down"}),
        (NODE_LOSS, outcome({AGENT: 2, SHORT: 0}), {}),
        (NODE_LOSS, outcome({AGENT: 1, WEB: 1}), {AGENT: "degraded", WEB: "degraded"}),
        (ZONE_LOSS, outcome({AGENT: 1}), {WEB: "interrupted"}),
        (DRAIN, outcome({SHORT: 0}, refused=[WEB]), dict.fromkeys((WEB, SHORT), "blocks-maintenance")),
        (DRAIN, outcome({}, unmanaged=[BARE]), {BARE: "blocks-maintenance"}),
    ],
)
def test_effects_follow_from_the_outcome(experiment, result, effects):
    trials = truth.trials_of(experiment, result, WORKLOADS)
    assert {trial.workload: trial.effect for trial in trials if trial.effect} == effects


def test_risk_counts_only_for_experiments_on_its_targets():
    def risk(workload, event, effect, *targets):
        reference = dict(zip(("namespace", "kind", "name"), workload.split("/"), strict=True))
        return {"workload": reference, "event": event, "effect": effect, "targets": list(targets)}

    experiments = [
        NODE_LOSS | {"outcome": outcome({WEB: 1, AGENT: 2})},
        ZONE_LOSS | {"outcome": outcome({WEB: 0, AGENT: 1})},
        ROLLOUT | {"outcome": outcome({}, finished=True)},
    ]
    risks = [
        risk(SHORT, "now", "stuck"),
        risk(WEB, "node-loss", "degraded", "n2"),  # not tried, and n1 is missed
        risk(WEB, "zone-loss", "degraded", "z1"),
        risk(WEB, "rollout", "degraded"),
    ]
    pairs = score.pairs({"workloads": WORKLOADS, "experiments": experiments}, {"risks": risks})
    assert score.count(pairs) == score.Counts(tried=11, reported=3, happened=3, both=2, same_effect=1)
