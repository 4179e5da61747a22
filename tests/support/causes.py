"""Builders of blocked workloads, and helpers that read the cause and the first fix from a report."""

from tests.support import cli
from tests.support import manifests as m
from tests.support import recorded_states as s

NODES = [m.node("a1", "a"), m.node("b1", "b"), m.node("c1", "a", tainted=True)]
SPEC = "/spec/template/spec"
GPU = "nvidia.com/gpu"
DATA = [{"name": "data", "persistentVolumeClaim": {"claimName": "data"}}]
NO_REQUESTS = {"containers": [{"name": "main", "image": "app"}]}


def running(spec, node="a1"):
    deployment, replica_set = s.deployment("web", 1, spec)
    return [deployment, replica_set, s.pod("web-abc-1", replica_set, on=node)]


def rolling_out(old_spec, new_spec, node="a1"):
    """Return a Deployment whose new pod is pending."""
    deployment, new = s.deployment("web", 1, new_spec)
    old = s.deployment("web", 1, old_spec)[1]
    old["metadata"] |= {"name": "web-old", "uid": "old", "creationTimestamp": s.ago(600)}
    return [deployment, old, new, s.pod("web-old-1", old, on=node), s.pod("web-abc-1", new, on="")]


def first_paths(report):
    return [operation["path"] for change in report["fixes"][0]["changes"] for operation in change["patch"]]


def run(command, cluster, *manifests, flags=()):
    return cli.ask(command, cluster, manifests, *flags)


def result(command, cluster, *manifests):
    """Return the first part of the JSON report that has a cause."""
    report = run(command, cluster, *manifests, flags=("-o", "json")).report
    return next(part for part in (report, *report.get("items", ()), *report.get("pending", ())) if part.get("cause"))


def owned(name, spec, kind, owner, **labels):
    pod = m.pod(name, spec)
    pod["metadata"]["labels"] = {"app": owner, **labels}
    pod["metadata"]["ownerReferences"] = [
        {"apiVersion": "apps/v1", "kind": kind, "name": owner, "uid": owner, "controller": True}
    ]
    return pod | {"status": {"phase": "Running" if spec.get("nodeName") else "Pending"}}


def bound_claim(zone):
    claim = m.manifest("v1", "PersistentVolumeClaim", "data", m.NAMESPACE, spec=dict(m.CLAIM_SPEC, volumeName="pvc-1"))
    claim["metadata"] |= {"uid": "1", "annotations": {"pv.kubernetes.io/bind-completed": "yes"}}
    return [claim | {"status": {"phase": "Bound"}}, m.zonal_volume(claim, zone), m.storage_class()]


def gpu_spec(count, **fields):
    spec = m.pod_spec(100, **fields)
    spec["containers"][0]["resources"]["limits"] = {GPU: count}
    spec["containers"][0]["resources"]["requests"][GPU] = count
    return spec


def run_with_fix(command, cluster, fix=None):
    return cli.ask(command, [m.node("a1"), *cluster], fix or ())
