"""A failing and a passing input for each blocker that comes from the simulation."""

from tests.support import manifests as m
from tests.support import recorded_states as s
from tests.support.cases import Case, annotated, job, web
from tests.support.check_clusters import app, hpa, running

NODES = [s.node("a1"), s.node("b1", zone="b")]
TOLERANT = {"tolerations": [{"operator": "Exists"}]}


def release(*manifests, cluster=()):
    return Case("simulate --orders 1", [*NODES, *cluster], manifests)


def drain(*cluster, options=""):
    return Case(f"drain a1 --orders 1 {options}", [*NODES, *cluster])


def zone_failure(cluster, mode):
    return Case(f"simulate --orders 1 --fail-domain {m.ZONE}=a --fail-mode {mode}", [*NODES, *cluster])


def minimum(cpu):
    limits = [{"type": "Container", "min": {"cpu": f"{cpu}m"}}]
    return m.manifest("v1", "LimitRange", "bounds", m.NAMESPACE, spec={"limits": limits})


def scaled_database(is_ready):
    database = s.observed(m.stateful_set("db", 1, s.SPEC))
    return release(m.stateful_set("db", 2, s.SPEC), cluster=[database, s.pod("db-0", database, ready=is_ready)])


def waiting_container(reason):
    return Case("explain", [*NODES, s.LIVE, s.LIVE_RS, s.pod("web-1", s.LIVE_RS, waiting=reason)])


def past_deadline(is_ready):
    deployment, replica_set = s.deployment(
        "web", conditions=[s.condition("Progressing", "False", "ProgressDeadlineExceeded")]
    )
    return Case("explain", [*NODES, deployment, replica_set, s.pod("web-1", replica_set, ready=is_ready)])


def with_device_claim(name):
    claim = m.manifest("resource.k8s.io/v1", "ResourceClaim", "gpu", m.NAMESPACE, spec={"devices": {}})
    return release(web(resourceClaims=[{"name": "gpu", "resourceClaimName": name}]), cluster=[claim])


def preferring_more_than(value):
    term = {"weight": 1, "preference": {"matchExpressions": [{"key": "size", "operator": "Gt", "values": [value]}]}}
    return release(web(affinity={"nodeAffinity": {"preferredDuringSchedulingIgnoredDuringExecution": [term]}}))


# A function that builds the case, a value that passes and one that fails.
CASES = {
    "disruption-budget": (lambda n: drain(*app("web", "a1"), m.pdb("web", minAvailable=n)), 0, 1),
    "no-controller": (lambda flag: drain(s.pod("solo"), options=flag), "--force", ""),
    "invalid": (lambda cpu: release(web(), cluster=[minimum(cpu)]), 500, 501),
    "admission-rejected": (lambda cpu: drain(*app("web", "a1"), minimum(cpu)), 500, 501),
    "helm-hook": (lambda cpu: release(annotated(job(cpu=cpu), {"helm.sh/hook": "pre-install"}), web()), 4000, 4001),
    "sync-wave": (
        lambda cpu: release(annotated(job(cpu=cpu), {"argocd.argoproj.io/sync-wave": "-1"}), web()),
        4000,
        4001,
    ),
    "quota-exceeded": (lambda n: release(web(n), cluster=[m.quota({"pods": "2"})]), 2, 3),
    "max-replicas": (lambda n: Case("capacity", [m.node("a1"), *app("web", "a1", "a1"), hpa(1, n)]), 3, 2),
    "earlier-replica": (scaled_database, True, False),
    "old-pod-terminating": (
        lambda mode: zone_failure(running(m.stateful_set("db", 1, s.SPEC), "a1"), mode),
        "gone",
        "unreachable",
    ),
    "never-evicted": (lambda pod: zone_failure(app("web", "a1", pod=pod), "unreachable"), {}, TOLERANT),
    "rollout-stuck": (past_deadline, True, False),
    "scheduling-gate": (
        lambda gates: release(cluster=app("web", "", pod={"schedulingGates": gates})),
        [],
        [{"name": "a.io/b"}],
    ),
    "gated": (with_device_claim, "gpu", "missing"),
    "other-scheduler": (lambda name: release(web(schedulerName=name)), "default-scheduler", "other"),
    "scheduler-error": (preferring_more_than, "1", "one"),
    "unschedulable": (lambda cpu: release(web(1, cpu)), 4000, 4001),
    "returns-to-node": (lambda pod: drain(*app("web", "a1", pod=pod)), {}, TOLERANT | {"nodeSelector": {m.ZONE: "a"}}),
    "not-started": (waiting_container, None, "ImagePullBackOff"),
    "kubelet-rejected": (lambda cpu: release(web(1, cpu, nodeName="a1")), 4000, 4001),
}
