"""Each rule by which an autoscaler keeps, drifts or surges a node, and the nearest case without it."""

import pytest

from kschedctl.control_plane.scheduler.cycle.options import SchedulingOptions
from kschedctl.simulation.simulator import Simulator
from kschedctl.whatif.disruption.scale_down import karpenter_removal
from kschedctl.whatif.disruption.scale_down.check_nodes import check_all_nodes
from kschedctl.whatif.disruption.scale_down.release_effects import disrupted_by_release
from kschedctl.whatif.disruption.scale_down.rules import ScaleDownRules
from kschedctl.whatif.disruption.upgrade_karpenter import drift_obstacles, limit_surge_to_node_pool
from kschedctl.whatif.disruption.upgrade_strategy import UpgradeSettings, upgrade_pools
from kschedctl.whatif.simulate import SimulationSpec
from tests.support import manifests as m
from tests.support.builders import node, pod, session
from tests.support.cases import annotated, labeled, parsed, patched
from tests.support.cluster_autoscaler import PREFIX, asg, deployment, group, member, status
from tests.support.karpenter import managed, node_class, pool, requirement
from tests.support.whatif import controlled, replica, workload

DO_NOT_DISRUPT = "karpenter.sh/do-not-disrupt"
SAFE = f"{PREFIX}safe-to-evict"
N1 = member("n1")
GPU_NODE = member("n1", more={"nvidia.com/gpu": "4"})
WEB = replica("web", "n1", cpu="1", labels={"app": "web"})
DAEMON = pod("agent", "n1", cpu="3", owner=controlled("DaemonSet", "agent"))
STATIC = annotated(pod("static", "n1", cpu="3"), {"kubernetes.io/config.mirror": "x"})
CUSTOM = pod("db", "n1", owner=controlled("Cluster", "db"))
SCRATCH = {"volumes": [{"name": "cache", "emptyDir": {}}]}
NOT_READY = {"conditions": [{"type": "Ready", "status": "False"}]}


def pdb(minimum, name="web", namespace="default", **spec):
    return patched(m.pdb("web", name, minAvailable=minimum, **spec), metadata={"namespace": namespace})


def in_group(*objects, flags="", first=N1, size=2, minimum=0):
    """The autoscaler's status says that the time is 02:00."""
    recorded = status(group(asg("main"), size, minimum=minimum), time="2026-01-01 02:00:00")
    return [first, member("n2"), recorded, deployment(*flags.split()), *objects]


def deleted_at(time, **spec):
    return patched(pod("bare", "n1", **spec), metadata={"deletionTimestamp": f"2026-01-01T{time}Z"})


def system_pod(time):
    return patched(WEB, metadata={"namespace": "kube-system", "creationTimestamp": time and f"2026-01-01T{time}Z"})


def in_pool(*objects, first=None, second=None, node_pool=None, **disruption):
    nodes = [*managed("n1", "a"), *managed("n2", "a")]
    nodes[0] = patched(nodes[0], **first or {})
    nodes[2] = patched(nodes[2], **second or {})
    return [*nodes, node_pool or pool(disruption=disruption), node_class(), *objects]


