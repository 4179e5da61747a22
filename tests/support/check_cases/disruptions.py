"""Cases for the checks of drains, failures and upgrades."""

from tests.support import manifests as m
from tests.support import recorded_states as s
from tests.support.cases import Case, cron_job, gate, labeled, patched, web, with_last
from tests.support.check_cases.common import (
    A1,
    AGENT,
    B1,
    BLOCKER,
    CORDONED,
    DATABASE,
    DRAINABLE,
    IS_URGENT,
    LIVE,
    NODE_LOSS,
    NODES,
    NOT_SHOP,
    NOTE,
    NOTHING,
    ON_A1,
    OPERATOR,
    OTHER_AGENT,
    SHOP,
    SPEC,
    TERMINATING,
    TIMED_NODES,
    TOLERANT,
    UNKNOWN,
    URGENT,
    admission_hook,
    drain,
    elsewhere,
    expect,
    repelling,
    running_job,
    simulate,
)
from tests.support.check_clusters import app, running
from tests.support.findings import budget, custom_pod

CASES = {}

TWO_APPS = [*app("web", "a1", "b1"), *app("api", "a1")]
CASES["drain-blocked-by-pdb"] = {
    "no disruption": (BLOCKER, simulate([], [*TWO_APPS, m.pdb("web", minAvailable=2)], "--drain a1")),
    "one disruption": (NOTHING, simulate([], [*TWO_APPS, m.pdb("web", minAvailable=1)], "--drain a1")),
}

SCRATCH = app("web", "a1", pod={"volumes": [{"name": "tmp", "emptyDir": {}}]})
ORPHAN = running(AGENT, "a1")[1:]
CASES["drain-needs-flag"] = {
    "emptyDir kept": (BLOCKER, drain(SCRATCH, "--delete-emptydir-data=false")),
    "emptyDir deleted": (NOTE, drain(SCRATCH)),
    "no emptyDir": (NOTHING, drain(LIVE, "--delete-emptydir-data=false")),
    "DaemonSet not ignored": (BLOCKER, drain(running(AGENT, "a1"), "--ignore-daemonsets=false")),
    "DaemonSet ignored": (NOTHING, drain(running(AGENT, "a1"))),
    "DaemonSet not found": (UNKNOWN, drain([*ORPHAN, OTHER_AGENT])),
    "DaemonSet not found, forced": (NOTHING, drain([*ORPHAN, OTHER_AGENT], "--force")),
    "DaemonSets not listed": (NOTHING, drain(ORPHAN)),
}

LOST = {
    "taints": [{"key": "node.kubernetes.io/unreachable", "effect": effect} for effect in ("NoSchedule", "NoExecute")]
}
A1_LOST = [patched(TIMED_NODES[0], spec=LOST), TIMED_NODES[1]]
STUCK = with_last(LIVE, metadata=TERMINATING)
CASES["drain-stuck-terminating"] = {
    "unreachable node": (BLOCKER, drain(STUCK, nodes=A1_LOST)),
    "reachable node": (BLOCKER, drain(STUCK, nodes=TIMED_NODES)),
    "wait skipped": (NOTHING, drain(STUCK, "--skip-wait-for-delete-timeout 1", A1_LOST)),
    "running pod": (NOTHING, drain(LIVE, nodes=TIMED_NODES)),
}

CASES["drain-timeout"] = {
    "grace period": (NOTHING, drain(LIVE, "--timeout 30s")),
    "less": (UNKNOWN, drain(LIVE, "--timeout 29s")),
}

CASES["quota-delay-ignored"] = {
    "full quota": (UNKNOWN, drain([*LIVE, m.quota({"cpu": "999m"})], "--effects immediate")),
    "spare quota": (NOTHING, drain([*LIVE, m.quota({"cpu": "1"})], "--effects immediate")),
    "delay simulated": (NOTHING, drain([*LIVE, m.quota({"cpu": "999m"})])),
}

