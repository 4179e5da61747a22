"""Cases for the checks of nodes, volumes and platforms."""

from contextlib import contextmanager

from tests.support import agent_clusters as a
from tests.support import manifests as m
from tests.support import missing_providers as p
from tests.support import recorded_states as s
from tests.support.autoscaled_nodes import cluster_autoscaler
from tests.support.cases import Case, annotated, container, labeled, patched, web, with_last
from tests.support.check_cases.common import (
    A1,
    AGENT,
    B1,
    BLOCKER,
    CLAIM,
    CORDONED,
    DRAINABLE,
    IS_URGENT,
    LIVE,
    MOUNT,
    NODE_LOSS,
    NODES,
    NOT_SHOP,
    NOTE,
    NOTHING,
    ON_A1,
    ON_B1,
    OTHER_AGENT,
    POD,
    SPEC,
    TERMINATING,
    TOLERANT,
    UNKNOWN,
    URGENT,
    WEB,
    drain,
    expect,
    explain,
    repelling,
    simulate,
)
from tests.support.check_clusters import app, etcd, running
from tests.support.extender_server import Server
from tests.support.extenders import extender, with_extenders
from tests.support.failed_launches import never_ready_node
from tests.support.findings import service

CASES = {}


class Extended(Case):
    """A pod for which an extender returns these nodes, and prefers the first."""

    def __init__(self, *nodes):
        super().__init__("explain --allow-extenders --scheduler-config scheduler.json", NODES, [POD])
        items = [{"metadata": {"name": name}} for name in nodes]
        self.answers = {"filter": {"Nodes": {"items": items}}, "prioritize": [{"Host": nodes[0], "Score": 10}]}

    @contextmanager
    def environment(self):
        server = Server()
        server.answers = self.answers
        self.files["scheduler"] = with_extenders(extender(server.url, nodeCacheCapable=False))
        try:
            yield
        finally:
            server.close()


CASES["made-up-node"] = {
    "selected": (BLOCKER, Extended("ghost")),
    "not selected": (NOTE, Extended("a1", "ghost")),
    "real node": (NOTHING, Extended("a1")),
}

CASES["pvc-never-bound"] = {
    "nodeName": (BLOCKER, simulate([CLAIM, web(nodeName="a1", **MOUNT)], [m.storage_class()])),
    "nodeSelector": (NOTHING, simulate([CLAIM, web(**ON_A1, **MOUNT)], [m.storage_class()])),
}


def attached(driver=m.CSI_DRIVER, **fields):
    """Return a volume that any node can attach, and a workload that uses it on a1."""
    claim = annotated(s.pvc("data", volumeName="pvc-data"), {"pv.kubernetes.io/bind-completed": "yes"})
    volume = patched(m.zonal_volume(claim, "a"), spec={"nodeAffinity": None, "csi": {"driver": driver}})
    csi_driver = m.manifest("storage.k8s.io/v1", "CSIDriver", driver, spec={"attachRequired": True})
    return [csi_driver, claim, volume, *app("api", "a1", pod=MOUNT | fields)]


def with_new_claim(workload, *, zone_of_second_node="a", attaches=True):
    driver = m.manifest("storage.k8s.io/v1", "CSIDriver", m.CSI_DRIVER, spec={"attachRequired": attaches})
    nodes = [m.node("a1"), m.node("n2", zone_of_second_node)]
    return simulate([CLAIM, workload], [m.storage_class(), driver], nodes=nodes)


def store(policy="OrderedReady", **fields):
    return m.stateful_set("db", 2, m.pod_spec(500, **MOUNT, **fields), podManagementPolicy=policy)


UNREACHABLE = "--fail-mode unreachable"
CASES["multi-attach"] = {
    "other node": (BLOCKER, simulate([web(2, **MOUNT, **ON_B1)], attached())),
    "same node": (NOTHING, simulate([web(**MOUNT, **ON_A1)], attached())),
    "no CSIDriver": (BLOCKER, simulate([web(**MOUNT, **ON_B1)], attached()[1:])),
    "single pod": (BLOCKER, explain([patched(POD, spec=MOUNT | ON_B1)], attached())),
    "user terminates": (
        UNKNOWN,
        explain([patched(POD, spec=MOUNT | ON_B1)], with_last(attached(), metadata=TERMINATING)),
    ),
    "replica after the PVC is bound": (BLOCKER, with_new_claim(store())),
    "ordered replicas on one node": (NOTHING, with_new_claim(store(**ON_A1))),
    "replicas before the PVC is bound": (NOTHING, with_new_claim(store("Parallel"))),
    "unreachable node": (BLOCKER, expect(NODE_LOSS, attached(), options=UNREACHABLE)),
    "never evicted": (NOTHING, expect(NODE_LOSS, attached(**TOLERANT), options=UNREACHABLE)),
    "deleted node": (NOTHING, expect(NODE_LOSS, attached(), options="--fail-mode gone")),
    "no failure": (NOTHING, expect(DRAINABLE, attached(), options=UNREACHABLE)),
}


