"""If a pod selects an empty NodePool, the cause is the requirement that excludes its instance types."""

import pytest

from tests.support import karpenter
from tests.support import manifests as m
from tests.support import recorded_states as s
from tests.support.karpenter import WITHOUT_POOLS, zonal_node_class, zonal_pool

AWS = "karpenter.k8s.aws/instance-"
TYPES = {
    "InstanceTypes": [
        {
            "InstanceType": name,
            "SupportedUsageClasses": ["on-demand"],
            "ProcessorInfo": {"SupportedArchitectures": ["x86_64"]},
            "VCpuInfo": {"DefaultVCpus": cpu},
            "MemoryInfo": {"SizeInMiB": cpu * 4096},
            "NetworkInfo": {
                "MaximumNetworkInterfaces": 3,
                "Ipv4AddressesPerInterface": 10,
                "NetworkCards": [{"NetworkCardIndex": 0, "MaximumNetworkInterfaces": 3}],
            },
        }
        for name, cpu in {
            "m6i.large": 2,
            "m6i.xlarge": 4,
            "r6i.xlarge": 4,
            "r6i.4xlarge": 16,
            "x2idn.16xlarge": 64,
        }.items()
    ]
}
CLUSTER = [*WITHOUT_POOLS, zonal_node_class("ab")]
EXPLAIN = "explain pod.json -c cluster.json --autoscale"


def big_pool(*terms):
    result = zonal_pool()
    result["spec"]["template"]["metadata"] = {"labels": {"team": "big"}}
    result["spec"]["template"]["spec"]["requirements"] += [
        {"key": AWS + key, "operator": operator, "values": values} for key, operator, *values in map(str.split, terms)
    ]
    return result


def pod(cpu=10_000, team="big"):
    return m.pod("p", m.pod_spec(cpu, nodeSelector={"team": team}))


def diagnosis(report):
    (reason,) = report["cluster"]["scaleUp"]["noNode"][0]["reasons"]
    return report["cause"]["code"], reason["code"], reason.get("requirement", "").removeprefix(AWS)


@pytest.mark.parametrize(
    ("terms", "key", "needs_types"),
    [
        (("family In x2idn", "cpu In 2 4"), "cpu", True),
        (("family In r6i", "cpu Lt 8"), "cpu", True),
        (("family In m6i",), "family", True),
        (("family In r6i", "category In c m"), "category", False),
        (("family In r6i x2idn", "generation Gt 6"), "generation", False),
        (("cpu Gt 8", "cpu Lt 4"), "cpu", False),
    ],
)
def test_cause_is_the_excluding_requirement(ask, terms, key, needs_types):
    flag = " --instance-types types.json" * needs_types
    code, report = ask(EXPLAIN + flag, pod=pod(), cluster=[*CLUSTER, big_pool(*terms)], types=TYPES)
    assert (code, diagnosis(report)) == (1, ("NodePool", "incompatible", key))
    _, report = ask(EXPLAIN + flag, pod=pod(team="other"))
    assert report["cause"]["code"] != "NodePool"


@pytest.mark.usefixtures("certain_answers")
def test_pool_with_a_large_enough_type_passes(ask):
    cluster = [*CLUSTER, big_pool("family In r6i x2idn", "category In r", "generation Gt 5", "size In 4xlarge")]
    flags = "--instance-types types.json --allow-caveat kind-absent --kubernetes-version 1.34"
    assert ask(f"{EXPLAIN} {flags}", pod=pod(), cluster=cluster, types=TYPES)[0] == 0


def test_pod_that_fits_no_type_does_not_blame_its_selector(ask):
    cluster = [*CLUSTER, big_pool()]
    _, report = ask(f"{EXPLAIN} --instance-types types.json", pod=pod(900_000), cluster=cluster, types=TYPES)
    assert diagnosis(report) == ("NodePool", "incompatible", "")


@pytest.mark.parametrize(
    ("is_recorded", "is_changed", "code"),
    [(True, False, "incompatible"), (True, True, "unknown"), (False, False, "unknown")],
)
def test_event_settles_it_until_the_pool_changes(ask, is_recorded, is_changed, code):
    old = big_pool("family In x2idn", "cpu In 2 4")
    cluster = [*CLUSTER, old, *[s.event(old, "NoCompatibleInstanceTypes")] * is_recorded]
    release = [pod(), big_pool("family In x2idn") if is_changed else old]
    _, report = ask("simulate -f release.json -c cluster.json --autoscale", release=release, cluster=cluster)
    assert report["cluster"]["scaleUp"]["noNode"][0]["reasons"][0]["code"] == code


@pytest.mark.parametrize("command", ["explain", "simulate", "gate", "gate --autoscale"])
@pytest.mark.parametrize("has_all_types", [False, True])
def test_pod_larger_than_all_nodes_may_get_a_larger_type(ask, command, has_all_types):
    flags = "--no-fixes" + " --instance-types types.json" * has_all_types
    cluster = [*karpenter.managed("a1", "a"), karpenter.pool(), karpenter.node_class()]
    files = {"cluster": cluster, "pod": m.pod("p", m.pod_spec(96_000)), "types": TYPES}

    _, report = ask(f"{command} -f pod.json -c cluster.json {flags}", **files)

    assert ("--instance-types" in report["blocked"][0]["cause"]["nextStep"]) != has_all_types
