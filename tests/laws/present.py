"""Obstacles for the law of routes that only the cluster's records show, and what repairs each."""

from typing import NamedTuple

from tests.laws.files import write
from tests.laws.premises import ACCOUNT, CLASS, NODES
from tests.support import manifests as m
from tests.support import own_formats
from tests.support import recorded_states as s
from tests.support.cases import labeled, patched

POLICIES = "admissionregistration.k8s.io/v1"
ENFORCE = "pod-security.kubernetes.io/enforce"
NAMESPACE = s.aged(m.manifest("v1", "Namespace", m.NAMESPACE), 600)
BASE = [*NODES, ACCOUNT, CLASS, m.pdb("none", maxUnavailable=1)]


def as_snapshot(objects, version="v1.34.3", **header) -> str:
    fields = {"kind": "ClusterSnapshot", "takenAt": s.ago(0), "kubernetesVersion": version, **header}
    return write("snapshot.json", own_formats.VERSION | fields | {"items": objects})


def quota(limit):
    return m.quota({"requests.cpu": limit}) | {"status": {"used": {"requests.cpu": "1"}}}


def limit_range(**item):
    return m.manifest("v1", "LimitRange", "bounds", m.NAMESPACE, spec={"limits": [{"type": "Container", **item}]})


def policy(expression="has(object.metadata.annotations)"):
    rule = {"apiGroups": [""], "apiVersions": ["v1"], "operations": ["CREATE"], "resources": ["pods"]}
    spec = {"matchConstraints": {"resourceRules": [rule]}, "validations": [{"expression": expression}]}
    return m.manifest(POLICIES, "ValidatingAdmissionPolicy", "rules", spec=spec)


def binding(action="Deny", **fields):
    spec = {"policyName": "rules", "validationActions": [action], **fields}
    return m.manifest(POLICIES, "ValidatingAdmissionPolicyBinding", "rules", spec=spec)


class Obstacle(NamedTuple):
    """A refusal that was recorded while the `cited` objects existed.

    Attributes:
        message: What the API server said.
        cited: The objects at that time.
        edits: Each replaces or adds one object, and ends the refusal.
        futile_edit: It changes the cited object too, but not enough.
        ends_if_deleted: Whether the deletion of the first cited object ends it.
        spec: Fields of the pod.
    """

    message: str
    cited: list
    edits: list
    futile_edit: dict | None = None
    ends_if_deleted: bool = True
    spec: dict | None = None


ELSEWHERE = {"namespaceSelector": {"matchLabels": {"guarded": "yes"}}}
# The quota and the LimitRange refuse only an injected container, so that the simulation alone would admit the pod.
OBSTACLES = {
    "quota": Obstacle(
        "exceeded quota: team, requested: requests.cpu=1, used: requests.cpu=1, limited: requests.cpu=1500m",
        [quota("1500m")],
        [quota("20"), m.quota({"pods": "50"})],
        quota("1800m"),  # With 1900m, a drain's replacement fits once the evicted pod of 100m is gone.
    ),
    "quota-needs-limit": Obstacle(
        "failed quota: team: must specify limits.cpu for: main",
        [m.quota({"limits.cpu": "50"})],
        [m.quota({"pods": "50"}), limit_range(default={"cpu": "1"})],
        m.quota({"limits.cpu": "99"}),
    ),
    "limit-range": Obstacle(
        "maximum memory usage per Container is 256Mi, but limit is 1Gi",
        [limit_range(max={"memory": "256Mi"})],
        [limit_range(max={"memory": "1Gi"})],
        limit_range(max={"memory": "512Mi"}),
    ),
    "limit-range-default": Obstacle(
        'Pod "web-x" is invalid: spec.containers[0].resources.requests: Invalid value: "100m": '
        "must be less than or equal to cpu limit of 50m",
        [limit_range(default={"cpu": "50m"})],
        [limit_range(default={"cpu": "1"})],
        limit_range(default={"cpu": "60m"}),
    ),
    "pod-security": Obstacle(
        'violates PodSecurity "restricted:latest": runAsNonRoot != true (pod must set runAsNonRoot=true)',
        [labeled(NAMESPACE, {ENFORCE: "restricted"})],
        [labeled(NAMESPACE, {ENFORCE: "baseline"})],
        ends_if_deleted=False,
    ),
    "policy": Obstacle(
        "ValidatingAdmissionPolicy 'rules' with binding 'rules' denied request: "
        "failed expression: has(object.metadata.annotations)",
        [binding(), policy()],
        [binding("Warn"), binding(matchResources=ELSEWHERE), policy("true")],
    ),
    "webhook": Obstacle(s.DENIED, [s.guard()], [s.guard(**ELSEWHERE)], s.guard(failurePolicy="Ignore")),
    "webhook-down": Obstacle(
        'Internal error occurred: failed calling webhook "guard.example.com": connection refused',
        [s.guard()],
        [s.guard(failurePolicy="Ignore")],
        s.guard(timeoutSeconds=30),
    ),
    "priority-class": Obstacle(
        "no PriorityClass with name serving was found",
        [],
        [m.priority_class("serving", 0)],
        m.priority_class("other", 0),
        ends_if_deleted=False,
        spec={"priorityClassName": "serving"},
    ),
    "runtime-class": Obstacle(
        'pod rejected: RuntimeClass "sandbox" not found',
        [],
        [m.manifest("node.k8s.io/v1", "RuntimeClass", "sandbox", handler="runsc")],
        ends_if_deleted=False,
        spec={"runtimeClassName": "sandbox"},
    ),
    "service-account": Obstacle(
        'error looking up service account shop/app: serviceaccount "app" not found',
        [],
        [m.manifest("v1", "ServiceAccount", "app", m.NAMESPACE)],
        m.manifest("v1", "ServiceAccount", "app", "other"),
        ends_if_deleted=False,
        spec={"serviceAccountName": "app"},
    ),
}


def web(obstacle: Obstacle):
    return m.deployment("web", 2, s.SPEC | (obstacle.spec or {}))


def refused_cluster(obstacle: Obstacle, objects, *, with_event=True):
    """Return a cluster with some `objects`, in which shop/web has one of two pods, and the records of the obstacle."""
    spec = web(obstacle)["spec"]["template"]["spec"]
    deadline = s.condition("Progressing", "False", "ProgressDeadlineExceeded", age=10)
    deployment, replica_set = s.deployment("web", 2, spec, [deadline], obstacle.message)
    deployment, replica_set = (patched(obj, status={"replicas": 1}) for obj in (deployment, replica_set))
    message = f'Error creating: pods "web-x" is forbidden: {obstacle.message}'
    events = [s.event(replica_set, "FailedCreate", message, component="replicaset-controller")] * with_event
    pod = s.pod("web-1", replica_set, on="n1")
    return with_edits([*BASE, NAMESPACE, deployment, replica_set, pod, *events], *objects)


def with_edits(objects, *edits):
    def identity(obj):
        return obj["kind"], obj["metadata"].get("namespace"), obj["metadata"]["name"]

    return list({identity(obj): obj for obj in (*objects, *edits)}.values())