CASES["new-pvc-shared"] = {
    "two replicas": (NOTE, with_new_claim(web(2, **MOUNT))),
    "parallel StatefulSet": (NOTE, with_new_claim(store("Parallel"))),
    "one replica": (NOTHING, with_new_claim(web(**MOUNT))),
    "kept on one node": (NOTHING, with_new_claim(web(2, **MOUNT, **ON_A1))),
    "one node in the volume's zone": (NOTHING, with_new_claim(web(2, **MOUNT), zone_of_second_node="b")),
    "no attachment": (NOTHING, with_new_claim(web(2, **MOUNT), attaches=False)),
}

OS = "kubernetes.io/os"
MIXED = [labeled(m.node("a1", cpu=16000), {OS: "linux"}), labeled(B1, {OS: "windows"})]
POD_LEVEL = {"resources": {"requests": {"cpu": "1"}}}
LINUX = {"os": {"name": "linux"}}
CASES["pod-os-mismatch"] = {
    "placed on the wrong node": (BLOCKER, simulate([web(os={"name": "windows"})], nodes=MIXED)),
    "label": (BLOCKER, explain([labeled(POD, {OS: "windows"})], nodes=MIXED[:1])),
    "wrong node is possible": (UNKNOWN, simulate([web(**LINUX)], nodes=MIXED)),
    "wrong node is cordoned": (NOTHING, simulate([web(**LINUX)], nodes=with_last(MIXED, spec=CORDONED))),
    "nodeSelector": (NOTHING, simulate([web(**LINUX, **ON_A1)], nodes=MIXED)),
    "unlabeled nodes": (NOTHING, simulate([web(**LINUX)])),
    "pod-level resources on Windows": (BLOCKER, simulate([web(**POD_LEVEL, **ON_B1)], nodes=MIXED)),
    "pod-level resources on Linux": (NOTHING, simulate([web(**POD_LEVEL, **ON_A1)], nodes=MIXED)),
}


def secured(**context):
    return simulate([web(securityContext=context)])


def sysctl(name):
    return {"sysctls": [{"name": name, "value": "1"}]}


def next_to_tuned_revision(kind, *revisions, **status):
    """Ask for an unsafe sysctl that another workload's template has too. Its pods are ready, and of some revisions."""
    context = sysctl("net.core.somaxconn")
    owner = s.observed(m.workload(kind, "proxy", m.pod_spec(100, securityContext=context)), **status)
    pods = [
        labeled(s.pod(f"proxy-{index}", owner, node), {"controller-revision-hash": revision})
        for index, (node, revision) in enumerate(zip(("a1", "b1"), revisions, strict=False))
    ]
    return Case("explain", [A1, B1, owner, *pods], [web(securityContext=context)])


def next_to_tuned_pod(pool, *, ready=True):
    """Put a pod with an unsafe sysctl on a node of `pool`, while another one runs in the pool `tuned`."""
    context = sysctl("net.core.somaxconn")
    deployment, replica_set = s.deployment("proxy", spec=m.pod_spec(100, securityContext=context))
    nodes = [
        labeled(A1, {"cloud.google.com/gke-nodepool": pool}),
        labeled(B1, {"cloud.google.com/gke-nodepool": "tuned"}),
    ]
    cluster = [*nodes, deployment, replica_set, s.pod("proxy-1", replica_set, "b1", ready=ready)]
    return Case("simulate", cluster, [web(securityContext=context, **ON_A1)])


