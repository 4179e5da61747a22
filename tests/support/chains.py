"""Clusters in which Deployment `web` waits for a workload named `root`, each through one kind of link."""

from tests.support import manifests as m
from tests.support import recorded_states as s
from tests.support.causes import bound_claim, gpu_spec

NODES = [s.node("a1"), s.node("a2"), m.manifest("v1", "Namespace", m.NAMESPACE)]
TOO_LARGE = 9000
WEBHOOK_FAILURE = 'Internal error occurred: failed calling webhook "guard.example.com": no endpoints available'
_AUTOSCALER_IMAGE = "registry.k8s.io/autoscaling/cluster-autoscaler:v1.36.1"
_FULL_NODES = [s.pod(f"filler-{node}", on=node, spec=m.pod_spec(3500)) for node in ("a1", "a2")]


def beside(app, cpu=100):
    term = {"labelSelector": m.selector(app), "topologyKey": m.HOSTNAME}
    return m.pod_spec(cpu, affinity={"podAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": [term]}})


def pending(name, spec):
    deployment, replica_set = s.deployment(name, 1, spec)
    return [deployment, replica_set, s.unschedulable(f"{name}-abc-1", replica_set, age=1)]


def running(name, spec=s.SPEC, **state):
    deployment, replica_set = s.deployment(name, 1, spec)
    return [deployment, replica_set, s.pod(f"{name}-abc-1", replica_set, **state)]


def oversized(name="root", **fields):
    return pending(name, m.pod_spec(TOO_LARGE, **fields))


def oversized_agent(image, **fields):
    spec = m.pod_spec(TOO_LARGE, image=image, nodeSelector={m.HOSTNAME: "a1"}, **fields)
    agent = m.workload("DaemonSet", "root", spec)
    terms = [{"matchFields": [{"key": "metadata.name", "operator": "In", "values": ["a1"]}]}]
    pin = {"nodeAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": {"nodeSelectorTerms": terms}}}
    return [agent, s.unschedulable("root-1", agent, spec=spec | {"affinity": pin}, age=1)]


def not_started(reason, message):
    objects = running("web", waiting="ContainerCreating")
    return [*objects, s.event(objects[-1], reason, message)]


def webhook():
    rule = {"apiGroups": [""], "apiVersions": ["v1"], "operations": ["CREATE"], "resources": ["pods"]}
    client = {"service": {"namespace": m.NAMESPACE, "name": "guard"}}
    hooks = [{"name": "guard.example.com", "rules": [rule], "clientConfig": client, "failurePolicy": "Fail"}]
    return [
        m.manifest("admissionregistration.k8s.io/v1", "ValidatingWebhookConfiguration", "guard", webhooks=hooks),
        m.manifest("v1", "Service", "guard", m.NAMESPACE, spec={"selector": {"app": "root"}}),
        *s.deployment("web", failure=WEBHOOK_FAILURE),
    ]


def _autoscaler():
    root = oversized(image=_AUTOSCALER_IMAGE)
    return [*root, *_FULL_NODES, *pending("web", m.pod_spec(1000))]


def _provisioner():
    storage = [m.storage_class() | {"volumeBindingMode": "Immediate"}, s.pvc("data")]
    return [*storage, *oversized(image="example.com/disk-csi-provisioner:1"), *pending("web", s.with_pvc("data"))]


def quota(cpu):
    failure = f"exceeded quota: team, requested: cpu=2, used: cpu=9, limited: cpu={cpu}"
    return [m.quota({"cpu": cpu}), *s.deployment("web", 1, m.pod_spec(2000), failure=failure)]


def volume_holder(**state):
    claim, volume, storage_class = bound_claim("a")
    claim["spec"]["accessModes"] = ["ReadWriteOncePod"]
    spec = s.with_pvc("data")
    return [claim, volume, storage_class, s.pod("root", spec=spec, **state), *pending("web", spec)]


_NO_DRIVER = f"driver name {m.CSI_DRIVER} not found in the list of registered CSI drivers"
CHAINS = {
    "affinity": ("PodAffinity", [*oversized(), *pending("web", beside("root"))]),
    "scaled-to-zero": ("PodAffinity", [*s.deployment("root", 0), *pending("web", beside("root"))]),
    "refused": ("PodAffinity", [*s.deployment("root", failure=s.DENIED), *pending("web", beside("root"))]),
    "two-links": ("PodAffinity", [*oversized(), *pending("cache", beside("root")), *pending("web", beside("cache"))]),
    "cycle": ("PodAffinity", [*pending("root", beside("web")), *pending("web", beside("root"))]),
    "device-plugin": ("NodeAgent", [*oversized_agent("nvidia/k8s-device-plugin:1"), *pending("web", gpu_spec(1))]),
    "cni": (
        "NodeAgent",
        [
            *oversized_agent("example.com/cni:1", hostNetwork=True),
            *not_started("NetworkNotReady", "cni not initialized"),
        ],
    ),
    "csi": ("NodeAgent", [*oversized_agent("example.com/disk-csi:1"), *not_started("FailedMount", _NO_DRIVER)]),
    "provisioner": ("Provisioner", _provisioner()),
    "webhook": ("Webhook", [*oversized(), *webhook()]),
    "crashing-webhook": ("Webhook", [*running("root", waiting="CrashLoopBackOff", phase="Running"), *webhook()]),
    "own-webhook": ("Webhook", [*s.deployment("root", failure=WEBHOOK_FAILURE), *webhook()]),
    "scheduler": ("Scheduler", [*oversized("root-scheduler"), *pending("web", m.pod_spec(100, schedulerName="root"))]),
    "autoscaler": ("Autoscaler", _autoscaler()),
    "quota": ("QuotaHolder", [*oversized(), *quota("10")]),
    "volume": ("VolumeHolder", volume_holder(deletionTimestamp=s.ago(20))),
}
"""The code of the first link, and the objects."""


def _running_agent(image, **fields):
    agent = m.workload("DaemonSet", "root", m.pod_spec(100, image=image, nodeSelector={m.HOSTNAME: "a1"}, **fields))
    return [agent, s.pod("root-1", agent)]


def _with_healthy_root(chain, root):
    others = (obj for obj in CHAINS[chain][1] if not obj["metadata"]["name"].startswith("root"))
    return [*root, *others]


TWINS = {
    "affinity": [*running("root"), *_FULL_NODES, *pending("web", beside("root", 1000))],
    "device-plugin": _with_healthy_root("device-plugin", _running_agent("nvidia/k8s-device-plugin:1")),
    "cni": _with_healthy_root("cni", _running_agent("example.com/cni:1", hostNetwork=True)),
    "csi": _with_healthy_root("csi", _running_agent("example.com/disk-csi:1")),
    "provisioner": _with_healthy_root(
        "provisioner", running("root", m.pod_spec(100, image="example.com/disk-csi-provisioner:1"))
    ),
    "webhook": _with_healthy_root("webhook", running("root")),
    "scheduler": _with_healthy_root("scheduler", running("root-scheduler")),
    "autoscaler": _with_healthy_root("autoscaler", running("root", m.pod_spec(100, image=_AUTOSCALER_IMAGE))),
    "quota": [*running("root", m.pod_spec(3000)), *quota("4")],
    "volume": volume_holder(),
}
"""`web` is blocked in the same way, but the other workload is healthy."""
