"""Cases for the checks of what the cluster has recorded."""

from tests.support import manifests as m
from tests.support import recorded_states as s
from tests.support.builders import profile
from tests.support.cases import Case, patched, web, with_last
from tests.support.check_cases.common import (
    BLOCKER,
    CORDONED,
    DATABASE,
    IS_URGENT,
    LIVE,
    NODES,
    NOT_READY,
    NOT_SHOP,
    NOTE,
    NOTHING,
    ON_A1,
    ON_B1,
    POD,
    RUNNER,
    SETTINGS,
    SHOP,
    SPEC,
    TIMED_NODES,
    UNKNOWN,
    URGENT,
    WEB,
    admission_hook,
    elsewhere,
    enforcing,
    explain,
    running_job,
    simulate,
)
from tests.support.check_clusters import app
from tests.support.extenders import extender, with_extenders
from tests.support.reference_cluster import webhook

CASES = {}


def leases(scheduler_age, manager_age, release=WEB):
    ages = {"kube-scheduler": scheduler_age, "kube-controller-manager": manager_age}
    return simulate(
        [release], [s.lease(name, age) for name, age in ages.items() if age is not None], nodes=TIMED_NODES
    )


CASES["control-plane-stalled"] = {
    "scheduler": (BLOCKER, leases(20, 0)),
    "controller manager": (BLOCKER, leases(0, 20)),
    "one old Lease": (UNKNOWN, leases(5, None)),
    "current Leases": (NOTHING, leases(0, 0)),
    "no scheduler needed": (NOTHING, leases(20, 0, web(nodeName="a1"))),
    "no controller needed": (NOTHING, leases(0, 20, POD)),
}


def binding_hook(**fields):
    return webhook("Mutating", "bind.example.com", "guard/guard", "", ["pods/binding"], **fields)


def failed_binding(*release, verb="failed calling"):
    message = f'running Bind plugin "DefaultBinder": {verb} webhook "bind.example.com": no'
    deployment, replica_set = s.deployment("web", 1, SPEC)
    conditions = [s.condition("PodScheduled", "False", "SchedulerError", message)]
    pod = patched(s.pod("web-abc-1", replica_set, on=""), status={"conditions": conditions})
    return simulate(release, [SHOP, deployment, replica_set, pod, binding_hook()], nodes=TIMED_NODES)


CASES["recorded-binding-failure"] = {
    "no change": (BLOCKER, failed_binding()),
    "same workload": (BLOCKER, failed_binding(web(2))),
    "other workload": (UNKNOWN, failed_binding(POD)),
    "webhook changed": (UNKNOWN, failed_binding(WEB, binding_hook(objectSelector=m.selector("web")))),
    "backend changed": (UNKNOWN, failed_binding(WEB, m.pod("guard", SPEC, "guard"))),
    "failures ignored": (NOTHING, failed_binding(WEB, binding_hook(failurePolicy="Ignore"))),
    "denials are not ignored": (UNKNOWN, failed_binding(WEB, binding_hook(failurePolicy="Ignore"), verb="admission")),
    "namespace excluded": (NOTHING, failed_binding(WEB, binding_hook(**NOT_SHOP))),
}


def refused(message, *release, cluster=(), spec=SPEC):
    """Release a Deployment again after the API server has refused its two pods."""
    objects = [*s.deployment("web", 2, spec, failure=message), *cluster]
    return simulate([web(2), *release], objects, nodes=TIMED_NODES)


OVER_QUOTA = "exceeded quota: team, requested: cpu=2, used: cpu=1, limited: cpu=1"
NO_ACCOUNT = 'serviceaccount "runner" not found'
NO_CLASS = "no PriorityClass with name urgent was found"
VIOLATION = 'violates PodSecurity "restricted:latest": '
CASES["recorded-create-failure"] = {
    "denial": (UNKNOWN, refused(s.DENIED)),
    "webhook unchanged": (UNKNOWN, refused(s.DENIED, cluster=[SHOP, admission_hook()])),
    "namespace excluded": (NOTHING, refused(s.DENIED, admission_hook(**NOT_SHOP), cluster=[SHOP, admission_hook()])),
    "quota raised enough": (NOTHING, refused(OVER_QUOTA, m.quota({"cpu": "5"}))),
    "quota raised too little": (UNKNOWN, refused(OVER_QUOTA, m.quota({"cpu": "4999m"}))),
    "limit removed": (NOTHING, refused(OVER_QUOTA, m.quota({"pods": "9"}))),
    "quota not in the input": (UNKNOWN, refused(OVER_QUOTA)),
    "ServiceAccount supplied": (NOTHING, refused(NO_ACCOUNT, RUNNER)),
    "other objects supplied": (UNKNOWN, refused(NO_ACCOUNT, elsewhere(RUNNER), SETTINGS)),
    "class no longer used": (NOTHING, refused(NO_CLASS, cluster=[URGENT], spec=SPEC | IS_URGENT)),
    "class set by a webhook": (UNKNOWN, refused(NO_CLASS)),
    "level privileged": (NOTHING, refused(f"{VIOLATION}host namespaces (hostPID=true)", enforcing("privileged"))),
    "baseline forbids it": (UNKNOWN, refused(f"{VIOLATION}host namespaces (hostPID=true)", enforcing("baseline"))),
    "baseline allows it": (NOTHING, refused(f"{VIOLATION}runAsUser=0 (pod)", enforcing("baseline"))),
    "hostPath": (UNKNOWN, refused(f"{VIOLATION}restricted volume types (hostPath)", enforcing("baseline"))),
}

