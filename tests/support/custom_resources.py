"""Build custom resources, damage them, and sum up their pods."""

STORAGE = {
    "apiVersion": "storage.k8s.io/v1",
    "kind": "StorageClass",
    "metadata": {"name": "disk", "annotations": {"storageclass.kubernetes.io/is-default-class": "true"}},
    "provisioner": "disk.example.com",
    "volumeBindingMode": "WaitForFirstConsumer",
}
CPU = {"requests": {"cpu": "1"}}
MAIN = {"name": "main", "image": "app", "resources": CPU}


def custom(group, kind, annotations=None, **spec):
    return {
        "apiVersion": f"{group}/v1",
        "kind": kind,
        "metadata": {"name": "x", "annotations": annotations},
        "spec": spec,
    }


def damaged(value):
    """Yield copies of a document in which one value has another type."""
    yield from (None, "?", -1, [7], {"a": 7})
    if isinstance(value, dict) and value not in (MAIN, CPU):
        yield from (value | {key: other} for key in value for other in damaged(value[key]))
    elif isinstance(value, list):
        yield from ([other] for other in damaged(value[0]))


def totals(report):
    requested = {load["resource"]: load["after"]["requested"] for load in report["load"]}
    return (
        sum(workload["placed"] for workload in report["workloads"]),
        requested["cpu"],
        requested["memory"] >> 20,
    )
