"""Builders of what a user with rights in one namespace can read."""

from kschedctl.objects.kinds import KINDS
from tests.support import recorded_states as s


def namespace_snapshot(objects, nodes=()):
    """Return a snapshot of one namespace. Without `nodes`, all cluster-scoped kinds were forbidden."""
    forbidden = [kind for kind in KINDS if not (kind.namespaced or kind.is_add_on or nodes)]
    return {
        "apiVersion": "kschedctl.dev/v1alpha1",
        "kind": "ClusterSnapshot",
        "takenAt": s.ago(0),
        "storedKinds": [kind.resource for kind in KINDS],
        "missing": [{"resource": kind.resource, "reason": "Forbidden", "weakens": "unknown"} for kind in forbidden],
        "notes": [{"code": "namespace-only", "text": "the snapshot has only one namespace"}],
        "items": [*nodes, *objects],
    }


def rollout(old_spec, new_spec, **fields):
    """Return Deployment `web`, its new ReplicaSet without the surge pod, its old ReplicaSet and three old pods."""
    deployment, new_set = s.deployment("web", 3, new_spec, **fields)
    new_set["spec"]["replicas"] = 1
    _, old_set = s.deployment("web", 3, old_spec)
    old_set["metadata"]["name"] = "web-old"
    for revision, replica_set in enumerate([old_set, new_set], start=1):
        replica_set["metadata"]["annotations"] = {"deployment.kubernetes.io/revision": str(revision)}
    return [deployment, new_set, old_set, *(s.pod(f"web-old-{index}", old_set, f"a{index}") for index in range(3))]