MANAGER_LABELS = {"longhorn.io/component": "instance-manager"}
MANAGER = custom_pod(m.manifest("longhorn.io/v1beta2", "InstanceManager", "im"), "im", "a1", MANAGER_LABELS)
LONGHORN = [MANAGER, budget("im", MANAGER_LABELS)]
A1_CORDONED = [patched(A1, spec=CORDONED), B1]
CASES["pdb-not-lifted"] = {
    "drained": (BLOCKER, drain([*LONGHORN, *running(AGENT, "a1")], nodes=A1_CORDONED)),
    "not cordoned": (NOTHING, drain(LONGHORN)),
    "other pods left": (NOTHING, drain([*LONGHORN, *LIVE], nodes=A1_CORDONED)),
}

CASES["pdb-lifted"] = {
    "drain": (UNKNOWN, drain(LONGHORN)),
    "expectation": (UNKNOWN, expect(DRAINABLE, LONGHORN)),
    "other node": (NOTHING, expect({"drainable": "b1"}, [*LONGHORN, *app("web", "b1")])),
    "other namespace": (NOTHING, drain([elsewhere(MANAGER), LONGHORN[1]])),
}

EVICTION_HOOK = admission_hook("Validating", "pods/eviction")
CASES["eviction-webhook"] = {
    "drain": (UNKNOWN, drain([*LIVE, EVICTION_HOOK])),
    "change": (UNKNOWN, simulate([], [*LIVE, EVICTION_HOOK], "--drain a1")),
    "pod without a controller": (UNKNOWN, drain([s.pod("solo"), EVICTION_HOOK], "--force")),
    "node removed": (NOTHING, simulate([], [*LIVE, EVICTION_HOOK], "--remove-node a1")),
    "only a DaemonSet": (NOTHING, expect(DRAINABLE, [*running(AGENT, "a1"), EVICTION_HOOK])),
    "only a terminating pod": (NOTHING, expect(DRAINABLE, [*STUCK, EVICTION_HOOK])),
    "other namespaces": (NOTHING, drain([SHOP, *LIVE, admission_hook("Validating", "pods/eviction", **NOT_SHOP)])),
}

SCHEDULABLE = {"schedulable": "all"}
OPERATED = custom_pod(OPERATOR, "db", "a1")
CASES["unknown-controller"] = {
    "drain": (UNKNOWN, drain([OPERATED, *LIVE])),
    "failure": (UNKNOWN, expect(NODE_LOSS, [OPERATED])),
    "expected drain": (UNKNOWN, expect(DRAINABLE, [OPERATED])),
    "left alone": (NOTHING, expect(SCHEDULABLE, [OPERATED])),
}

ONE_ALLOWED = {"observedGeneration": 1, "disruptionsAllowed": 1, "currentHealthy": 1, "expectedPods": 1}
CASES["pdb-scale-unknown"] = {
    "maxUnavailable": (UNKNOWN, drain([OPERATED, m.pdb("db", maxUnavailable=1)])),
    "expected drain": (UNKNOWN, expect(DRAINABLE, [OPERATED, m.pdb("db", maxUnavailable=1)])),
    "failure": (NOTHING, expect(NODE_LOSS, [OPERATED, m.pdb("db", maxUnavailable=1)])),
    "minAvailable": (NOTHING, drain([OPERATED, m.pdb("db", minAvailable=0)])),
    "computed": (NOTHING, drain([OPERATED, m.pdb("db", maxUnavailable=1) | {"status": ONE_ALLOWED}])),
}

