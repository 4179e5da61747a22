"""A changed NodePool, node class or autoscaler is judged by its new settings, not by the records of the old ones."""

import re

import pytest
import yaml

from tests.support import manifests as m
from tests.support import recorded_states as s
from tests.support.cases import patched
from tests.support.karpenter import FIXTURES, READY, WITHOUT_POOLS, zonal_node_class, zonal_pool
from tests.support.own_formats import scenario

SIMULATE = "simulate -c cluster.json -f release.json --autoscale"
WAITING = s.pod("waiting", on="", age=5, spec=m.pod_spec(3500))
REFUSED = s.event(WAITING, "FailedScheduling", "no instance type", component="karpenter")
CLAIM = m.manifest("karpenter.sh/v1", "NodeClaim", "general-x7k2p")
UNREGISTERED = [*READY, {"type": "NodeRegistrationHealthy", "status": "False", "reason": "RegistrationFailed"}]


def doubts(report):
    codes = {finding["code"] for finding in report["findings"] if finding["weight"] != "note"}
    return codes & {"recorded-scale-up-failure", "autoscaler-not-modeled"}


def no_capacity(message):
    return s.event(CLAIM, "InsufficientCapacityError", message)


@pytest.mark.parametrize(
    ("old", "record", "new", "is_unknown"),
    [
        (zonal_pool("c"), s.event(zonal_pool(), "NoCompatibleInstanceTypes"), zonal_pool(), False),
        (zonal_pool(), s.event(zonal_pool(), "NoCompatibleInstanceTypes"), zonal_pool(), True),
        (zonal_pool(capacity="spot"), no_capacity("UnfulfillableCapacity"), zonal_pool(), False),
        (zonal_pool("b"), no_capacity("InsufficientInstanceCapacity"), zonal_pool(), False),
        (zonal_pool("b"), no_capacity("VcpuLimitExceeded"), zonal_pool(), True),
        (zonal_pool("b"), REFUSED, zonal_pool(), False),
        (zonal_pool(node_class="broken", conditions=UNREGISTERED), s.event(WAITING, "Other"), zonal_pool(), False),
        (zonal_pool("b", conditions=UNREGISTERED), s.event(WAITING, "Other"), zonal_pool(), True),
        (zonal_pool("b"), s.event(zonal_pool(), "", "Failed resolving NodeClass"), zonal_pool(), True),
    ],
)
def test_record_concerns_only_nodes_that_the_old_pool_could_launch(ask, old, record, new, is_unknown):
    code, report = ask(SIMULATE, cluster=[*WITHOUT_POOLS, zonal_node_class("ab"), old, WAITING, record], release=new)
    assert (code, doubts(report)) == (0, {"recorded-scale-up-failure"} if is_unknown else set())
    _, report = ask("explain release.json -c cluster.json --autoscale", release=[new, m.pod("p", m.pod_spec(3500))])
    assert doubts(report) == ({"recorded-scale-up-failure"} if is_unknown else set())


@pytest.mark.parametrize(("zone", "expected"), [("a", set()), ("b", {"autoscaler-not-modeled"})])
def test_applied_node_class_is_not_known_to_have_new_subnets(ask, zone, expected):
    _, report = ask(
        SIMULATE,
        cluster=[*WITHOUT_POOLS, zonal_node_class("a"), zonal_pool(zone), WAITING],
        release=zonal_node_class(),
    )
    assert doubts(report) == expected


def controller(overhead):
    spec = m.pod_spec(10, image="public.ecr.aws/karpenter/controller:1.8.0")
    spec["containers"][0]["env"] = [{"name": "VM_MEMORY_OVERHEAD_PERCENT", "value": overhead}]
    return m.deployment("karpenter", 1, spec)


@pytest.mark.parametrize(("old", "new", "code"), [("0.4", "0.05", 0), ("0.4", "0.4", 1), ("0.05", "0.4", 1)])
def test_applied_memory_overhead_takes_effect(ask, old, new, code):
    spec = m.pod_spec(100)
    spec["containers"][0]["resources"]["requests"]["memory"] = "24Gi"
    pod = s.pod("waiting", on="", spec=spec)
    types = {
        "InstanceTypes": [
            {
                "InstanceType": "m6i.2xlarge",
                "VCpuInfo": {"DefaultVCpus": 8},
                "MemoryInfo": {"SizeInMiB": 32768},
                "ProcessorInfo": {"SupportedArchitectures": ["x86_64"]},
                "SupportedUsageClasses": ["on-demand"],
                "NetworkInfo": {"MaximumNetworkInterfaces": 4, "Ipv4AddressesPerInterface": 15},
            }
        ]
    }
    objects = [*WITHOUT_POOLS, zonal_node_class("a"), zonal_pool(), controller(old), pod, *[REFUSED] * (old == "0.4")]
    command = f"{SIMULATE} --instance-types types.json"
    exit_code, report = ask(command, cluster=objects, release=controller(new), types=types)
    assert (exit_code, doubts(report)) == (code, set())