B1_UNREADY = with_last(NODES, status=NOT_READY, metadata={"uid": "1"})  # a handwritten node would get the taint
STARTING = s.pod("starting", on="b1", waiting="ContainerCreating")
CASES["recorded-start-failure"] = {
    "unready node": (UNKNOWN, simulate([web(**ON_B1)], nodes=B1_UNREADY)),
    "ready node": (NOTHING, simulate([web(**ON_A1)], nodes=B1_UNREADY)),
    "unready node is possible": (UNKNOWN, explain([POD], nodes=B1_UNREADY)),
    "unready node is cordoned": (NOTHING, explain([POD], nodes=with_last(B1_UNREADY, spec=CORDONED))),
    "node starts no pod": (UNKNOWN, simulate([web(2, **ON_B1)], [STARTING], nodes=TIMED_NODES)),
    "copies may use it": (UNKNOWN, Case("capacity", [*TIMED_NODES, STARTING], [WEB])),
    "copies avoid it": (NOTHING, Case("capacity", [*TIMED_NODES, STARTING], [web(**ON_A1)])),
    "it is cordoned": (NOTHING, Case("capacity", [*with_last(TIMED_NODES, spec=CORDONED), STARTING], [WEB])),
}


def preempted(related=None, victim="web-5d4f-x7k2p", ages=(1,), priority=1000, live=LIVE):
    """Explain a workload's last pod. `related` is the preemptor, as the Event of an earlier pod names it."""
    events = [
        patched(
            s.event(s.pod(victim), "Preempted", age=age, component=f"scheduler-{age}", type_="Normal"), related=related
        )
        for age in ages
    ]
    preemptor = with_last(app("api", "b1", pod={"priority": priority}), metadata={"uid": "u1"})
    return explain([], [*live, *preemptor, *events], f"shop/{live[-1]['metadata']['name']}", TIMED_NODES)


API_POD = {"kind": "Pod", "name": "api-5d4f-0"}
CASES["recently-preempted"] = {
    "no preemptor": (NOTE, preempted()),
    "by a pod": (NOTE, preempted(API_POD)),
    "by a pod that is gone": (NOTE, preempted({"name": "api-5d4f-bcdfg"})),
    "by a pod in another namespace": (NOTE, preempted(API_POD | {"namespace": "other"})),
    "by a uid": (NOTE, preempted({"uid": "u1"})),
    "by a group": (NOTE, preempted({"kind": "PodGroup", "name": "train"})),
    "same priority now": (NOTE, preempted(API_POD, priority=0)),
    "highest user priority": (NOTE, preempted(API_POD, priority=10**9)),
    "system priority": (NOTE, preempted(API_POD, priority=10**9 + 1)),
    "still pending": (NOTE, preempted(API_POD, live=app("web", "", cpu=4001))),
    "twice": (NOTE, preempted(ages=(1, 60, 61))),
    "long ago": (NOTHING, preempted(ages=(61,))),
    "other workload": (NOTHING, preempted(victim="api-5d4f-x7k2p")),
    "StatefulSet": (NOTE, preempted(victim="db-1", live=DATABASE)),
    "no ordinal": (NOTHING, preempted(victim="db-x7k2p", live=DATABASE)),
    "Indexed Job": (NOTE, preempted(victim="task-3-x7k2p", live=running_job(1, "a1"))),
    "no index": (NOTHING, preempted(victim="task-b-x7k2p", live=running_job(1, "a1"))),
}


def reported(reason, candidate=POD, config=None, **fields):
    condition = s.condition("PodScheduled", "False", "Unschedulable", f"0/2 nodes are available: 2 {reason}.")
    pending = patched(s.pod("old", on=""), spec=fields, status={"conditions": [condition]})
    return Case("explain --scheduler-config config.json", [*NODES, pending], [candidate], config=config or profile())


SKEWED = "node(s) didn't match pod topology spread constraints"
CASES["scheduler-differs"] = {
    "unknown reason": (UNKNOWN, reported("no license")),
    "scheduled since": (NOTHING, reported("no license", nodeName="a1")),
    "from another scheduler": (NOTHING, reported("no license", schedulerName="other")),
    "for another scheduler": (NOTHING, reported("no license", patched(POD, spec={"schedulerName": "other"}))),
    "extender": (NOTHING, reported("no license", config=with_extenders(extender()))),
    "volume": (NOTHING, reported("node(s) had volume node affinity conflict")),
    "known reason": (NOTHING, reported("Too many pods")),
    "disabled plugin": (
        UNKNOWN,
        reported("Too many pods", config=profile(plugins={"filter": {"disabled": [{"name": "NodeResourcesFit"}]}})),
    ),
    "no constraint": (UNKNOWN, reported(SKEWED)),
    "own constraint": (NOTHING, reported(SKEWED, **m.zone_spread("old"))),
}
