"""An EKS cluster with Karpenter: one full node of 4 cpu in each of the zones a and b."""

from pathlib import Path

import yaml

from kschedctl.control_plane.autoscaling.instance_types.model import INSTANCE_TYPE
from kschedctl.objects.nodes.karpenter_labels import CAPACITY_TYPE, INITIALIZED, NODE_POOL, REGISTERED
from tests.support import manifests as m
from tests.support.mutated_workloads import container, deployment, manifest, running
from tests.support.whatif import node

AWS = "karpenter.k8s.aws/instance-"
NODE_CLASS = {"group": "karpenter.k8s.aws", "kind": "EC2NodeClass", "name": "private"}


def ec2(name="m5.large", cpus=2, mib=8192, enis=3, ips=10, arch="x86_64", **more):
    return {
        "InstanceType": name,
        "SupportedUsageClasses": ["on-demand", "spot"],
        "ProcessorInfo": {"SupportedArchitectures": [arch]},
        "VCpuInfo": {"DefaultVCpus": cpus},
        "MemoryInfo": {"SizeInMiB": mib},
        "NetworkInfo": {
            "NetworkCards": [{"MaximumNetworkInterfaces": enis}],
            "Ipv4AddressesPerInterface": ips,
        },
    } | more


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

FIXTURES = Path(__file__).parents[2] / "fixtures/autoscaling"
WITHOUT_POOLS = [
    obj for obj in yaml.safe_load_all((FIXTURES / "karpenter.yaml").read_text()) if obj and obj["kind"] != "NodePool"
]
READY = [{"type": "Ready", "status": "True"}]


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


def zonal_pool(zone="a", capacity="on-demand", node_class="default", **status):
    requirements = [
        {"key": key, "operator": "In", "values": [value]}
        for key, value in {m.ZONE: f"us-east-1{zone}", CAPACITY_TYPE: capacity}.items()
    ]
    reference = {"group": "karpenter.k8s.aws", "kind": "EC2NodeClass", "name": node_class}
    spec = {"template": {"spec": {"nodeClassRef": reference, "requirements": requirements}}}
    return m.manifest("karpenter.sh/v1", "NodePool", "general", spec=spec, status=status)


def zonal_node_class(zones="", name="default"):
    status = {"subnets": [{"zone": f"us-east-1{zone}"} for zone in zones], "conditions": READY} if zones else {}
    return m.manifest("karpenter.k8s.aws/v1", "EC2NodeClass", name, spec={"amiFamily": "AL2023"}, status=status)
