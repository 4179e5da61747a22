"""The weights, objects and commands that several tables use."""

from tests.support import manifests as m
from tests.support import recorded_states as s
from tests.support.cases import Case, annotated, gate, job, labeled, patched, web
from tests.support.check_clusters import app, running
from tests.support.reference_cluster import webhook

BLOCKER = ["blocker"]
UNKNOWN = ["unknown"]
NOTE = ["note"]
NOTHING = []
A1 = m.node("a1", "a")
B1 = m.node("b1", "b")
NODES = [A1, B1]
TIMED_NODES = [s.node("a1"), s.node("b1", zone="b")]
SHOP = m.manifest("v1", "Namespace", "shop")
SPEC = m.pod_spec(500)
WEB = web()
LIVE = app("web", "a1")
POD = m.pod("solo", SPEC)
AGENT = m.workload("DaemonSet", "agent", SPEC)
ON_A1 = {"nodeSelector": {m.HOSTNAME: "a1"}}
ON_B1 = {"nodeSelector": {m.HOSTNAME: "b1"}}
CORDONED = {"unschedulable": True}
TERMINATING = {"deletionTimestamp": s.ago(30)}
NODE_LOSS = {"survives": {"nodes": 1}}
DRAINABLE = {"drainable": "a1"}
SYNC = "argocd.argoproj.io/sync-options"
HELM = {"meta.helm.sh/release-name": "shop"}
OPERATOR = m.manifest("example.com/v1", "Database", "orders", m.NAMESPACE)
CLAIM = m.manifest("v1", "PersistentVolumeClaim", "data", m.NAMESPACE, spec=m.CLAIM_SPEC)
MOUNT = {"volumes": [{"name": "data", "persistentVolumeClaim": {"claimName": "data"}}]}


def simulate(release=(), cluster=(), options="", nodes=NODES):
    return Case(f"simulate --orders 1 {options}", [*nodes, *cluster], release)


def explain(release, cluster=(), options="", nodes=NODES):
    return Case(f"explain {options}", [*nodes, *cluster], release)


def drain(cluster, options="", nodes=NODES):
    return Case(f"drain a1 --orders 1 {options}", [*nodes, *cluster])


def expect(expectations, cluster, release=(), options="", nodes=NODES):
    return gate(expectations, [*nodes, *cluster], release, f"--orders 1 {options}")


def core(kind, name, **fields):
    return m.manifest("v1", kind, name, m.NAMESPACE, **fields)


def elsewhere(obj):
    return patched(obj, metadata={"namespace": "other"})


def hook(obj, phase="pre-install,pre-upgrade", deletion=None):
    return annotated(obj, {"helm.sh/hook": phase, "helm.sh/hook-delete-policy": deletion})


def stateful(strategy, cpu=500):
    return m.stateful_set("db", 1, m.pod_spec(cpu), updateStrategy=strategy)


def enforcing(level):
    return labeled(SHOP, {"pod-security.kubernetes.io/enforce": level})


def admission_hook(kind="Mutating", resource="pods", **fields):
    return webhook(kind, "guard.example.com", "shop/guard", "", [resource], **fields)


NOT_SHOP = {"namespaceSelector": {"matchLabels": {"guarded": "yes"}}}
SETTINGS = core("ConfigMap", "settings")
RUNNER = core("ServiceAccount", "runner")
URGENT = m.priority_class("urgent", 1000)
IS_URGENT = {"priorityClassName": "urgent"}
TOLERANT = {"tolerations": [{"operator": "Exists"}]}
OTHER_AGENT = m.workload("DaemonSet", "other", SPEC)


def running_job(backoff_limit, *nodes, **pod):
    return running(job(pod=pod, backoffLimit=backoff_limit, parallelism=len(nodes)), *nodes)


NOT_READY = {"conditions": [{"type": "Ready", "status": "False"}]}


def repelling(name, **term):
    term = {"labelSelector": m.selector(name), "topologyKey": m.HOSTNAME} | term
    return {"affinity": {"podAntiAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": [term]}}}


DATABASE = running(m.stateful_set("db", 1, SPEC), "a1")
