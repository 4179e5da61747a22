"""Build the resources of known operators and their running pods, and gate them."""

from tests.support import cli
from tests.support.builders import node, pod
from tests.support.custom_resources import STORAGE, custom

RAW = {"serving.kserve.io/deploymentMode": "Standard"}
PREDICTOR = {"serving.kserve.io/inferenceservice": "x", "component": "predictor"}


def size(memory):
    return {"requests": {"memory": memory}, "limits": {"memory": memory}}


def sized(container, memory):
    mounts = [{"name": "generated", "mountPath": "/data"}]
    return {"spec": {"containers": [{"name": container, "resources": size(memory), "volumeMounts": mounts}]}}


def eck(kind, **spec):
    return custom(f"{kind.lower()}.k8s.elastic.co", kind, **{"version": "9.0.0"} | spec)


def strimzi(kind, name="x", **spec):
    metadata = {"name": name, "labels": {"strimzi.io/cluster": "x"}}
    return custom("kafka.strimzi.io", kind, **spec) | {"metadata": metadata}


def pool(name="p", memory="4Gi", **spec):
    return strimzi("KafkaNodePool", name, **{"replicas": 2, "roles": ["broker"], "resources": size(memory)} | spec)


def rabbit(**spec):
    return custom("rabbitmq.com", "RabbitmqCluster", **spec)


def model(annotations=None, replicas=2, **server):
    predictor = {"minReplicas": replicas, "model": {"storageUri": "s3://m"} | server}
    return custom("serving.kserve.io", "InferenceService", annotations, predictor=predictor)


def pooler(memory="4Gi", image="app:1", **spec):
    spec = {"instances": 2, "pgbouncer": {"image": image}, "template": sized("pgbouncer", memory)} | spec
    return custom("postgresql.cnpg.io", "Pooler", **spec)


def nodes(memory, count=2):
    machines = [node(f"n{i}", f"z{i}", cpu="16", memory=memory) for i in range(count)]
    drivers = {"drivers": [{"name": STORAGE["provisioner"], "nodeID": "n", "allocatable": {"count": 25}}]}
    csi_nodes = [custom("storage.k8s.io", "CSINode", **drivers) | {"metadata": n["metadata"]} for n in machines]
    return [*machines, *csi_nodes, pod("dns", "n0"), STORAGE]


def running(owner, names, container, *, labels=None, memory="4Gi", sidecars=(), first_node=0, **spec):
    """Build one pod on each node. `owner` is `GROUP/KIND/NAME`."""
    group, kind, owner_name = owner.split("/")
    reference = {"apiVersion": f"{group}/v1", "kind": kind, "name": owner_name}
    containers = [{"name": container, "image": "app:1", "resources": size(memory)}, *sidecars]
    return [
        pod(name, f"n{index}", owner=reference, labels=labels, containers=containers, **spec)
        for index, name in enumerate(names.split(), first_node)
    ]


def gate(cluster, release, *flags, **other_files):
    return cli.ask_json("gate", cluster, release, *flags, exit_codes=(0, 1, 2), **other_files)
