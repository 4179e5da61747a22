"""Each function that can claim the headline does so for its fault, and not for a twin with a harmless pattern.

The twin's pod is pending too, so that the function is asked.
"""

import copy
import json

import pytest

from kschedctl.diagnosis.causes.diagnosis import registry
from kschedctl.diagnosis.causes.headline import HEADLINE_CODES, cause_from_offers
from tests.gallery import causes as g
from tests.gallery.clusters import A1, B1, ask, autoscaled
from tests.support import agent_clusters as a
from tests.support import chains
from tests.support import cluster_autoscaler as ca
from tests.support import manifests as m
from tests.support import missing_providers as p
from tests.support import recorded_states as s
from tests.support.autoscaled_nodes import karpenter
from tests.support.cases import Case, cron_job, job, labeled, patched, web
from tests.support.causes import GPU, gpu_spec
from tests.support.check_cases.common import CLAIM, CORDONED, MOUNT, elsewhere, hook, repelling
from tests.support.check_clusters import app, running
from tests.support.failed_launches import group_in_backoff, zone_outage
from tests.support.screen_laws import DELETES

pytestmark = pytest.mark.usefixtures("in_tmp_path")

TABLES = ("DETECTORS", "ATTEMPT_DETECTORS", "EXPLAINERS", "FINAL_REMARKERS", "ORIGIN_REFINERS", "REMARKERS")
TABLE_BY_FUNCTION = {function.__name__: table for table in TABLES for function in getattr(registry, table)}
WITHOUT_CLAIM = {
    "claim_neighbor",
    "daemon_overhead",
    "decimal_node_size",
    "default_selector_override",
    "disabled_preemption",
    "explicit_request",
    "failing_agents",
    "idle_neighbor",
    "largest_consumer",
    "port_daemon_set",
    "with_claim_holders",
    "with_sibling_claim",
    "classless_volume",
    "with_cordon_purpose",
    "with_open_zones",
    "with_wider_label",
    "port_conflicts",
    "planned_attach_limit",
    "with_unknown_host",
    "zone_share",
}
"""These only add evidence or advice, or extend the filter's own comparison to more nodes."""

HUGE = 9000
TOLERANT = {"tolerations": [m.POOL_TAINT]}
SPREAD = m.zone_spread("web")
ONE_PER_NODE = m.one_per_node("web")
FULL_A1 = app("root", "a1", cpu=3700)
PLUGIN = m.workload("DaemonSet", "nvidia-device-plugin", m.pod_spec(10, nodeSelector={f"{GPU}.present": "true"}))
GPU_TAINT = {"key": GPU, "effect": "NoSchedule"}
GPU_NODE = labeled(patched(B1, status={"allocatable": {GPU: "1"}}), {f"{GPU}.present": "true"})


def with_twin(case, old, new):
    """Return a case, and a copy with a piece of its input replaced."""
    twin = copy.copy(case)
    text = json.dumps(case.files)
    assert old in text
    twin.files = json.loads(text.replace(old, new))
    return case, twin


def skipped_by_plugin(*taints):
    release = [m.deployment("web", 1, gpu_spec(1, tolerations=list(taints)))]
    return ask("explain", release, [PLUGIN], both_tainted(*taints))


def both_tainted(*taints):
    return g.both_nodes(spec={"taints": list(taints)})


def starting_node(cpu):
    node = patched(B1, spec={"taints": [{"key": "node.cilium.io/agent-not-ready", "effect": "NoSchedule"}]})
    return ask("explain", [web(1, cpu)], [*FULL_A1, m.workload("DaemonSet", "cilium", s.SPEC)], [A1, node])


def provisioned_after_failure():
    event = s.event(g.BOUND_CLAIM, "ProvisioningFailed", "timed out", component=m.CSI_DRIVER)
    return ask("explain", cluster=[*g.STORAGE, event, *chains.oversized("web", **MOUNT)])


def old_job(cpu):
    owner = cron_job(cpu, TOLERANT)
    old = s.job("daily-1", owner=owner, active=1)
    return ask("explain", cluster=[owner, old, s.unschedulable("daily-1-x", old)], nodes=both_tainted(m.POOL_TAINT))


def old_replicas(**new_fields):
    owner = m.stateful_set("web", 3, m.pod_spec(200, **new_fields)) | {"status": {"updateRevision": "web-new"}}
    spec = m.pod_spec(100, **ONE_PER_NODE)
    pods = [s.pod(f"web-{index}", owner, on=node, spec=spec) for index, node in enumerate(["a1", "b1", ""])]
    return ask("explain", cluster=[owner, *(labeled(pod, {"controller-revision-hash": "web-old"}) for pod in pods)])