def test_pods_that_were_pending_lose_no_margin(ask):
    pinned = s.pod("pinned", on="", spec=m.pod_spec(100, nodeSelector={"route": "partner"}))
    fixed = zonal_pool()
    fixed["spec"]["template"]["metadata"] = {"labels": {"route": "partner"}}
    deployment, replica_set = s.deployment("gateway", spec=pinned["spec"])
    objects = [
        *WITHOUT_POOLS,
        zonal_node_class("a"),
        zonal_pool(),
        deployment,
        replica_set,
        s.pod("gateway-1", replica_set, on=""),
    ]
    files = {"cluster": objects, "release": fixed, "gate": scenario({"schedulable": "manifests"})}
    code, report = ask("gate gate.json -c cluster.json -f release.json --autoscale", **files)
    assert (code, "gateway" in str([scenario["impact"]["lostMargins"] for scenario in report["scenarios"]])) == (
        0,
        False,
    )


def cluster_autoscaler(max_size):
    spec = m.pod_spec(10, image="registry.k8s.io/autoscaling/cluster-autoscaler:v1.34.0")
    groups = re.findall(r"name: (https://\S+)", (FIXTURES / "cluster-autoscaler.yaml").read_text())
    spec["containers"][0]["args"] = [f"--nodes=1:{max_size}:{group}" for group in groups]
    return m.deployment("cluster-autoscaler", 1, spec)


@pytest.mark.parametrize(("max_size", "code"), [(1, 1), (3, 0)])
def test_higher_maximum_ends_the_recorded_refusal(ask, max_size, code):
    text = (FIXTURES / "cluster-autoscaler.yaml").read_text().replace("maxSize: 4", "maxSize: 1")
    pod = s.pod("waiting", on="", spec=m.pod_spec(3000))
    refusal = s.event(pod, "NotTriggerScaleUp", "2 max node group size reached", 1, "cluster-autoscaler", "Normal")
    objects = [*filter(None, yaml.safe_load_all(text)), cluster_autoscaler(1), pod, refusal]
    exit_code, report = ask(SIMULATE, cluster=objects, release=cluster_autoscaler(max_size))
    assert (exit_code, doubts(report)) == (code, set())


@pytest.mark.parametrize(
    ("release", "expected"),
    [
        (m.deployment("other", 1, m.pod_spec(10)), (1, set())),
        (m.manifest("node.k8s.io/v1", "RuntimeClass", "any", handler="runc"), (0, {"recorded-scale-up-failure"})),
    ],
)
def test_unexplained_refusal_only_casts_doubt_on_a_changed_cluster(ask, release, expected):
    code, report = ask(
        SIMULATE, cluster=[*WITHOUT_POOLS, zonal_node_class("a"), zonal_pool(), WAITING, REFUSED], release=release
    )
    assert (code, doubts(report)) == expected


def test_refusal_decides_the_unchanged_cluster(ask):
    cluster = [
        *WITHOUT_POOLS,
        zonal_node_class("a"),
        zonal_pool(),
        WAITING,
        REFUSED,
        m.pdb("unused"),
        s.node("a1"),
        s.pvc("data"),
    ]
    cluster[-2]["status"]["allocatable"] = {"cpu": "1", "memory": "1Gi", "pods": "5"}
    assert ask("explain pod/waiting -n shop -c cluster.json --autoscale", cluster=cluster)[0] == 1


@pytest.mark.parametrize(
    ("labels", "is_refused", "expected"),
    [
        ({"team": "batch"}, True, (0, {"recorded-scale-up-failure"})),
        ({"team": "batch"}, False, (0, set())),
        ({}, True, (1, set())),
    ],
)
def test_described_node_group_is_simulated_despite_a_refusal(ask, labels, is_refused, expected):
    taint = {"key": "team", "effect": "NoSchedule"}
    spec = m.pod_spec(100, nodeSelector={"team": "batch"}, tolerations=[taint | {"operator": "Exists"}])
    pod = s.pod("waiting", on="", age=30 if is_refused else 1, spec=spec)
    refusal = s.event(pod, "NotTriggerScaleUp", "1 node(s) didn't match", 1, "cluster-autoscaler", "Normal")
    template = {"allocatable": {"cpu": "4", "memory": "8Gi", "pods": 20}, "labels": labels, "taints": [taint]}
    group = {"name": "batch", "minSize": 0, "maxSize": 2, "template": template}
    code, report = ask(
        "simulate -c cluster.json --autoscale --node-groups groups.json",
        cluster=[s.node("a1"), pod, *[refusal] * is_refused],
        groups={"apiVersion": "kschedctl.dev/v1alpha1", "kind": "NodeGroups", "groups": [group]},
    )
    assert (code, doubts(report)) == expected
    assert ("node-template/label" in str(report)) == (not labels)
    assert ("predates" in str(report["findings"])) == bool(doubts(report))