NON_ROOT = {"runAsNonRoot": True}
ROOT_ALLOWED = container(securityContext={"runAsUser": 0, "runAsNonRoot": False})
CASES["kubelet-support"] = {
    "unsafe sysctl": (UNKNOWN, secured(**sysctl("net.core.somaxconn"))),
    "node-level sysctl": (BLOCKER, secured(**sysctl("vm.max_map_count"))),
    "safe sysctl": (NOTHING, secured(**sysctl("net/ipv4/tcp_syncookies"))),
    "single pod": (UNKNOWN, explain([patched(POD, spec={"securityContext": sysctl("kernel.msgmax")})])),
    "runs in the pool": (NOTHING, next_to_tuned_pod("tuned")),
    "runs in another pool": (UNKNOWN, next_to_tuned_pod("general")),
    "not ready in the pool": (UNKNOWN, next_to_tuned_pod("tuned", ready=False)),
    "latest revision runs": (NOTHING, next_to_tuned_revision("StatefulSet", "new", updateRevision="new")),
    "only an old revision runs": (UNKNOWN, next_to_tuned_revision("StatefulSet", "old", updateRevision="new")),
    "whole DaemonSet runs": (NOTHING, next_to_tuned_revision("DaemonSet", "a", "a", desiredNumberScheduled=2)),
    "DaemonSet lacks a pod": (UNKNOWN, next_to_tuned_revision("DaemonSet", "a", desiredNumberScheduled=2)),
    "DaemonSet has two revisions": (UNKNOWN, next_to_tuned_revision("DaemonSet", "a", "b", desiredNumberScheduled=2)),
    "AppArmor": (UNKNOWN, secured(appArmorProfile={"type": "RuntimeDefault"})),
    "no AppArmor": (NOTHING, secured(appArmorProfile={"type": "Unconfined"})),
    "local seccomp": (UNKNOWN, secured(seccompProfile={"type": "Localhost", "localhostProfile": "a.json"})),
    "default seccomp": (NOTHING, secured(seccompProfile={"type": "RuntimeDefault"})),
    "strict groups": (UNKNOWN, secured(supplementalGroupsPolicy="Strict")),
    "merged groups": (NOTHING, secured(supplementalGroupsPolicy="Merge")),
    "root": (BLOCKER, simulate([web(securityContext=NON_ROOT, **container(securityContext={"runAsUser": 0}))])),
    "root is allowed": (NOTHING, simulate([web(securityContext=NON_ROOT, **ROOT_ALLOWED)])),
}

CRITICAL = {"priorityClassName": "system-cluster-critical"}
PRESSED = with_last(NODES, spec={"taints": [{"key": "node.kubernetes.io/disk-pressure", "effect": "NoSchedule"}]})
CASES["node-pressure"] = {
    "DaemonSet": (UNKNOWN, simulate([AGENT], nodes=PRESSED)),
    "critical DaemonSet": (NOTHING, simulate([m.workload("DaemonSet", "agent", SPEC | CRITICAL)], nodes=PRESSED)),
    "other node": (NOTHING, simulate([WEB], nodes=PRESSED)),
}


def priority_quota(name):
    scope = {"scopeName": "PriorityClass", "operator": "In", "values": [name]}
    return patched(m.quota({"pods": "9"}), spec={"scopeSelector": {"matchExpressions": [scope]}})


GKE_QUOTA = m.manifest("v1", "ResourceQuota", "gcp-critical-pods", "kube-system", spec={"hard": {"pods": "9"}})
CASES["priority-needs-quota"] = {
    "quota without a scope": (BLOCKER, simulate([web(**CRITICAL), POD], [GKE_QUOTA, m.quota({"pods": "9"})])),
    "quota for another class": (BLOCKER, simulate([web(**CRITICAL)], [GKE_QUOTA, priority_quota("urgent")])),
    "quota": (NOTHING, simulate([web(**CRITICAL)], [GKE_QUOTA, priority_quota("system-cluster-critical")])),
    "system namespace": (NOTHING, simulate([m.pod("dns", SPEC | CRITICAL, "kube-system")], [GKE_QUOTA])),
    "class in use": (UNKNOWN, simulate([web(**CRITICAL)], [GKE_QUOTA, *app("api", "a1", pod=CRITICAL)])),
    "no quotas": (UNKNOWN, simulate([web(**CRITICAL)], options="--platform gke")),
    "no quotas, class in use": (
        NOTHING,
        simulate([web(**CRITICAL)], app("api", "a1", pod=CRITICAL), "--platform gke"),
    ),
    "other platform": (NOTHING, simulate([web(**CRITICAL)], options="--platform eks")),
}


def on_fargate(cluster=(), **fields):
    return simulate([web(2, schedulerName="fargate-scheduler", **fields)], cluster, "--platform eks")


