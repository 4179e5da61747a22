"""Place pods and change nodes step by step, then undo everything.

A transaction is a fork of the cluster. Pods are placed as kube-scheduler would place them, and the cluster is
restored when the transaction ends.

    >>> from kschedctl import Cluster
    >>> cluster = Cluster.load("fixtures/quickstart/cluster.yaml")
    >>> main = {"name": "main", "image": "example.com/web:1", "resources": {"requests": {"cpu": "3"}}}
    >>> web = {"metadata": {"name": "web"}, "spec": {"containers": [main]}}
    >>> with cluster.transaction() as trial:
    ...     placed = trial.place(web)
    >>> placed.node
    'worker-3'

Each result lists the feasible nodes, and why the others were rejected:

    >>> placed.diagnosis.fits
    ('worker-3', 'worker-4', 'worker-7', 'worker-2')
    >>> for group in placed.diagnosis.rejected:
    ...     print(*group.nodes, "|", *[status.message for status in group.why])
    cp-1 gpu-2 gpu-1 | node(s) had untolerated taint(s)
    worker-5 worker-1 | Insufficient cpu
    worker-6 | node(s) were unschedulable

You can place many copies of a pod, restrict the nodes, and allow preemption:

    >>> urgent = {"metadata": {"name": "urgent"}, "spec": {**web["spec"], "priorityClassName": "high"}}
    >>> with cluster.transaction() as trial:
    ...     filled = trial.fill(web, most=10)
    ...     placed = trial.place(urgent, nodes=["worker-4", "worker-5"], preempt=True)
    >>> len(filled.pods), len(filled.stopped_by.diagnosis.rejected[0].nodes)
    (4, 6)
    >>> placed.node, placed.evicted
    ('worker-4', ('default/web-2',))

You can remove pods and place them again, and add, update or remove nodes:

    >>> with cluster.transaction() as trial:
    ...     trial.untaint("gpu-1", "dedicated")
    ...     trial.cordon("worker-3")
    ...     moved = [trial.place(gone).node for gone in trial.remove_node("worker-5")]
    >>> moved
    ['gpu-1', 'worker-4']

Transactions nest. An inner one is undone unless you call `keep`:

    >>> with cluster.transaction(diagnose=False) as trial:
    ...     with trial.fork() as inner:
    ...         node = inner.place(web).node
    ...         inner.keep()
    ...     with trial.fork() as inner:
    ...         gone = inner.remove("default/web")
    ...     after = cluster.with_objects(trial.objects())
    ...     assert trial.node_of("default/web") == node

`after` is an independent cluster that works with every API function. Use `diagnose=False` for many placements,
so that equivalent pods reuse cached results.

An open transaction shares its state with `cluster`, so `explain(cluster, ...)` would see the changes so far.
Use `after` instead, or wait until the transaction ends.

The methods above do only what you ask: removed pods are not recreated, taints evict nothing, and a group member
is scheduled on its own. To run the controllers as `simulate` does, use `apply` and `settle`.
"""

from __future__ import annotations

from kschedctl.objects.pod import Pod
from kschedctl.operations.cluster import Cluster
from kschedctl.whatif.evaluation.candidates import candidates_from_manifests
from kschedctl.whatif.manifests import load_manifests, with_referenced_templates


def pods_in(cluster: Cluster, *paths: str, namespace: str | None = None) -> list[Pod]:
    """Return each pod in the manifests, and one replica of each workload, for use in a transaction.

    Other objects are ignored. Add them to the transaction or the cluster yourself.

    Raises:
        InputError: The manifests are invalid or contain no pod.
        InputErrors: There are several such problems.
    """
    manifest_set = with_referenced_templates(load_manifests(paths, namespace=namespace), cluster.objects)
    return [candidate.pod for candidate in candidates_from_manifests(manifest_set, cluster.objects, paths).candidates]
