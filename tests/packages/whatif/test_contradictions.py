"""What a recorded failure casts doubt on, and what shows that it is over. Ages are minutes."""

import pytest

from kschedctl.control_plane.workloads import WorkloadKey
from kschedctl.simulation.recorded.records import Records
from kschedctl.whatif.contradictions import Contradictions
from tests.support import manifests as m
from tests.support import recorded_states as s
from tests.support.builders import session
from tests.support.cases import labeled, parsed, patched
from tests.support.karpenter import NODE_CLASS, pool

SECOND = 1 / 60
WEB, WEB_SET = s.deployment("web", 2)
SCOPES = [
    WorkloadKey("Deployment", "shop", "web"),
    WorkloadKey("Namespace", "", "shop"),
    WorkloadKey("Binding", "", "shop"),
    WorkloadKey("PriorityClass", "shop", "system-node-critical"),
    WorkloadKey("PriorityClass", "shop", ""),
    WorkloadKey("Image", "shop", "example.com/app:1"),
    WorkloadKey("Image", "shop", "proxy"),
    WorkloadKey("Node", "", "a1"),
    WorkloadKey("PersistentVolumeClaim", "shop", "data"),
    WorkloadKey("StorageClass", "", "zonal"),
    WorkloadKey("StorageClass", "", ""),
]
NO_PODS = m.quota({"pods": "0"})
NO_SCOPE = "insufficient quota to match these scopes"
NO_WEBHOOK = 'failed calling webhook "a.example.com"'
TWO_CONTAINERS = {"containers": [*s.SPEC["containers"], {"name": "proxy", "image": "proxy"}]}


def refused(message, **fields):
    return s.deployment("web", 2, s.SPEC | fields, failure=message)


def waiting(reason, *init_states, **fields):
    statuses = [{"name": f"init-{index}", "state": state} for index, state in enumerate(init_states)]
    pod = patched(s.pod("web-1", WEB_SET, waiting=reason, **fields), status={"initContainerStatuses": statuses})
    return [WEB, WEB_SET, pod]


def unscheduled(attempt_age=1, age=60, message="0/1 nodes are available", series=None, **parts):
    pod = patched(s.pod("web-1", WEB_SET, "", age), **parts)
    event = s.event(pod, "FailedScheduling", message, attempt_age, "default-scheduler")
    return [WEB, WEB_SET, pod, patched(event, series=series)]


def scheduler_error(message):
    return unscheduled(status={"conditions": [s.condition("PodScheduled", "False", "SchedulerError", message)]})


def unbound(reason="ProvisioningFailed", **spec):
    return [s.pvc("data", **spec), s.event(s.pvc("data"), reason)]


def later(**fields):
    return s.pod("later", age=1, **fields)


def ready_since(age):
    return patched(s.node("a2"), status={"conditions": [s.condition("Ready", "True", "KubeletReady", age=age)]})


