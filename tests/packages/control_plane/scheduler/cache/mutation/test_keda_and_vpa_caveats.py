"""Caveats for capacity that KEDA's fallback or the VPA updater may need later."""

import pytest

from tests.support.mutated_workloads import deployment, nodes, running, scaled_object, vpa
from tests.support.whatif import OTHER


def counting(report, code):
    return [caveat["weight"] != "note" for caveat in report["cluster"]["caveats"] if caveat["code"] == code]


@pytest.mark.parametrize(
    ("fallback", "spec", "expected"),
    [
        ({"replicas": 13}, {}, [True]),
        ({"replicas": 13, "behavior": "currentReplicasIfHigher"}, {}, [True]),
        ({"replicas": 12}, {}, [False]),
        ({"replicas": 13}, {"maxReplicaCount": 12}, [False]),
        ({"replicas": 2}, {}, []),
        ({"replicas": 13, "behavior": "currentReplicasIfLower"}, {}, []),
        ({"replicas": 13}, {"annotations": {"paused": "true"}}, []),
    ],
)
@pytest.mark.parametrize("location", ["c", "m"])
def test_keda_fallback_caveat_affects_result_only_if_it_does_not_fit(ask, fallback, spec, expected, location):
    files = {"c": nodes(), "m": [deployment(2)]}
    files[location].append(scaled_object(fallback=fallback | {"failureThreshold": 3}, **spec))
    code, report = ask("simulate -c c.json -f m.json", **files)
    assert (code, report["placed"], counting(report, "keda-fallback")) == (0, 2, expected)


def test_drain_of_redacted_snapshot_reports_the_keda_fallback_caveat(ask):
    keda = scaled_object(fallback={"replicas": 9, "behavior": "static"})
    ask("snapshot convert c.json --redact names -o s.json", c=[*nodes(), *running(), keda])
    assert counting(ask("drain node0001 -c s.json")[1], "keda-fallback") == [True]


def with_lower_bound(cpu):
    data = vpa("3")
    data["status"]["recommendation"]["containerRecommendations"][0]["lowerBound"] = {"cpu": cpu}
    return data


@pytest.mark.parametrize(
    ("autoscaler", "expected"),
    [
        (vpa("3"), [True]),
        (vpa("3", "InPlaceOrRecreate"), [True]),
        (with_lower_bound("2"), [True]),
        (with_lower_bound("1"), [False]),
        (vpa("1050m"), []),
        (vpa("500m"), []),
        (vpa("3", maxAllowed={"cpu": "1"}), []),
        (vpa("3", "Initial"), []),
        (vpa("3", "Off"), []),
    ],
)
@pytest.mark.parametrize("verb", ["explain", "capacity", "simulate -f"])
@pytest.mark.rotates("verb")
def test_pending_vpa_increase_of_running_pods_is_a_caveat(ask, verb, autoscaler, expected):
    _, report = ask(f"{verb} m.json -c c.json", c=[*nodes(), *running(), autoscaler], m=[deployment(9, "api")])
    assert counting(report, "vpa-update-pending") == expected


def test_rollout_applies_the_vpa_recommendation_without_a_caveat(ask):
    _, report = ask("simulate -f m.json -c c.json", c=[*nodes(), *running(), vpa("3")], m=[deployment(2, **OTHER)])
    assert (report["placed"], counting(report, "vpa-update-pending")) == (2, [])