PROTECTED_NODE = {"metadata": {"annotations": {DO_NOT_DISRUPT: "true"}}}
PROTECTED = annotated(WEB, {DO_NOT_DISRUPT: "true"})
ENDING = {"deletionTimestamp": "2026-01-01T00:00:00Z"}
STARTING = {"metadata": {"labels": {"karpenter.sh/initialized": "false"}}}
GPU = "nvidia.com/gpu"
# The cluster and the codes of n1's blockers. `?` marks one that holds only for now or under a condition.
BLOCKERS = {
    "at the threshold": (in_group(replica("a", "n1", cpu="2")), ""),
    "above the threshold": (in_group(replica("a", "n1", cpu="2004m")), "utilization"),
    "memory": (in_group(replica("a", "n1", memory="5Gi")), "utilization"),
    "GPU node ignores cpu": (in_group(DAEMON, first=GPU_NODE), ""),
    "GPU threshold": (
        in_group(
            pod("a", "n1", more={GPU: "1"}, owner=controlled("DaemonSet", "a")),
            first=GPU_NODE,
            flags="--scale-down-gpu-utilization-threshold=0.2",
        ),
        "utilization",
    ),
    "DaemonSet counts": (in_group(DAEMON), "utilization"),
    "DaemonSet ignored": (in_group(DAEMON, flags="--ignore-daemonsets-utilization"), ""),
    "DaemonSet shrinks the node": (in_group(DAEMON, WEB, flags="--ignore-daemonsets-utilization"), "utilization"),
    "static pod counts": (in_group(STATIC, replica("b", "n2", cpu="4")), "utilization"),
    "static pod ignored": (in_group(STATIC, flags="--ignore-mirror-pods-utilization"), ""),
    "static pod shrinks the node": (in_group(STATIC, WEB, flags="--ignore-mirror-pods-utilization"), "utilization"),
    "expendable pod": (in_group(pod("bare", "n1", cpu="3", priority=-20)), ""),
    "terminating": (in_group(deleted_at("01:59:00")), "bare-pod?"),
    "long terminating": (in_group(deleted_at("01:58:59", cpu="3"), replica("b", "n2", cpu="4")), ""),
    "long grace period": (in_group(deleted_at("01:58:59", terminationGracePeriodSeconds=31)), "bare-pod?"),
    "nominated pod": (in_group(replica("a", cpu="3", nominated="n1")), "utilization"),
    "pod nominated elsewhere": (in_group(WEB, replica("a", cpu="4", nominated="n2")), "no-other-node"),
    "pending pod takes the capacity": (in_group(WEB, replica("a", cpu="4")), "no-other-node"),
    "gated pod takes none": (in_group(WEB, replica("a", cpu="4", schedulingGates=[{"name": "a"}])), ""),
    "disabled": (in_group(flags="--scale-down-enabled=false"), "disabled"),
    "unready": (in_group(first=patched(N1, status=NOT_READY)), ""),
    "unready, disabled": (
        in_group(first=patched(N1, status=NOT_READY), flags="--scale-down-unready-enabled=false"),
        "disabled",
    ),
    "ready, unready disabled": (in_group(flags="--scale-down-unready-enabled=false"), ""),
    "node annotation": (in_group(first=annotated(N1, {f"{PREFIX}scale-down-disabled": "true"})), "node-annotation"),
    "above the minimum": (in_group(minimum=1), ""),
    "at the minimum": (in_group(minimum=2), "minimum-size"),
    "instance without a node": (in_group(minimum=2, size=3), ""),
    "enough cores": (in_group(flags="--cores-total=4:100"), ""),
    "too few cores": (in_group(flags="--cores-total=5:100"), "minimum-size"),
    "no group": (in_group(first=node("n1")), "not-managed"),
    "safe to evict": (in_group(annotated(pod("bare", "n1"), {SAFE: "true"})), ""),
    "safe to evict, PDB": (in_group(annotated(WEB, {SAFE: "true"}), pdb(1)), "pdb"),
    "not safe to evict": (in_group(annotated(WEB, {SAFE: "false"})), "pod-annotation"),
    "safe on completion": (in_group(annotated(WEB, {SAFE: "on-completion"})), "pod-annotation?"),
    "custom controller": (in_group(CUSTOM), "custom-controller"),
    "custom controller allowed": (
        in_group(
            CUSTOM, WEB, workload("ReplicaSet", "other", 0), flags="--skip-nodes-with-custom-controller-pods=false"
        ),
        "",
    ),
    "missing controller": (in_group(WEB, workload("ReplicaSet", "other", 0)), "missing-controller"),
    "enough replicas": (in_group(WEB, workload("ReplicaSet", "web-abc", 2), flags="--min-replica-count=2"), ""),
    "too few replicas": (
        in_group(WEB, workload("ReplicaSet", "web-abc", 1), flags="--min-replica-count=2"),
        "minimum-replicas",
    ),
    "system pod": (in_group(system_pod("01:00:00")), "system-pod?"),
    "old system pod": (in_group(patched(system_pod("00:59:59"), spec=SCRATCH)), ""),
    "system pod of unknown age": (in_group(system_pod(None)), "system-pod?"),
    "system pod with a PDB": (in_group(system_pod(None), pdb(0, namespace="kube-system")), ""),
    "system pods allowed": (in_group(system_pod(None), flags="--skip-nodes-with-system-pods=false"), ""),
    "own local storage": (
        in_group(patched(WEB, spec=SCRATCH), workload("ReplicaSet", "web-abc", 1, pod=SCRATCH)),
        "local-storage",
    ),
    "injected local storage": (
        in_group(patched(WEB, spec=SCRATCH), workload("ReplicaSet", "web-abc", 1)),
        "local-storage",
    ),
    "local storage allowed": (in_group(patched(WEB, spec=SCRATCH), flags="--skip-nodes-with-local-storage=false"), ""),
    "PDB": (in_group(WEB, pdb(1)), "pdb"),
    "two PDBs": (in_group(WEB, pdb(0), pdb(0, "other")), "several-pdbs"),
    "Karpenter": (in_pool(WEB, pdb(0)), ""),
    "no NodePool label": (
        in_pool(first={"metadata": {"labels": {"karpenter.sh/nodepool": "deleted"}}}),
        "not-managed",
    ),
    "not initialized": (in_pool(first=STARTING), "not-initialized"),
    "other node not initialized": (in_pool(WEB, second=STARTING), "no-other-node?"),
    "other node full": (in_pool(WEB, replica("b", "n2", cpu="4")), "no-other-node?"),
    "protected node": (in_pool(first=PROTECTED_NODE), "node-annotation"),
    "protected pod": (in_pool(PROTECTED), "pod-annotation"),
    "protected for a while": (in_pool(annotated(WEB, {DO_NOT_DISRUPT: "30m"})), "pod-annotation?"),
    "protected pod ends": (in_pool(patched(PROTECTED, metadata=ENDING)), ""),
    "static pool": (in_pool(node_pool=pool(replicas=2)), "disabled"),
    "never consolidated": (in_pool(consolidateAfter="Never"), "disabled"),
    "WhenEmpty": (in_pool(WEB, DAEMON, consolidationPolicy="WhenEmpty"), "disabled"),
    "WhenEmpty, empty": (in_pool(DAEMON, consolidationPolicy="WhenEmpty"), ""),
    "zero budget": (in_pool(budgets=[{"nodes": "0"}]), "node-pool-budget"),
    "budget of another reason": (in_pool(WEB, budgets=[{"nodes": "0", "reasons": ["Empty"]}]), ""),
    "scheduled budget": (
        in_pool(budgets=[{"nodes": "0", "schedule": "@daily", "duration": "1h"}]),
        "node-pool-budget?",
    ),
    "budget used by a deletion": (
        in_pool(second={"metadata": ENDING}, budgets=[{"nodes": "50%"}]),
        "node-pool-budget?",
    ),
    "budget used by an unready node": (in_pool(second={"status": NOT_READY}), "node-pool-budget?"),
    "budget rounded up": (in_pool(second={"metadata": ENDING}, budgets=[{"nodes": "51%"}]), ""),
    "unready pod": (in_pool(patched(WEB, status=NOT_READY), pdb(1)), "pdb"),
    "unready pod may go": (
        in_pool(patched(WEB, status=NOT_READY), pdb(1, unhealthyPodEvictionPolicy="AlwaysAllow")),
        "",
    ),
    "ready pod may not": (in_pool(WEB, pdb(1, unhealthyPodEvictionPolicy="AlwaysAllow")), "pdb"),
    "PDB of a static pod": (in_pool(labeled(STATIC, {"app": "web"}), pdb(1)), ""),
}