def update(old_fields, new_fields, nodes=(A1, B1)):
    return ask("gate", [web(2, 600, **new_fields)], running(web(2, **old_fields), "a1", "b1"), nodes)


def in_tree_volume(labels):
    volume = patched(g.VOLUME, spec={"csi": None, "awsElasticBlockStore": {"volumeID": "vol-1"}})
    migrated = {"annotations": {"storage.alpha.kubernetes.io/migrated-plugins": "kubernetes.io/aws-ebs"}}
    csi_node = patched(m.manifest("storage.k8s.io/v1", "CSINode", "a1"), metadata=migrated)
    return ask("explain", [g.DATABASE], [g.BOUND_CLAIM, volume, g.STORAGE_CLASS, csi_node], [labeled(A1, labels)])


def empty_group(taint):
    template = {"allocatable": {"cpu": "8", "memory": "32Gi"}, "taints": [taint]}
    groups = ca.groups_file({"name": "spare", "maxSize": 4, "template": template})
    release = [m.deployment("web", 1, gpu_spec(1, tolerations=[taint]))]
    return ask("simulate --autoscale --node-groups groups.json", release, [PLUGIN], groups=groups)


def stopped_karpenter(**fields):
    cluster = [
        m.workload(
            "Deployment",
            "karpenter",
            m.pod_spec(100, image="public.ecr.aws/karpenter/controller:1.5.0"),
            "kube-system",
            replicas=0,
        ),
        *app("root", "a1", "b1", cpu=3700),
    ]
    return ask(
        "explain",
        cluster=[*cluster, *chains.pending("web", m.pod_spec(500, **fields))],
        nodes=autoscaled(karpenter, 2),
    )


def after_preemption(cpu):
    victim = chains.pending("web", m.pod_spec(cpu))
    event = s.event(s.pod("web-abc-gone", victim[1]), "Preempted", component="default-scheduler", type_="Normal")
    event["related"] = {"kind": "Pod", "namespace": m.NAMESPACE, "name": "root-abc-1"}
    preemptor = chains.running("root", m.pod_spec(3700, priority=1000))
    return ask("explain", cluster=[*victim, *preemptor, event], nodes=[A1])


def free_volume_on_tainted_node(cpu):
    volume = patched(
        m.zonal_volume(s.pvc("data"), "eu-west-1b"), spec={"claimRef": None}, status={"phase": "Available"}
    )
    storage = [CLAIM, volume, g.STORAGE_CLASS | {"provisioner": "kubernetes.io/no-provisioner"}]
    return ask("explain", [g.DATABASE], storage, [A1, s.node("b1", zone="eu-west-1b", cpu=cpu, tainted=True)])


def replaced_pool(cpu):
    nodes = [A1, s.node("a2", zone="eu-west-1a")]
    old = [patched(labeled(node, {ca.EKS_POOL: "general-v1"}), spec=CORDONED) for node in nodes]
    new = labeled(s.node("b1", age=5, zone="eu-west-1b", cpu=cpu), {ca.EKS_POOL: "general-v2"})
    return ask("explain", [g.DATABASE], g.STORAGE, [*old, new])


def needs_neighbors(*names, cluster):
    terms = [{"labelSelector": m.selector(name), "topologyKey": m.HOSTNAME} for name in names]
    return ask("explain", [web(affinity={"podAffinity": {g.REQUIRED: terms}})], cluster)


def without_b1(flag, **fields):
    return ask(f"simulate {flag}", cluster=[*FULL_A1, *app("web", "b1", cpu=500, pod=fields)])


GPU_AND_DISK = ask("explain", [m.deployment("web", 1, gpu_spec(1, **MOUNT))], [PLUGIN, *g.STORAGE], [A1, GPU_NODE])
TAINTED_DOMAIN = update(SPREAD, SPREAD, [A1, B1, s.node("c1", zone="eu-west-1c", tainted=True)])
ZONE_LOSS = f"--fail-domain {m.ZONE}=eu-west-1b"