@pytest.mark.parametrize(
    ("declared", "code", "needs_tag"),
    [
        ({}, 1, True),
        ({"cpu": "50m"}, 1, False),
        ({"ephemeral-storage": "1Ti"}, 1, False),
        ({"ephemeral-storage": "3Ti"}, 0, False),
    ],
)
@pytest.mark.usefixtures("certain_answers")
def test_undeclared_storage_is_not_blamed_on_the_instance_type(ask, declared, code, needs_tag):
    spec = m.pod_spec(100, nodeSelector={"team": "batch"})
    spec["containers"][0]["resources"]["requests"]["ephemeral-storage"] = "2Ti"
    template = {"allocatable": {"cpu": "4", "memory": "8Gi"} | declared, "labels": {"team": "batch"}}
    group = {"name": "batch", "minSize": 0, "maxSize": 2, "template": template}
    exit_code, report = ask(
        "simulate -c cluster.json --autoscale --node-groups groups.json --kubernetes-version 1.34",
        cluster=[s.node("a1"), s.pod("waiting", on="", age=1, spec=spec)],
        groups={"apiVersion": "kschedctl.dev/v1alpha1", "kind": "NodeGroups", "groups": [group]},
    )
    assert (exit_code, "node-template/resources/ephemeral-storage" in str(report)) == (code, needs_tag)


@pytest.mark.parametrize(("is_preferred", "is_required"), [(True, False), (True, True), (False, True), (False, False)])
def test_preference_is_named_if_it_alone_makes_karpenter_ignore_a_pod(ask, is_preferred, is_required):
    term = {"matchExpressions": [{"key": "karpenter.sh/nodepool", "operator": "DoesNotExist"}]}
    affinity = {"preferredDuringSchedulingIgnoredDuringExecution": [{"weight": 1, "preference": term}] * is_preferred}
    if is_required:
        affinity["requiredDuringSchedulingIgnoredDuringExecution"] = {"nodeSelectorTerms": [term]}
    spec = m.pod_spec(3500, affinity={"nodeAffinity": affinity})
    cluster = [*WITHOUT_POOLS, zonal_node_class("a"), zonal_pool(), s.pod("waiting", on="", spec=spec)]
    code, report = ask("simulate -c cluster.json --autoscale", cluster=cluster)
    assert code == (is_preferred or is_required)
    assert ("preferred node affinity" in str(report)) == (is_preferred and not is_required)


@pytest.mark.parametrize(("cpu", "code", "old_pods"), [("5", 0, 0), ("2", 1, 2)])
def test_fix_lets_a_stalled_rollout_continue(ask, cpu, code, old_pods):
    deployment, new = s.deployment("web", 3, m.pod_spec(1500))
    _, old = s.deployment("web", 3, m.pod_spec(1000))
    old["metadata"]["name"] = "web-old"
    new["spec"]["replicas"] = 1
    stalled = s.pod("web-new", new, on="")
    stalled["status"]["conditions"] = [s.condition("PodScheduled", "False", "Unschedulable")]
    nodes = [s.node(f"a{index}") for index in range(4)]
    for node, size in zip(nodes, ["1", "1", "1", cpu], strict=True):
        node["status"]["allocatable"] = node["status"]["allocatable"] | {"cpu": size}
    pods = [s.pod(f"web-{index}", old, on=f"a{index}") for index in range(3)]
    objects = [*nodes[:3], deployment, old, new, stalled, *pods]
    exit_code, report = ask("simulate -c cluster.json -f release.json", cluster=objects, release=nodes[3])
    assert (exit_code, [rollout["old"] for rollout in report["rollouts"]]) == (code, [old_pods])


@pytest.mark.parametrize(
    ("release", "is_changed"),
    [
        (controller("0.05"), True),
        (patched(zonal_pool(), spec={"limits": {"cpu": "500"}}), True),
        (controller("0.075"), False),
        (zonal_pool(), False),
    ],
)
def test_event_is_said_to_predate_only_a_change_of_the_autoscaler(ask, release, is_changed):
    cluster = [*WITHOUT_POOLS, zonal_node_class("a"), zonal_pool(), controller("0.075"), WAITING, REFUSED]
    unrelated = m.manifest("node.k8s.io/v1", "RuntimeClass", "any", handler="runc")
    _, report = ask(SIMULATE, cluster=cluster, release=[release, unrelated])

    (finding,) = (finding for finding in report["findings"] if finding["code"] == "recorded-scale-up-failure")
    assert finding["weight"] == "unknown"
    assert ("predates" in finding["message"]) == is_changed
    assert finding["nextStep"].startswith("Correct") != is_changed