def state_of(cluster):
    return Simulator.attach(session(parsed(*cluster))).api_state


def test_blockers(golden, request):
    codes = {}
    lines = []
    for name, (cluster, _) in BLOCKERS.items():
        state = state_of(cluster)
        rules = ScaleDownRules(state)
        (result,) = rules.explain_each(state.nodes[:1])
        codes[name] = " ".join(blocker.code + "?" * bool(blocker.condition) for blocker in result.blockers)
        lasting = [blocker.code.value for blocker in rules.permanent_blockers(state.nodes[0])]
        lines.append(f"{name}: assumptions {len(result.assumptions)}, lasting {lasting}\n")
        lines += (
            f"  {(blocker.subject, blocker.field, blocker.value, blocker.limit, *blocker.pods)}\n"
            for blocker in result.blockers
        )
    assert codes == {name: expected for name, (_, expected) in BLOCKERS.items()}
    golden(request.path.parent / "golden/scale-down.txt", "".join(lines))


@pytest.mark.parametrize(
    ("cluster", "max_simulations", "needed"),
    [
        (in_group(), None, []),
        (in_group(minimum=1), None, ["n2"]),
        (in_group(flags="--cores-total=4:100"), None, ["n2"]),
        (in_group(WEB), 2, ["n2"]),
        (in_group(WEB), 1, []),
    ],
)
def test_nodes_that_can_go_alone_but_not_together(cluster, max_simulations, needed):
    state = state_of(cluster)
    results = ScaleDownRules(state).explain_each(state.nodes, max_simulations)
    assert [result.node for result in results if result.needed_after_others] == needed