CASES = {
    "refused_claim": (
        g.CASES["ProvisionerRefuses"],
        ask(
            "gate",
            [p.selected_volume(storageClassName="zonal"), p.new_claim(**p.SELECTOR), web(1, HUGE, **MOUNT)],
            [p.disk_class("Immediate")],
        ),
    ),
    "failed_provisioning": (g.failed_provisioning(), provisioned_after_failure()),
    "release_order": (
        g.CASES["ReleaseOrder"],
        ask("gate", [hook(job(cpu=HUGE, pod=MOUNT)), web(), CLAIM], [CLAIM, g.STORAGE_CLASS]),
    ),
    "old_revision": with_twin(g.old_revision(), '"100m"', '"8000m"'),
    "storage_capacity": (
        g.storage_capacity(),
        ask("gate", [web(1, HUGE, **MOUNT), CLAIM], [g.csi_driver(), g.STORAGE_CLASS]),
    ),
    "too_few_domains": (
        g.CASES["TooFewDomains"],
        ask("gate", [web(3, **repelling("root", topologyKey=m.ZONE))], app("root", "a1", "b1")),
    ),
    "job_deadlock": with_twin(g.spark_drivers(), '"1000m"', '"3950m"'),
    "agent_off_new_nodes": (
        Case("simulate --add-node like=g1=1 --scale shop/sts/model=2", a.gpu_pool()),
        Case("simulate --add-node like=g1=1 --scale shop/sts/model=3", a.gpu_pool(a.GPU_TAINT)),
        Case("simulate --add-node like=g1=1", a.gpu_pool()[:3], [a.model(cpu=9000)]),
    ),
    "missing_agent": (
        skipped_by_plugin(GPU_TAINT),
        skipped_by_plugin(),
        skipped_by_plugin(m.POOL_TAINT),
        GPU_AND_DISK,
    ),
    "unusable_new_node": with_twin(g.small_new_node(), "1->2", "1->3"),
    "dead_zone_launch": (
        g.CASES["LaunchesIntoDeadZone"],
        ask("explain", cluster=app("other", "b9", cpu=3700), nodes=[*zone_outage(), s.node("b9", zone="eu-west-1b")]),
    ),
    "whole_job": with_twin(g.training_job(), "PyTorchJob", "Workflow"),
    "lost_zone": (without_b1(ZONE_LOSS, **g.IN_ZONE_B), without_b1(ZONE_LOSS)),
    "wrong_effect": with_twin(g.CASES["WrongEffect"], '"500m"', '"9000m"'),
    "shared_claim": (
        g.CASES["SharedClaim"],
        ask("gate", [web(**MOUNT, nodeSelector={"disk": "ssd"})], [*g.STORAGE, *app("db", "a1", pod=MOUNT)]),
    ),
    "unready_nodes": (starting_node(500), starting_node(HUGE)),
    "stuck_drain": with_twin(g.half_drained(), '"maxUnavailable": 1', '"maxUnavailable": 2'),
    "awaited_pods": (
        needs_neighbors("root", cluster=chains.oversized()),
        needs_neighbors("root", cluster=map(elsewhere, chains.oversized())),
    ),
    "old_pods_in_the_way": (
        update(ONE_PER_NODE, ONE_PER_NODE),
        update(ONE_PER_NODE, ONE_PER_NODE | {"nodeSelector": {"disk": "ssd"}}),
        TAINTED_DOMAIN,
    ),
    "old_template/job": (old_job(100), old_job(HUGE)),
    "old_template/rule": (old_replicas(), old_replicas(**ONE_PER_NODE), old_replicas(nodeSelector={"disk": "ssd"})),
    "group_backoff": (g.CASES["GroupInBackoff"], ask("explain", nodes=group_in_backoff("NoActivity"))),
    "failed_launch": (g.CASES["PoolLaunchFails"], Case("explain", p.failed_launch(pool="other"))),
    "no_scale_up": (empty_group(GPU_TAINT), empty_group(m.POOL_TAINT)),
    "autoscaler_outage": (stopped_karpenter(), stopped_karpenter(nodeSelector={"karpenter.sh/nodepool": "batch"})),
    "past_preemption": (after_preemption(500), after_preemption(HUGE)),
    "with_unreachable_volume/zone": (
        g.CASES["VolumeTopology"],
        in_tree_volume({"topology.ebs.csi.aws.com/zone": "eu-west-1b"}),
    ),
    "with_unreachable_volume/driver": (
        in_tree_volume({}),
        in_tree_volume({"topology.ebs.csi.aws.com/zone": "eu-west-1b"}),
    ),
    "shared_fault": (
        ask("explain", [web()], nodes=map(p.unready_node, ["a1", "b1"])),
        ask("explain", [web(1, HUGE)], nodes=[A1, p.unready_node("b1")]),
    ),
    "emptiest_domains": (
        TAINTED_DOMAIN,
        ask(
            "gate",
            [web(3, 1500, **m.zone_spread("web", nodeTaintsPolicy="Honor"))],
            nodes=[A1, patched(B1, spec=g.TAINTED)],
        ),
    ),
    "growth": (
        ask("gate", [web(3, 3000)], running(web(1, 3000), "a1")),
        ask("gate", [web(3, **ONE_PER_NODE)], running(web(**ONE_PER_NODE), "a1")),
    ),
    "low_priority": (
        g.CASES["DaemonSetRejection"],
        ask("gate", [g.AGENT], running(m.workload("DaemonSet", "large", m.pod_spec(3700)), "a1"), [A1]),
    ),
    "too_few_nodes": (ask("gate", [web(3, **ONE_PER_NODE)]), ask("gate", [web(2, **ONE_PER_NODE)], FULL_A1)),
    "repelling_workloads": (
        g.CASES["ExistingPodAntiAffinity"],
        ask("explain", [web()], app("root", "a1", "b1", cpu=3700, pod=m.one_per_node("root"))),
    ),
    "matches_in_other_namespaces": (
        needs_neighbors("root", cluster=map(elsewhere, app("root", "b1"))),
        needs_neighbors("root", cluster=[*FULL_A1, *map(elsewhere, app("root", "b1"))]),
    ),
    "terms_met_separately": (
        needs_neighbors("root", "db", cluster=[*app("root", "a1"), *app("db", "a1")]),
        needs_neighbors("root", "db", cluster=app("root", "a1")),
    ),
    "faulty_nodes": with_twin(
        ask("explain", [web()], FULL_A1, [A1, p.unready_node("b1", "PLEG is not healthy")]), '"500m"', '"9000m"'
    ),
    "removed_nodes": (
        ask(
            "simulate --remove-node b1",
            cluster=app("web", "b1", pod={"nodeSelector": {"disk": "ssd"}}),
            nodes=[A1, labeled(s.node("b1", zone="eu-west-1a"), {"disk": "ssd"})],
        ),
        ask("simulate --remove-node b1", [web(nodeSelector={"disk": "ssd"})]),
    ),
    "misplaced_volume": with_twin(
        Case("explain", [m.node("a1", cpu=400), m.node("b1", "b"), *p.pod_with_volume_in_zone_a("12:00:02")]),
        "12:00:02",
        "09:00:00",
    ),
    "reserved_volume": (free_volume_on_tainted_node(4000), free_volume_on_tainted_node(100)),
    "retired_pool": (replaced_pool(4000), replaced_pool(100)),
    "near_nodes": with_twin(
        ask("explain", [web(nodeSelector={"pool": "general"})], FULL_A1, [A1, labeled(B1, {"pool": "genral"})]),
        "genral",
        "batch",
    ),
}
"""By function, with any variant after a slash: a case with its fault, and then its twins."""


