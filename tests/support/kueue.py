"""Builders of Kueue's objects, and of the Jobs in its queues."""

from tests.support import manifests as m

API = "kueue.x-k8s.io/v1beta2"
QUEUE = "kueue.x-k8s.io/queue-name"
PRIORITY = "kueue.x-k8s.io/priority-class"


def flavor(name="default", **spec):
    return m.manifest(API, "ResourceFlavor", name, spec=spec)


def cluster_queue(name="team", cpu=4, **spec):
    """`cpu` is the nominal quota of the flavor `default`, or a mapping from flavors to quotas."""
    flavors = [
        {"name": key, "resources": [{"name": "cpu", "nominalQuota": value}, {"name": "memory", "nominalQuota": "1Ti"}]}
        for key, value in (cpu if isinstance(cpu, dict) else {"default": cpu}).items()
    ]
    groups = [{"coveredResources": ["cpu", "memory"], "flavors": flavors}]
    return m.manifest(API, "ClusterQueue", name, spec={"namespaceSelector": {}, "resourceGroups": groups} | spec)


def local_queue(name="main", target="team", **spec):
    return m.manifest(API, "LocalQueue", name, m.NAMESPACE, spec={"clusterQueue": target} | spec)


def priority_class(name="urgent", value=1000):
    return m.manifest(API, "WorkloadPriorityClass", name, value=value)


def queued(obj, queue="main", priority=None):
    labels = obj["metadata"].get("labels", {}) | {QUEUE: queue} | ({PRIORITY: priority} if priority else {})
    return obj | {"metadata": obj["metadata"] | {"labels": labels}}


def job(name="train", pods=1, cpu=1000, queue="main", priority=None, suspend=True, **fields):
    template = {"spec": m.pod_spec(cpu, restartPolicy="Never", **fields)}
    spec = {"parallelism": pods, "completions": pods, "suspend": suspend, "template": template}
    result = m.manifest("batch/v1", "Job", name, m.NAMESPACE, spec=spec)
    return queued(result, queue, priority) if queue else result


def owned(obj, owner):
    reference = {key: owner[key] for key in ("apiVersion", "kind")} | {"controller": True}
    reference |= {key: value for key, value in owner["metadata"].items() if key in ("name", "uid")}
    return obj | {"metadata": obj["metadata"] | {"ownerReferences": [reference]}}


def workload(owner, spec, count=1, queue="main", *, admitted_by=None, flavor_name="default", **status):
    """Return the Workload of a Job or a pod, with quota if `admitted_by` names a ClusterQueue."""
    if admitted_by:
        usage = {"cpu": f"{m.cpu_request(spec) * count}m", "memory": f"{128 * count}Mi"}
        assignment = {"count": count, "flavors": dict.fromkeys(usage, flavor_name), "resourceUsage": usage}
        status["admission"] = {"clusterQueue": admitted_by, "podSetAssignments": [assignment]}
    name = f"{owner['kind'].lower()}-{owner['metadata']['name']}-1a2b3"
    fields = {
        "queueName": queue,
        "priority": spec.get("priority", 0),
        "podSets": [{"count": count, "template": {"spec": spec}}],
    }
    return owned(m.manifest(API, "Workload", name, m.NAMESPACE, spec=fields, status=status), owner)


def running_job(name, nodes, cpu=1000, queue="main", admitted_by="team", flavor_name="default", **fields):
    """Return an admitted Job, its Workload and one pod on each of the nodes."""
    owner = job(name, len(nodes), cpu, queue, suspend=False, **fields)
    owner["metadata"]["uid"] = f"uid-{name}"
    spec = owner["spec"]["template"]["spec"]
    pods = [owned(m.pod(f"{name}-{i}", spec | {"nodeName": node}), owner) for i, node in enumerate(nodes)]
    admitted = workload(owner, spec, len(nodes), queue, admitted_by=admitted_by, flavor_name=flavor_name)
    return [owner, admitted, *(pod | {"status": {"phase": "Running"}} for pod in pods)]


def waiting_job(name, pods, cpu=1000, message="couldn't assign flavors to pod set main"):
    """Return a suspended Job, and a Workload that records why."""
    owner = job(name, pods, cpu)
    condition = {"type": "QuotaReserved", "status": "False", "reason": "Pending", "message": message}
    return [owner, workload(owner, owner["spec"]["template"]["spec"], pods, conditions=[condition])]