HOST_PORT = container(ports=[{"containerPort": 80, "hostPort": 80}])
CASES["platform-unsupported"] = {
    "host network": (BLOCKER, on_fargate(hostNetwork=True)),
    "host port": (BLOCKER, on_fargate(**HOST_PORT)),
    "privileged": (BLOCKER, on_fargate(**container(securityContext={"privileged": True}))),
    "not privileged": (NOTHING, on_fargate(**container(securityContext={"privileged": False}))),
    "EBS volume": (BLOCKER, on_fargate(attached("ebs.csi.aws.com")[:3], **MOUNT)),
    "EBS class": (BLOCKER, on_fargate([CLAIM, m.storage_class() | {"provisioner": "ebs.csi.aws.com"}], **MOUNT)),
    "EFS volume": (NOTHING, on_fargate(attached("efs.csi.aws.com")[:3], **MOUNT)),
    "ordinary node": (NOTHING, simulate([web(hostNetwork=True)], options="--platform eks")),
}


def service_lb(*nodes, **fields):
    labels = {"svccontroller.k3s.cattle.io/svcname": "edge", "svccontroller.k3s.cattle.io/svcnamespace": m.NAMESPACE}
    daemon_set = m.workload("DaemonSet", "svclb-edge", HOST_PORT | fields)
    return running(patched(daemon_set, spec={"template": {"metadata": {"labels": labels}}}), *nodes)


PORT_81 = container(ports=[{"containerPort": 81, "hostPort": 81}])
CASES["load-balancer-port"] = {
    "taken": (BLOCKER, simulate([WEB, service()], service_lb("a1", "b1"))),
    "free": (NOTHING, simulate([WEB, service(port=81)], service_lb("a1", "b1"))),
    "free on one node": (
        NOTHING,
        simulate([WEB, service(port=81)], [*service_lb("a1", "b1"), s.pod("p", spec=PORT_81)]),
    ),
}


def tainted(key):
    return with_last(NODES, spec={"taints": [{"key": key, "effect": "NoSchedule"}]})


PINNED_AGENT = m.workload("DaemonSet", "agent", SPEC | ON_A1)
CASES["daemonset-skips-nodes"] = {
    "taint": (NOTE, simulate([AGENT], nodes=tainted("dedicated"))),
    "pod predates the taint": (NOTHING, simulate([AGENT], running(AGENT, "a1", "b1"), nodes=tainted("dedicated"))),
    "pod of another DaemonSet": (
        NOTE,
        simulate([AGENT], running(OTHER_AGENT, "a1", "b1"), nodes=tainted("dedicated")),
    ),
    "control plane": (NOTHING, simulate([AGENT], nodes=tainted("node-role.kubernetes.io/control-plane"))),
    "transient taint": (NOTHING, simulate([AGENT], nodes=tainted("node.kubernetes.io/not-ready"))),
    "selector": (NOTHING, simulate([PINNED_AGENT])),
    "selector, when asked": (NOTE, explain([PINNED_AGENT])),
    "selector matches nothing": (NOTE, simulate([PINNED_AGENT], nodes=[B1])),
}
CASES["daemonset-runs-nowhere"] = {
    "its only node is tainted": (BLOCKER, simulate([AGENT], nodes=tainted("dedicated")[-1:])),
    "nodes wait for it": (BLOCKER, simulate([p.network_plugin()], nodes=[p.unready_node("a1")])),
    "tolerated": (NOTHING, simulate([p.TOLERANT_PLUGIN], nodes=[p.unready_node("a1")])),
    "another node": (NOTHING, simulate([AGENT], nodes=tainted("dedicated"))),
    "node is being removed": (NOTHING, simulate([AGENT], nodes=tainted("ToBeDeletedByClusterAutoscaler")[-1:])),
    "selector matches nothing": (NOTHING, simulate([PINNED_AGENT], nodes=[B1])),
}
CASES["node-readiness-assumed"] = {
    "a pod needs the node": (UNKNOWN, simulate([p.TOLERANT_PLUGIN, WEB], nodes=[p.unready_node("a1")])),
    "plugin alone": (NOTE, simulate([p.TOLERANT_PLUGIN], nodes=[p.unready_node("a1")])),
    "unexplained fault of one node": (NOTHING, simulate([p.TOLERANT_PLUGIN], nodes=[p.unready_node("a1", ""), B1])),
    "ready nodes": (NOTHING, simulate([p.TOLERANT_PLUGIN, WEB])),
}
CASES["node-agent-kept-off"] = {
    "CSI driver of a moved pod": (BLOCKER, Case("drain g1 --replace --orders 1", a.disk_pool())),
    "device that no pod needs": (NOTE, simulate(options="--add-node like=g1=1", nodes=a.gpu_pool())),
    "tolerated taint": (NOTHING, Case("drain g1 --replace --orders 1", a.disk_pool(a.OTHER_TAINT))),
}
UPGRADED = [s.node("a1"), a.OTHER_PDB, *app("root", "a1")]
CASES["new-node-not-ready"] = {
    "upgrade": (UNKNOWN, Case("drain a1 --replace", [*UPGRADED, never_ready_node("a2")])),
    "node that is still starting": (NOTHING, Case("drain a1 --replace", [*UPGRADED, never_ready_node("a2", 5)])),
}
CASES["daemonset-slot-at-risk"] = {
    "pending pods": (UNKNOWN, Case("simulate --autoscale", a.with_backlog(cluster_autoscaler, 4))),
    "two new nodes": (NOTE, simulate([web(9)], options="--autoscale", nodes=a.small_nodes(cluster_autoscaler))),
    "room for all": (NOTHING, simulate([web(6)], options="--autoscale", nodes=a.small_nodes(cluster_autoscaler))),
}
CASES["pvc-not-provisioned"] = {
    "shared disk": (BLOCKER, simulate([p.new_claim(accessModes=["ReadWriteMany"]), p.CLAIM_USER], [p.disk_class()])),
    "selector": (BLOCKER, simulate([p.new_claim(**p.SELECTOR), p.CLAIM_USER], [p.disk_class()])),
    "plain PVC": (NOTHING, simulate([p.new_claim(), p.CLAIM_USER], [p.disk_class()])),
}