@pytest.mark.parametrize(
    ("sizes", "cost"), [({}, 0), ({"minimum": 1}, 2), ({"minimum": 3}, 5), ({"minimum": 2, "size": 3}, 2)]
)
def test_minimum_size_keeps_the_cheapest_nodes(sizes, cost):
    assert ScaleDownRules(state_of(in_group(**sizes))).cost_of_minimums({"n1": 3, "n2": 2}) == cost


APART = {"labelSelector": m.selector("web"), "topologyKey": m.HOSTNAME}


def apart(kind, term):
    affinity = {"podAntiAffinity": {f"{kind}DuringSchedulingIgnoredDuringExecution": [term]}}
    return in_pool(*(replica(name, name, labels={"app": "web"}, affinity=affinity) for name in ("n1", "n2")))


@pytest.mark.parametrize(
    ("cluster", "expected"),
    [
        (in_pool(WEB), set()),
        (in_pool(WEB, consolidationPolicy="Balanced"), {"_NO_PRICES"}),
        (in_pool(patched(WEB, spec={"nodeSelector": {"disk": "ssd"}})), {"_PARTIAL_TYPES"}),
        (apart("required", APART), {"_NO_PRICES"}),
        (apart("preferred", {"weight": 1, "podAffinityTerm": APART}), {"_NO_PRICES", "_RESPECTS_PREFERENCES"}),
    ],
)
def test_consolidation_states_only_the_assumptions_that_it_depends_on(cluster, expected):
    state = state_of(cluster)
    (result,) = ScaleDownRules(state).explain_each(state.nodes[:1])
    names = ("_NO_PRICES", "_PARTIAL_TYPES", "_RESPECTS_PREFERENCES")
    assert {name for name in names if getattr(karpenter_removal, name) in result.assumptions} == expected


def drift_budget(*requirements, labels=None, **budget):
    return pool(
        *requirements, labels=labels, disruption={"budgets": [{"nodes": "0", "reasons": ["Drifted"], **budget}]}
    )


def with_amis(*terms):
    amis = [{"id": "ami-1", "name": "al2023-v1"}]
    return patched(node_class(amiFamily="AL2023", amiSelectorTerms=list(terms)), status={"amis": amis})


RELABELED = pool(labels={"team": "a"})
ZONE_B = requirement(m.ZONE, "In", "zone-b")
LATEST_AMI = [*in_pool()[:-1], with_amis({"alias": "al2023@latest"}), WEB]
DAILY = {"schedule": "@daily", "duration": "1h"}
RELEASES = {
    "no change": (in_pool(WEB), pool(), None),
    "labels": (in_pool(WEB, DAEMON), RELABELED, "will replace"),
    "no pod to evict": (in_pool(STATIC), RELABELED, None),
    "protected node": (in_pool(WEB, first=PROTECTED_NODE), RELABELED, None),
    "zero budget": (in_pool(WEB), drift_budget(labels={"team": "a"}), None),
    "scheduled budget": (in_pool(WEB), drift_budget(labels={"team": "a"}, **DAILY), "will replace"),
    "unmet requirement": (in_pool(WEB), pool(ZONE_B), "will replace"),
    "unmet before": (in_pool(WEB, node_pool=pool(ZONE_B)), pool(ZONE_B), None),
    "required label is absent": (in_pool(WEB), pool(requirement("team", "In", "a")), "will replace"),
    "excluded label is absent": (in_pool(WEB), pool(requirement("team", "NotIn", "a")), None),
    "provider's label is absent": (in_pool(WEB), pool(requirement("kubernetes.io/arch", "In", "amd64")), None),
    "budget lifted": (in_pool(WEB, node_pool=drift_budget(ZONE_B)), pool(ZONE_B), "will replace"),
    "budget kept": (in_pool(WEB, node_pool=drift_budget(ZONE_B)), drift_budget(ZONE_B), None),
    "budget lifted, no drift": (in_pool(WEB, node_pool=drift_budget()), pool(), None),
    "kubelet": (in_pool(WEB), node_class(kubelet={"maxPods": 9}), "will replace"),
    "other AMI": (LATEST_AMI, with_amis({"alias": "al2023@v2"}), "may replace"),
    "AMI pinned by version": (LATEST_AMI, with_amis({"alias": "al2023@v1"}), None),
    "AMI pinned by id": (LATEST_AMI, with_amis({"id": "ami-1"}), None),
    "consolidation on": (in_pool(WEB, consolidateAfter="Never"), pool(), "can remove"),
    "consolidation on, no capacity": (
        in_pool(WEB, patched(DAEMON, spec={"nodeName": "n2", **m.pod_spec(4000)}), consolidateAfter="Never"),
        pool(),
        "may consolidate",
    ),
    "consolidation on, protected pod": (in_pool(PROTECTED, consolidateAfter="Never"), pool(), None),
}