ZONE_LOSS = {"survives": {"zones": 1}}
THREE_NODES = [A1, m.node("a2", "a"), B1]
SPREAD_JOB = running_job(1, "a1", "a2")
PREEMPTOR = m.pod("solo", m.pod_spec(4000, **IS_URGENT))
CASES["job-fails"] = {
    "no retry": (BLOCKER, drain(running_job(0, "a1"))),
    "one retry": (NOTHING, drain(running_job(1, "a1"))),
    "one node": (NOTHING, expect(NODE_LOSS, SPREAD_JOB, nodes=THREE_NODES)),
    "worst node": (BLOCKER, expect(NODE_LOSS, running_job(1, "a1", "b1", "b1"))),
    "zone": (BLOCKER, expect(ZONE_LOSS, SPREAD_JOB, nodes=THREE_NODES)),
    "separate drains": (NOTHING, expect({"drainable": f"{m.ZONE}=a"}, SPREAD_JOB, nodes=THREE_NODES)),
    "joint drain": (
        BLOCKER,
        expect({"drainable": {"nodes": f"{m.ZONE}=a", "together": True}}, SPREAD_JOB, nodes=THREE_NODES),
    ),
    "victim": (UNKNOWN, Case("preempt", [A1, URGENT, *running_job(0, "a1")], [PREEMPTOR])),
}

FAIL_A = f"--fail-domain {m.ZONE}=a"
CASES["all-replicas-lost"] = {
    "one node": (NOTE, expect(NODE_LOSS, app("web", "a1", "a1"))),
    "two nodes": (NOTHING, expect(NODE_LOSS, app("web", "a1", "b1"))),
    "one replica": (NOTHING, expect(NODE_LOSS, LIVE)),
    "one zone": (NOTE, expect(ZONE_LOSS, app("web", "a1", "a2"), nodes=THREE_NODES)),
    "one node and zone": (NOTE, expect({"survives": {"nodes": 1, "zones": 1}}, app("web", "a1", "a1"))),
    "restartPolicy Never": (NOTHING, expect(NODE_LOSS, running_job(9, "a1", "a1"))),
    "restartPolicy OnFailure": (NOTHING, expect(NODE_LOSS, running_job(9, "a1", "a1", restartPolicy="OnFailure"))),
    "failed zone": (NOTE, simulate([], app("web", "a1", "a1"), FAIL_A)),
    "failed node": (NOTE, simulate([], app("web", "a1", "a1"), f"--fail-domain {m.HOSTNAME}=a1")),
    "replica outside the failed zone": (NOTHING, simulate([], app("web", "a1", "a1", "b1"), FAIL_A)),
    "one replica in the failed zone": (NOTHING, simulate([], LIVE, FAIL_A)),
    "Job in the failed zone": (NOTHING, simulate([], running_job(9, "a1", "a1"), FAIL_A)),
    "DaemonSet in the failed zone": (NOTHING, simulate([], running(AGENT, "a1", "a2"), FAIL_A, THREE_NODES)),
}

ZONELESS = labeled(m.node("c1"), {m.ZONE: None})
CASES["nodes-without-zone"] = {
    "zone failure": (UNKNOWN, expect(ZONE_LOSS, [ZONELESS, *LIVE])),
    "node failure": (NOTHING, expect(NODE_LOSS, [ZONELESS, *LIVE])),
    "all labeled": (NOTHING, expect(ZONE_LOSS, LIVE)),
}


def autoscaled(min_replicas=1, min_available=1):
    target = {"apiVersion": "apps/v1", "kind": "Deployment", "name": "web"}
    spec = {"scaleTargetRef": target, "minReplicas": min_replicas, "maxReplicas": 5}
    autoscaler = m.manifest("autoscaling/v2", "HorizontalPodAutoscaler", "web", m.NAMESPACE, spec=spec)
    return [*LIVE, autoscaler, m.pdb("web", minAvailable=min_available)]


CASES["replicas-may-fall"] = {
    "drain": (UNKNOWN, drain(autoscaled(), "--scale shop/deploy/web=2")),
    "expected drain": (UNKNOWN, expect(DRAINABLE, autoscaled(), [web(2)])),
    "failure": (NOTHING, expect(NODE_LOSS, autoscaled(), [web(2)])),
    "minimum is enough": (NOTHING, drain(autoscaled(min_replicas=2), "--scale shop/deploy/web=3")),
    "PDB allows it": (NOTHING, drain(autoscaled(min_available=0), "--scale shop/deploy/web=2")),
}


