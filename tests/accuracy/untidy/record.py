"""Build a scenario on a real control plane, take a snapshot, apply the release, and record the outcome."""

from tests.accuracy.untidy import generate
from tests.accuracy.untidy.cluster import TOLERATION_SECONDS, Cluster, UnusableScenarioError
from tests.accuracy.untidy.states import DOOMED_NODE
from tests.accuracy.untidy.view import allocatable_cpu, app, is_active, name, requested_cpu, uid
from tests.support import manifests as m

_CONTROLLERS = (
    "daemonset deployment garbage-collector job node-lifecycle pod-garbage-collector replicaset resourcequota "
    "serviceaccount statefulset taint-eviction"
)
FLAGS = {
    "kube-apiserver": (
        "--audit-log-path=",
        f"--default-unreachable-toleration-seconds={TOLERATION_SECONDS}",
        "--disable-admission-plugins=TaintNodesByCondition",
        "--enable-priority-and-fairness=false",
        "--event-ttl=5m",
    ),
    "kube-controller-manager": (
        "--controllers=" + ",".join(f"{controller}-controller" for controller in _CONTROLLERS.split()),
        "--kube-api-burst=400",
        "--node-monitor-period=1s",
    ),
}
_CLUSTER_AGE_SECONDS = 6 * 3600
_OBSERVED_SECONDS = 1800
_DEFAULT_DEADLINE_SECONDS = 600


def create_namespaces(plane):
    for namespace in (m.NAMESPACE, generate.OTHER_NAMESPACE):
        plane.request("POST", "/api/v1/namespaces", m.manifest("v1", "Namespace", namespace))
        plane.wait(
            "a ServiceAccount", lambda path=f"/api/v1/namespaces/{namespace}/serviceaccounts": plane.items(path)
        )


def record(plane, seed) -> dict:
    plan = generate.plan(seed)
    cluster = Cluster(plane, plan.exit_seed)
    _build(cluster, plan)
    for action, *arguments in plan.scenario.incidents:
        getattr(cluster, action)(*arguments)
        cluster.settle()
    _wait(cluster, plan.age)
    snapshot = {"takenAt": cluster.clock.timestamp(cluster.clock.now), "cluster": cluster.dump()}
    seen_pods = {uid(item) for item in snapshot["cluster"] if item["kind"] == "Pod"}
    _wait(cluster, plan.delay)
    cluster.kubectl_apply(plan.scenario.release)
    timing = {"age": plan.age, "delay": plan.delay, "exits": "mixed" if plan.exit_seed else "whole"}
    outcome = _observe(cluster, plan.scenario, seen_pods)
    return {"seed": seed, "states": plan.scenario.states, **timing, **plan.revisions(), **snapshot, "outcome": outcome}


def _build(cluster, plan):
    for stage in plan.stages:
        for item in stage:
            cluster.put(item)
        view = cluster.settle()
    if view.lacking_pods():
        raise UnusableScenarioError("the workloads do not fit")
    cluster.list_runs_in_cron_jobs(view)
    if "full-quota" in plan.scenario.states:
        cluster.put(plan.quota(_count_stuck_in_quota(view, plan.scenario.states["full-quota"])))
    _wait(cluster, _CLUSTER_AGE_SECONDS)


def _count_stuck_in_quota(view, entry):
    """Count the pods that will use the quota for as long as their node is down."""
    pods = [pod for pod in view.pods if pod["spec"]["nodeName"] == DOOMED_NODE and is_active(pod)]
    pods = [pod for pod in pods if pod["metadata"]["namespace"] == m.NAMESPACE]
    return sum(entry == "count/pods" or pod["spec"]["terminationGracePeriodSeconds"] > 30 for pod in pods)


def _wait(cluster, seconds):
    for _ in cluster.run_until(cluster.clock.now + seconds) if seconds else ():
        pass


def _observe(cluster, scenario, seen_pods):
    """Return the release's apps that miss their deadline, the apps that lack pods in the end, and the free nodes.

    No snapshot shows which of its `seen_pods` will exit early, so capacity that only luck has freed is not spare.
    """
    deadlines = {
        name(item): item["spec"].get("progressDeadlineSeconds", _DEFAULT_DEADLINE_SECONDS) for item in scenario.release
    }
    waits = {}
    late = set()
    for view in cluster.run_until(cluster.clock.now + _OBSERVED_SECONDS):
        now = cluster.clock.now
        late |= {waiting for (waiting, _), since in waits.items() if now - since > deadlines[waiting]}
        # Each newly scheduled pod is progress, and restarts the deadline.
        states = [(waiting, _scheduled_pods(view, waiting)) for waiting in view.lacking_pods() if waiting in deadlines]
        waits = {state: waits.get(state, now) for state in states}
    node_cpu = max(map(allocatable_cpu, view.live_nodes.values()))
    free_slots = sum(cpu // scenario.slot_cpu for cpu in view.free_cpu().values())
    lucky_cpu = sum(requested_cpu(pod["spec"]) for pod in cluster.pods_within_grace() if uid(pod) in seen_pods)
    spare_nodes = max(free_slots - lucky_cpu // scenario.slot_cpu, 0) // (node_cpu // scenario.slot_cpu)
    utilization = 1 - sum(view.free_cpu().values()) / (node_cpu * len(view.live_nodes))
    outcome = {"late": sorted(late), "short": dict(view.lacking_pods()), "spareNodes": spare_nodes}
    return outcome | {"utilization": round(utilization, 3)}


def _scheduled_pods(view, app_name):
    return frozenset(
        uid(pod) for pod in view.pods if app(pod) == app_name and is_active(pod) and "nodeName" in pod["spec"]
    )