KARPENTER_NODES = [labeled(A1, {"karpenter.sh/nodepool": "general"}), B1]
CASES["scale-up-unknown"] = {
    "no NodePool": (NOTE, simulate([web(1, 4001)], nodes=KARPENTER_NODES)),
    "no NodePool, autoscaled": (UNKNOWN, simulate([web(1, 4001)], [], "--autoscale", KARPENTER_NODES)),
    "single pod": (NOTE, explain([web(1, 4001)], nodes=KARPENTER_NODES)),
    "release fits": (NOTHING, simulate([WEB], nodes=KARPENTER_NODES)),
    "single pod fits": (NOTHING, explain([WEB], nodes=KARPENTER_NODES)),
}

CASES["no-autoscaler"] = {
    "needed": (UNKNOWN, simulate([web(1, 4001)], options="--autoscale")),
    "not needed": (NOTE, simulate([WEB], options="--autoscale")),
}

UNAVAILABLE = s.observed(WEB, conditions=[s.condition("Available", "False", "MinimumReplicasUnavailable")])
CASES["kind-absent"] = {
    "PDBs of a drain": (UNKNOWN, drain(LIVE)),
    "ReplicaSet of a pod": (NOTE, simulate([], app("web", "")[-1:])),
    "pod has its own spreading": (NOTHING, simulate([], app("web", "", pod=m.zone_spread("web"))[-1:])),
    "CSINodes of a volume": (UNKNOWN, simulate([web(**MOUNT, **ON_A1)], attached()[:3])),
    "its node has that volume already": (NOTE, simulate([web(**MOUNT, **ON_A1)], attached())),
    "CSINodes of an ephemeral volume": (
        UNKNOWN,
        simulate([web(volumes=[m.EPHEMERAL_VOLUME])], [*LIVE, m.storage_class()]),
    ),
    "Namespaces of a term": (UNKNOWN, simulate([web(**repelling("api", **NOT_SHOP))], LIVE)),
    "Namespaces of another pod's term": (
        UNKNOWN,
        simulate([POD], app("api", "a1", pod=repelling("solo", **NOT_SHOP))),
    ),
    "term about other pods": (NOTHING, simulate([POD], app("api", "a1", pod=repelling("web", **NOT_SHOP)))),
    "ReplicaSet of an unavailable Deployment": (UNKNOWN, explain([], [UNAVAILABLE, s.pod("solo")])),
    "available Deployment": (NOTHING, explain([], [WEB, s.pod("solo")])),
}