def pool_upgrade(second_labels, **fields):
    pool = {"cloud.google.com/gke-nodepool": "main"}
    nodes = [labeled(A1, pool | {"disk": "ssd"}), labeled(B1, pool | second_labels)]
    return drain(app("web", "a1", pod=fields), "--replace", nodes)


CASES["upgrade-loses-labels"] = {
    "uneven label": (UNKNOWN, pool_upgrade({}, nodeSelector={"disk": "ssd"})),
    "even label": (NOTHING, pool_upgrade({"disk": "ssd"}, nodeSelector={"disk": "ssd"})),
    "zone": (NOTHING, pool_upgrade({}, nodeSelector={m.ZONE: "a"})),
    "required spread": (UNKNOWN, pool_upgrade({}, **m.zone_spread("web", topologyKey="disk"))),
    "preferred spread": (
        NOTHING,
        pool_upgrade({}, **m.zone_spread("web", topologyKey="disk", whenUnsatisfiable="ScheduleAnyway")),
    ),
}

CASES["tied-to-deleted-node"] = {
    "replaced node": (BLOCKER, drain([cron_job(pod={"nodeSelector": {m.HOSTNAME: "a1"}})], "--replace")),
    "other node": (NOTHING, drain([cron_job(pod={"nodeSelector": {m.HOSTNAME: "b1"}})], "--replace")),
}

CASES["upgrade-timeout"] = {
    "at the timeout": (NOTHING, pool_upgrade({}, terminationGracePeriodSeconds=3600)),
    "past the timeout": (UNKNOWN, pool_upgrade({}, terminationGracePeriodSeconds=3601)),
}


def survival(cluster, options="", expectations=NODE_LOSS, nodes=NODES):
    return gate(expectations, [*nodes, *cluster], options=options)


CASES["fail-mode-assumed"] = {
    "StatefulSet": (UNKNOWN, survival(DATABASE)),
    "Deployment": (NOTHING, survival(LIVE)),
    "toleration": (UNKNOWN, survival(app("web", "a1", pod=TOLERANT))),
    "zone spread": (UNKNOWN, survival(app("web", "a1", "b1", pod=m.zone_spread("web")), expectations=ZONE_LOSS)),
    "anti-affinity": (UNKNOWN, survival(app("web", "a1", pod=repelling("web", topologyKey="pool")))),
    "fails in both modes": (NOTHING, survival(running(m.stateful_set("db", 1, SPEC | ON_A1), "a1"))),
    "mode chosen": (NOTHING, survival(DATABASE, "--fail-mode gone")),
    "one order": (UNKNOWN, survival(DATABASE, "--orders 1")),
    "failure as a change": (UNKNOWN, Case(f"simulate {FAIL_A}", [*NODES, *DATABASE])),
}

RETURNING = app("web", "a1", pod=TOLERANT)
LARGER_B1 = [A1, m.node("b1", "b", 64000)]
CASES["pod-may-return"] = {
    "drain": (UNKNOWN, drain([*RETURNING, *app("api", "a1")], nodes=LARGER_B1)),
    "expected drain": (UNKNOWN, expect(DRAINABLE, RETURNING, nodes=LARGER_B1)),
    "does return": (NOTHING, drain(RETURNING, nodes=[A1])),
    "expectation fails": (NOTHING, expect(DRAINABLE, RETURNING, nodes=[A1])),
    "DaemonSet": (NOTHING, expect(DRAINABLE, running(m.workload("DaemonSet", "agent", SPEC | TOLERANT), "a1"))),
    "upgrade deletes the node": (NOTHING, drain(RETURNING, "--replace", LARGER_B1)),
    "upgrade in place": (UNKNOWN, drain(RETURNING, "--replace --platform aks", LARGER_B1)),
    "upgrade needs an empty node": (UNKNOWN, drain(RETURNING, "--replace --platform eks", LARGER_B1)),
}
