"""Karpenter launches nodes only for the resources that NodeClaims report or NodeOverlays add."""

import json
import shlex

import pytest

from kschedctl.control_plane.autoscaling.instance_types.aws import EFA
from kschedctl.control_plane.autoscaling.instance_types.model import INSTANCE_TYPE
from kschedctl.objects.nodes.karpenter_labels import NODE_POOL
from tests.support import cli
from tests.support import manifests as m
from tests.support.cases import Case, gate, labeled, patched
from tests.support.input_files import write_files
from tests.support.karpenter import READY, cluster, new_nodes, pool, reason, requirement, web
from tests.support.mutated_workloads import container, running

pytestmark = pytest.mark.usefixtures("in_tmp_path")

FUSE = "example.com/fuse"
GPU = "nvidia.com/gpu"


def with_device(resource=FUSE, reported=0):
    """Each node advertises 4 of a resource, and its NodeClaim reports another amount."""
    amounts = {"Node": 4, "NodeClaim": reported}
    objects = []
    for obj in cluster(pool(labels={"team": "ci"})):
        if amount := amounts.get(obj["kind"]):
            resources = obj["status"]["allocatable"] | {resource: str(amount)}
            objects.append(patched(obj, status={"capacity": resources, "allocatable": resources}))
        else:
            objects.append(obj)
    return objects


def with_claims(change):
    return [change(obj) if obj["kind"] == "NodeClaim" else obj for obj in with_device()]


def overlay(*requirements, name="fuse", amount=4, conditions=READY, **spec):
    spec = {"requirements": list(requirements), "capacity": {FUSE: str(amount)}} | spec
    return m.manifest("karpenter.sh/v1alpha1", "NodeOverlay", name, spec=spec, status={"conditions": conditions})


def release(resource=FUSE):
    return [web(2, containers=[container(cpu="1", limits={resource: "1"})])]


def simulate(objects, resource=FUSE, manifests=()):
    return Case("simulate --autoscale --orders 1", objects, [*release(resource), *manifests])


def overlaid(*overlays):
    return simulate([*with_device(), *overlays])


CASES = {
    "not reported": (simulate(with_device()), "no", 0),
    "reported": (simulate(with_device(reported=4)), "yes", 1),
    "shared GPU": (simulate(with_device(GPU, reported=1), GPU), "yes", 2),
    "GPU that other types may have": (simulate(with_device(GPU), GPU), "no", 0),
    "EFA": (simulate(with_device(EFA), EFA), "yes", 1),
    "claims without capacity": (simulate(with_claims(lambda c: patched(c, status={"capacity": None}))), "yes", 1),
    "claims of another type": (simulate(with_claims(lambda c: labeled(c, {INSTANCE_TYPE: "m6i.xlarge"}))), "no", 0),
    "overlay": (overlaid(overlay(requirement(INSTANCE_TYPE, "In", "m5.xlarge"))), "yes", 1),
    "for a pool label": (overlaid(overlay(requirement("team", "In", "ci"))), "yes", 1),
    "for another pool": (overlaid(overlay(requirement(NODE_POOL, "In", "other"))), "no", 0),
    "for an unseen type": (overlaid(overlay(requirement(INSTANCE_TYPE, "In", "c5.large"))), "no", 0),
    "for another resource": (overlaid(overlay(capacity={"example.com/kvm": "1"})), "no", 0),
    "heavier overlay": (overlaid(overlay(), overlay(name="a", amount=1, weight=5)), "yes", 2),
    "rejected overlay": (overlaid(overlay(conditions=[{"type": "Ready", "status": "False"}])), "no", 0),
    "priced overlay": (overlaid(overlay(priceAdjustment="-10%")), "unknown", 1),
    "first overlay": (simulate(with_device(), manifests=[patched(overlay(), status=None)]), "unknown", 1),
    "older snapshot": (overlaid(patched(overlay(), spec=None, status=None)), "unknown", 1),
    "no node advertises it": (simulate(cluster(pool(), overlay())), "unknown", 1),
}


@pytest.mark.parametrize("name", CASES)
def test_nodes_for_an_extended_resource(name):
    case, verdict, node_count = CASES[name]
    report = case.report()
    assert (report["verdict"], len(new_nodes(report))) == (verdict, node_count)


@pytest.mark.parametrize(
    ("name", "code"),
    [
        ("not reported", "incompatible"),
        ("GPU that other types may have", "unknown"),
        ("for an unseen type", "unknown"),
    ],
)
def test_refusal_is_certain_only_if_no_other_type_can_have_the_resource(name, code):
    assert reason(CASES[name][0].report()).startswith(code)


def test_node_that_is_launched_for_another_pod_has_the_resource():
    other = patched(m.deployment("other", 1, m.pod_spec(1000)), metadata={"namespace": "default"})
    report = simulate(with_device(), manifests=[other]).report()
    assert (report["verdict"], len(new_nodes(report))) == ("yes", 1)


def test_snapshot_keeps_the_overlay():
    write_files(cluster=[*with_device(), overlay()], release=release())
    cli.run("snapshot", "convert", "cluster.json", "--to", "snapshot", "-o", "saved.json")
    result = cli.run("simulate", "--autoscale", "-c", "saved.json", "-f", "release.json", "-o", "json")
    assert result.report["verdict"] == "yes"


DEVICE_USERS = running("ab", "mounter", template={"containers": [container(cpu="100m", limits={FUSE: "1"})]})
UPGRADES = {
    "not reported": ([*with_device(), *DEVICE_USERS], ["upgrade-restricted"]),
    "reported": ([*with_device(reported=4), *DEVICE_USERS], []),
    "overlay": ([*with_device(), overlay(), *DEVICE_USERS], []),
    "not requested": (with_device(), []),
}


@pytest.mark.parametrize("route", ["drain", "gate"])
@pytest.mark.parametrize("name", UPGRADES)
def test_upgrade_relies_only_on_resources_that_karpenter_expects(name, route):
    objects, codes = UPGRADES[name]
    objects = [*objects, m.pdb("other", maxUnavailable=1)]
    report = (
        Case("drain a b --replace", objects) if route == "drain" else gate({"upgradable": "*"}, objects)
    ).report()
    assert [finding["code"] for finding in report["findings"] if finding["weight"] != "note"] == codes
    assert report["verdict"] == ("unknown" if codes else "yes")


def test_printed_overlay_gets_the_pods_a_node():
    (command,) = simulate(with_device()).report()["blocked"][0]["cause"]["commands"]
    printed = patched(json.loads(shlex.split(command)[2]), metadata={"name": "new"}, status={"conditions": READY})

    assert printed["spec"]["capacity"] == {FUSE: "4"}
    assert overlaid(printed).report()["verdict"] == "yes"