def claims_of(name, case, monkeypatch):
    """Run a case, and return for each call of a registered function whether it has claimed the headline."""
    name = name.partition("/")[0]
    table = TABLE_BY_FUNCTION[name]
    functions = getattr(registry, table)
    function = next(entry for entry in functions if entry.__name__ == name)
    claims = []

    def spy(subject, *others):
        result = function(subject, *others)
        if table.endswith("REMARKERS"):
            result = list(result)
            claims.append(any(remark.reason and remark.code in HEADLINE_CODES for remark in result))
        elif table == "EXPLAINERS":
            result = list(result)
            claims.append(cause_from_offers(subject.symptom, result).text() != subject.symptom.text())
        elif table == "ORIGIN_REFINERS":
            claims.append(result.clause != subject.clause)
        elif table == "DETECTORS":
            claims.append(result is not None and result.text() != subject.symptom.text())
        else:
            claims.append(result is not None)
        return result

    with monkeypatch.context() as patch:
        patch.setattr(registry, table, [spy if entry is function else entry for entry in functions])
        causes = [entry["cause"] for entry in case.report()["blocked"]]
    assert not any(
        DELETES.search(line) for cause in causes if not cause["nextStepTested"] for line in cause["commands"]
    )
    return set(claims)


def test_every_detector_has_a_twin():
    with_twins = {name.partition("/")[0] for name, (_, *twins) in CASES.items() if twins}

    assert with_twins == TABLE_BY_FUNCTION.keys() - WITHOUT_CLAIM


@pytest.mark.parametrize("name", CASES)
def test_detector_claims_the_headline_only_for_its_fault(name, monkeypatch):
    fault, *twins = CASES[name]

    assert True in claims_of(name, fault, monkeypatch)
    assert [claims_of(name, twin, monkeypatch) for twin in twins] == [{False}] * len(twins)


def test_setting_that_only_an_old_job_has_is_reported_there():
    (blocked,) = old_job(100).report()["blocked"]

    setting = blocked["cause"]["settings"][0]
    assert (setting["object"]["kind"], setting["path"]) == ("Job", "/spec/template/spec/tolerations")