@pytest.mark.parametrize("name", RELEASES)
def test_nodes_that_a_release_disrupts(name):
    cluster, manifest, action = RELEASES[name]
    groups = disrupted_by_release(session(parsed(*cluster)), SchedulingOptions(), SimulationSpec(parsed(manifest)))
    assert [(group.action, group.nodes, group.pods) for group in groups] == [(action, ["n1"], ["default/web"])] * bool(
        action
    )


def test_scale_down_is_checked_after_the_release_has_settled():
    release = SimulationSpec(parsed(workload("Deployment", "web", 2, cpu="3")))
    results = check_all_nodes(session(parsed(*in_group())), SchedulingOptions(), release)
    assert [[blocker.code for blocker in result.blockers] for result in results] == [["utilization"]] * 2


def test_pruned_node_pool_loses_its_nodes():
    groups = disrupted_by_release(
        session(parsed(*in_pool(WEB))), SchedulingOptions(), SimulationSpec(pruned=parsed(pool()))
    )
    assert [(group.action, group.nodes) for group in groups] == [("will delete", ["n1"])]


@pytest.mark.parametrize(
    ("cluster", "are_lasting"),
    [
        (in_pool(WEB), []),
        (in_pool(PROTECTED), [True]),
        (in_pool(patched(PROTECTED, spec={"restartPolicy": "Never"})), [False]),
        (in_pool(patched(PROTECTED, spec={"restartPolicy": "OnFailure"})), [False]),
        (in_pool(annotated(WEB, {DO_NOT_DISRUPT: "30m"})), [False]),
        (in_pool(patched(PROTECTED, metadata=ENDING)), []),
        (
            in_pool(
                PROTECTED,
                first={"spec": {"providerID": "no-claim"}},
                node_pool=pool(template={"terminationGracePeriod": "1h"}),
            ),
            [False],
        ),
        (in_pool(first=PROTECTED_NODE), [True]),
        (in_pool(budgets=[{"nodes": "0%"}]), [True]),
        (in_pool(node_pool=drift_budget(**DAILY)), [False]),
        (in_pool(node_pool=drift_budget(reasons=["Empty"])), []),
    ],
)
def test_obstacles_to_an_upgrade(cluster, are_lasting):
    state = state_of(cluster)
    assert [is_lasting for _, is_lasting in drift_obstacles(state, state.nodes)] == are_lasting


@pytest.mark.parametrize(
    ("node_pool", "expected"),
    [
        (pool(), (2, 0, 0)),
        (pool(limits={"cpu": "16", GPU: "0"}), (2, 0, 0)),
        (pool(limits={"cpu": "15", "memory": "1Ti"}), (1, 0, 1)),
        (pool(limits={"cpu": "1"}), (0, 1, 1)),
        (pool() | {"status": NOT_READY}, (0, 1, 1)),
        (pool(name="other", limits={"cpu": "1"}), (2, 0, 0)),
    ],
)
def test_node_pool_limits_the_surge(node_pool, expected):
    state = state_of(in_pool(node("unmanaged"), node_pool=node_pool))
    (wanted,) = upgrade_pools(state.nodes[:2], "", UpgradeSettings(2, 0))
    limited = limit_surge_to_node_pool(state, wanted)
    assert (limited.max_surge, limited.max_unavailable, len(limited.restrictions)) == expected


@pytest.mark.parametrize(
    ("pods", "flags"),
    [
        ([DAEMON], ["--ignore-daemonsets-utilization=true", "--scale-down-utilization-threshold=0.76"]),
        ([replica("a", "n1", cpu="3")], ["--scale-down-utilization-threshold=0.76"]),
        ([replica("a", "n1", cpu="4")], []),
    ],
    ids=["DaemonSet", "replica", "full"],
)
def test_each_named_flag_lifts_the_threshold(pods, flags):
    def blockers(flag=""):
        state = state_of(in_group(*pods, flags=flag))
        return ScaleDownRules(state).explain_each(state.nodes[:1])[0].blockers

    assert list(blockers()[0].lifted_by) == flags
    assert not any(map(blockers, flags))