EXPORTED = [patched(node, metadata={"resourceVersion": "7"}) for node in NODES]
CASES["kind-absent"]["quotas of new pods"] = (UNKNOWN, simulate([WEB], nodes=EXPORTED))
CASES["quotas-absent"] = {
    "new image": (NOTE, simulate([web(image="example.com/app:2")], app("web", "a1"), nodes=EXPORTED)),
    "exported quota": (
        NOTHING,
        simulate([web(image="example.com/app:2")], [*app("web", "a1"), m.quota({"pods": "9"})], nodes=EXPORTED),
    ),
}
CASES["quotas-not-checked"] = {
    "manifest": (NOTE, explain([WEB], nodes=EXPORTED)),
    "exported quota": (NOTHING, explain([WEB], [m.quota({"pods": "9"})], nodes=EXPORTED)),
}

NO_LIMIT = {"allocatable": {"pods": None}, "capacity": {"pods": None}}
NO_HOSTNAME = {"labels": {m.HOSTNAME: None}}
CASES["field-assumed"] = {
    "pod limit": (NOTE, simulate([WEB], nodes=[patched(m.node(name), status=NO_LIMIT) for name in "abcd"])),
    "hostname": (NOTE, simulate([web(nodeSelector={m.HOSTNAME: "a1"})], nodes=[patched(A1, metadata=NO_HOSTNAME)])),
    "hostname unused": (NOTHING, simulate([WEB], nodes=[patched(A1, metadata=NO_HOSTNAME)])),
    "OS label in use": (NOTE, simulate([web(nodeSelector={OS: "linux"})])),
    "OS label and PDB status unused": (NOTHING, simulate([WEB], [m.pdb("web", minAvailable=1)])),
}
CASES["node-field-missing"] = {
    "hostname in use": (UNKNOWN, simulate([web(**ON_A1)], nodes=with_last(NODES, metadata=NO_HOSTNAME))),
    "hostname unused": (NOTHING, simulate([WEB], nodes=with_last(NODES, metadata=NO_HOSTNAME))),
    "exported node": (NOTHING, simulate([web(**ON_A1)], nodes=with_last(NODES, metadata=NO_HOSTNAME | {"uid": "1"}))),
    "pod limit": (NOTE, simulate([WEB], nodes=with_last(NODES, status=NO_LIMIT))),
}
CASES["pods-assumed"] = {
    "no pods": (NOTE, simulate([POD], [web(3)])),
    "listed pods": (NOTHING, simulate([POD], LIVE)),
}


def preempting(cpu, **victim):
    objects = [URGENT, m.pdb("api", minAvailable=0), *app("api", "a1", pod=victim)]
    return simulate([web(1, cpu, **IS_URGENT)], objects, nodes=[A1])


CASES["pdb-status-missing"] = {"preemption": (NOTE, preempting(3501)), "no preemption": (NOTHING, preempting(3500))}
CASES["kind-absent"] |= {
    "PriorityClass of a victim": (UNKNOWN, preempting(3501, priorityClassName="low")),
    "victim states its priority": (NOTHING, preempting(3501, priorityClassName="low", priority=1)),
    "no victim": (NOTHING, preempting(3500, priorityClassName="low")),
}


CASES["control-plane-lost"] = {
    "pods run beside it": (BLOCKER, expect(NODE_LOSS, [*LIVE, etcd("a1")])),
    "no pod has to move": (NOTE, expect(NODE_LOSS, [*LIVE, etcd("b1")])),
    "managed": (NOTHING, expect(NODE_LOSS, LIVE)),
}


def sandboxed(replicas, version):
    """Pods of 500m with an overhead of 400m, on one node of 4 cpu."""
    kata = m.manifest("node.k8s.io/v1", "RuntimeClass", "kata") | {"handler": "kata"}
    release = [m.stateful_set("db", replicas, m.pod_spec(500, runtimeClassName="kata"))]
    cluster = [kata | {"overhead": {"podFixed": {"cpu": "400m"}}}]
    return simulate(release, cluster, f"--kubernetes-version {version}", nodes=[m.node("a1")])


CASES["overhead-counted-twice"] = {
    "fourth pod": (UNKNOWN, sandboxed(4, "1.37")),
    "three pods": (NOTHING, sandboxed(3, "1.37")),
    "earlier version": (NOTHING, sandboxed(4, "1.36")),
    "repaired version": (NOTHING, sandboxed(4, "1.38")),
}

CASES["replicas-do-not-fit"] = {
    "all fit": (NOTHING, explain([web(2, 3000)])),
    "one too many": (BLOCKER, explain([web(3, 3000)])),
    "none fits": (NOTHING, explain([web(3, 5000)])),
}
