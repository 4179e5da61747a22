"""An EKS cluster with Karpenter: one full node of 4 cpu in each of the zones a and b."""

from kschedctl.autoscaling.instance_types.model import INSTANCE_TYPE
from kschedctl.objects.karpenter_labels import CAPACITY_TYPE, INITIALIZED, NODE_POOL, REGISTERED
from tests.autoscaling.test_instance_types import ec2
from tests.scheduler.cache.mutation.clusters import container, deployment, manifest, running
from tests.whatif.builders import node

AWS = "karpenter.k8s.aws/instance-"
NODE_CLASS = {"group": "karpenter.k8s.aws", "kind": "EC2NodeClass", "name": "private"}
GPU = {"Gpus": [{"Name": "T4", "Manufacturer": "NVIDIA", "Count": 1, "MemoryInfo": {"SizeInMiB": 16384}}]}
EC2_TYPES = {
    "InstanceTypes": [
        ec2("a1.large", arch="arm64"),
        ec2("g4dn.large", mib=4096, GpuInfo=GPU),
        ec2("m5.large"),
        ec2("m5.xlarge", 4, 16384),
        ec2("m5.4xlarge", 16, 65536),
    ]
}


def requirement(key, operator, *values, **fields):
    return {"key": key, "operator": operator, "values": list(values), **fields}


def pool(*requirements, name="general", labels=None, template=None, **spec):
    claim = {"nodeClassRef": NODE_CLASS, "requirements": list(requirements)} | (template or {})
    return manifest(
        "karpenter.sh/v1",
        "NodePool",
        name,
        template={"metadata": {"labels": labels or {}}, "spec": claim},
        **spec,
    )


def node_class(zones="ab", **spec):
    subnets = [{"id": "subnet-1", "zone": f"zone-{zone}", "zoneID": f"id-{zone}"} for zone in zones]
    return manifest("karpenter.k8s.aws/v1", "EC2NodeClass", "private", **spec) | {"status": {"subnets": subnets}}


def managed(name, zone, *, initialized=True):
    """A Node and its NodeClaim."""
    labels = {
        NODE_POOL: "general",
        INSTANCE_TYPE: "m5.xlarge",
        CAPACITY_TYPE: "on-demand",
        f"{AWS}generation": "5",
    }
    machine = node(name, f"zone-{zone}", labels=labels)
    provider = {"providerID": f"aws:///zone-{zone}/i-{name}"}
    claim = manifest("karpenter.sh/v1", "NodeClaim", f"general-{name}", nodeClassRef=NODE_CLASS)
    claim["metadata"]["labels"] = dict(machine["metadata"]["labels"])
    machine["spec"] = dict(provider)
    machine["metadata"]["labels"] |= {REGISTERED: "true", INITIALIZED: str(initialized).lower()}
    resources = dict.fromkeys(("capacity", "allocatable"), machine["status"]["allocatable"])
    return [machine, claim | {"status": resources | provider}]


def cluster(*objects):
    workload = running("ab", "base", template={"containers": [container(cpu="3500m")]})
    return [*managed("a", "a"), *managed("b", "b"), *workload, *objects]


def web(replicas=1, cpu="1", **spec):
    return deployment(replicas, pod={"containers": [container(cpu=cpu)]} | spec)


def new_nodes(report, *fields):
    """Some fields of each new node, by default its instance type and zone."""
    groups = report["cluster"]["scaleUp"]["newNodes"]
    return sorted(" ".join(g[f] for f in fields or ("instanceType", "zone")) for g in groups for _ in g["nodes"])


def reason(report):
    """The only reason why pods get no node."""
    ((only,),) = (group["reasons"] for group in report["cluster"]["scaleUp"]["noNode"])
    return f"{only['code']}: {only['message']}"