CSI_DRIVER = m.manifest("storage.k8s.io/v1", "CSIDriver", m.CSI_DRIVER, spec={})
BINDING_ERROR = scheduler_error(f"running Bind plugin x: {NO_WEBHOOK}")
INITIALIZING = {"waiting": {"reason": "PodInitializing"}}
# The objects, then the stage and the kind of scope of each contradiction.
CASES = {
    "denied": (refused(s.DENIED), "create Deployment"),
    "denied, has its pods": ([*refused(s.DENIED), s.pod("a", WEB_SET), s.pod("b", WEB_SET)],),
    "denied, being deleted": ([WEB, s.aged(refused(s.DENIED)[1], 60, deletionTimestamp=s.ago(1))],),
    "quota reproduced": ([*refused("exceeded quota"), NO_PODS],),
    "quota of a pod named webhook": ([*refused('pods "webhook-1" is forbidden: exceeded quota'), NO_PODS],),
    "pod named quota": ([*refused('pods "quota-1" is forbidden: no account'), NO_PODS], "create Deployment"),
    "quota not reproduced": (refused("exceeded quota"), "create Deployment"),
    "quota of a webhook": ([*refused("webhook: no quota"), NO_PODS], "create Deployment"),
    "quota of a policy": ([*refused("ValidatingAdmissionPolicy: no quota"), NO_PODS], "create Deployment"),
    "other reason than the quota": ([*refused("no account"), NO_PODS], "create Deployment"),
    "no message, reproduced": ([WEB, WEB_SET, s.event(WEB_SET, "FailedCreate"), NO_PODS],),
    "no message": ([WEB, WEB_SET, s.event(WEB_SET, "FailedCreate")], "create Deployment"),
    "webhook down": ([*refused(NO_WEBHOOK), s.pod("as-old", age=20)], "create Deployment", "create Namespace"),
    "webhook back": ([*refused(NO_WEBHOOK), later()], "create Deployment"),
    "class needs a quota": (
        refused(NO_SCOPE, priorityClassName="system-node-critical"),
        "create Deployment",
        "create PriorityClass",
    ),
    "class is not the reason": (refused(s.DENIED, priorityClassName="system-node-critical"), "create Deployment"),
    "other scope needs a quota": (refused(NO_SCOPE), "create Deployment"),
    "silent start": (waiting("ContainerCreating"), "start Node"),
    "silent start, being deleted": (waiting("ContainerCreating", deletionTimestamp=s.ago(1)),),
    "silent start with a PVC": (waiting("ContainerCreating", spec=s.with_pvc("data")), "start Deployment"),
    "node works again": ([*waiting("ContainerCreating"), later()], "start Deployment"),
    "host network proves nothing": (
        [*waiting("ContainerCreating"), later(spec=s.SPEC | {"hostNetwork": True})],
        "start Node",
    ),
    "unready pod proves nothing": ([*waiting("ContainerCreating"), later(ready=False)], "start Node"),
    "workload works again": ([*waiting("CreateContainerError"), later(owner=WEB_SET)],),
    "image": (waiting("ErrImagePull", spec=TWO_CONTAINERS), "start Image"),
    "image pulled since": ([*waiting("ErrImagePull"), later(spec=TWO_CONTAINERS)],),
    "other image pulled since": ([*waiting("ErrImagePull"), later(spec=m.pod_spec(1, image="other"))], "start Image"),
    "crash": (waiting("CrashLoopBackOff"),),
    "init container runs": (waiting("PodInitializing", {"running": {}}, INITIALIZING),),
    "init container waits": (waiting("PodInitializing", {"terminated": {}}, INITIALIZING), "start Node"),
    "init containers are done": (waiting("PodInitializing", {"terminated": {}}),),
    "recent attempt": (unscheduled(6), "schedule Deployment"),
    "old attempt": (unscheduled(6 + SECOND),),
    "recent series": (unscheduled(36, series={"count": 2, "lastObservedTime": s.ago(36)}), "schedule Deployment"),
    "old series": (unscheduled(36 + SECOND, series={"count": 2, "lastObservedTime": s.ago(36 + SECOND)}),),
    "new pod": (unscheduled(age=2),),
    "nominated": (unscheduled(status={"nominatedNodeName": "a1"}),),
    "does not fit": (unscheduled(spec=m.pod_spec(4001)),),
    "attempt saw fewer nodes": ([*unscheduled(), s.node("a2")],),
    "node added since": ([*unscheduled(message=""), s.node("a2", 0)],),
    "node recovered since": ([*unscheduled(message=""), ready_since(0)],),
    "node recovered by then": ([*unscheduled(message=""), ready_since(1)], "schedule Deployment"),
    "scheduler error": (scheduler_error("timeout"), "schedule Deployment"),
    "binding fails": ([*BINDING_ERROR, later(on="")], "schedule Deployment", "schedule Binding"),
    "binding works again": ([*BINDING_ERROR, later()], "schedule Deployment"),
    "no volume": ([*unbound(), s.pvc("new", 1)], "start PersistentVolumeClaim", "start StorageClass"),
    "class works again": ([*unbound(), s.pvc("new", 1, volumeName="v")], "start PersistentVolumeClaim"),
    "other class works": (
        [*unbound(), s.pvc("new", 1, volumeName="v", storageClassName="other")],
        "start PersistentVolumeClaim",
        "start StorageClass",
    ),
    "no class": (unbound(storageClassName=""), "start PersistentVolumeClaim"),
    "selector that the driver refuses": (
        [m.storage_class(), CSI_DRIVER, *unbound(selector={"matchLabels": {"use": "index"}})],
    ),
    "no matching volume": (unbound("FailedBinding"),),
}


def contradictions(objects):
    typed = parsed(s.node("a1"), *objects)
    return Contradictions(Records(typed), session(typed))


@pytest.mark.parametrize("name", CASES)
def test_scopes_of_a_failure(name):
    objects, *expected = CASES[name]
    result = contradictions(objects)
    assert [f"{contradiction.stage} {contradiction.scope.kind}" for contradiction in result.within(SCOPES)] == expected
    assert result.node_names == ["a1"] * ("start Node" in expected)


POOL = pool()
STATUS = m.manifest("v1", "ConfigMap", "cluster-autoscaler-status", "kube-system")
MEMBER = {"karpenter.sh/nodepool": "general"}


def pool_with(**statuses):
    return POOL | {"status": {"conditions": [s.condition(key, value, "") for key, value in statuses.items()]}}


def claim(status="False", reason="LaunchFailed", type_="Launched", name="any"):
    result = m.manifest("karpenter.sh/v1", "NodeClaim", name, spec={"nodeClassRef": NODE_CLASS})
    return s.aged(result, 5, labels=MEMBER) | {"status": {"conditions": [s.condition(type_, status, reason)]}}


def claim_event(age, **fields):
    return s.event(claim(name="general-abc"), "InsufficientCapacityError", age=age, component="karpenter", **fields)


def group_event(message, age=1, component="cluster-autoscaler"):
    return s.event(STATUS, "FailedToScaleUpGroup", message, age, component)


POOL_CASES = {
    "unhealthy": ([pool_with(Ready="True", NodeRegistrationHealthy="False")], True),
    "healthy": ([pool_with(Ready="True")], False),
    "not ready": ([pool_with(Ready="False")], False),
    "launch failed": ([POOL, claim()], True),
    "launched": ([POOL, claim("True")], False),
    "not yet tried": ([POOL, claim("Unknown", "AwaitingReconciliation")], False),
    "other condition": ([POOL, claim(type_="Drifted")], False),
    "pool deleted": ([claim()], False),
    "node added since": ([POOL, claim(), labeled(s.node("new", 1), MEMBER)], False),
    "node of another pool": ([POOL, claim(), s.node("new", 1)], True),
    "within the backoff": ([POOL, claim_event(30)], True),
    "after the backoff": ([POOL, claim_event(30 + SECOND)], False),
    "normal Event": ([POOL, claim_event(1, type_="Normal")], False),
    "own group": ([group_event("failed for group general: quota", 20)], True),
    "other group": ([group_event("failed for group other: quota")], False),
    "all groups": ([group_event("cluster is unhealthy", 6)], True),
    "all groups, not repeated": ([group_event("cluster is unhealthy", 7)], False),
    "redacted message": ([group_event("", 7)], True),
    "other component": ([group_event("", component="other")], False),
    "group has grown since": ([group_event("", 2), s.node("new", 1)], False),
    "NodePool is no group": ([POOL, group_event("")], False),
}


@pytest.mark.parametrize("name", POOL_CASES)
def test_failure_to_add_a_node(name):
    objects, is_failing = POOL_CASES[name]
    assert [contradiction.scope.name for contradiction in contradictions(objects).of_pools(["general"])] == [
        "general"
    ] * is_failing
