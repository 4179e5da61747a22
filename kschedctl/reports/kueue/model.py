"""Kueue's decision for one workload. Amounts are in millicores for cpu, and in bytes or counts otherwise."""

from __future__ import annotations

from typing import Annotated

from kschedctl.objects.reporting.report_object import NamedObject, ReportObject, doc

_Amount = Annotated[int, doc("In millicores for cpu, and in bytes or counts otherwise.")]


class PodSetAdmission(ReportObject, frozen=True, kw_only=True):
    """The pods of one template."""

    name: Annotated[str, doc("The pod set.")]
    requested: Annotated[int, doc("Its pods.")]
    admitted: Annotated[int, doc("The pods that have quota.")]
    flavors: Annotated[dict[str, str], doc("The ResourceFlavor of each resource.")]
    node_selector: Annotated[dict[str, str], doc("The node labels that the flavors add to its node selector.")]


class FlavorShortage(ReportObject, frozen=True, kw_only=True):
    """A flavor that a pod set cannot get."""

    flavor: Annotated[str, doc("The ResourceFlavor.")]
    message: Annotated[str, doc("Why not.")]
    resource: Annotated[str | None, doc("The short resource. Null if taints or node labels rule the flavor out.")] = (
        None
    )
    requested: _Amount = 0
    available: _Amount = 0
    exceeds_maximum: Annotated[bool, doc("Whether `available` is the most that the queue could ever use.")] = False


class QuotaUser(ReportObject, frozen=True, kw_only=True):
    """An admitted workload that uses a short resource."""

    workload: NamedObject
    cluster_queue: Annotated[str, doc("Its ClusterQueue.")]
    priority: Annotated[int, doc("Its priority in Kueue.")]
    flavor: Annotated[str, doc("The ResourceFlavor.")]
    resource: Annotated[str, doc("The resource.")]
    amount: _Amount


class PreemptedWorkload(ReportObject, frozen=True, kw_only=True):
    """A workload that Kueue preempts."""

    workload: NamedObject
    cluster_queue: Annotated[str, doc("Its ClusterQueue.")]
    priority: Annotated[int, doc("Its priority in Kueue.")]
    pods: Annotated[int, doc("Its pods.")]
    reason: Annotated[str, doc("InClusterQueue, InCohortReclamation or InCohortReclaimWhileBorrowing.")]
    readmitted: Annotated[bool, doc("Whether it is admitted again at once, as in another flavor.")]


class KueueDecision(ReportObject, frozen=True, kw_only=True):
    """Whether Kueue admits the workload that the pod belongs to."""

    workload: NamedObject
    local_queue: Annotated[str, doc("Its LocalQueue.")]
    cluster_queue: Annotated[str | None, doc("Its ClusterQueue, if it has one.")] = None
    priority: Annotated[int, doc("Its priority in Kueue.")] = 0
    admitted: Annotated[bool, doc("Whether it gets quota.")] = False
    code: Annotated[str | None, doc("If not, the reason, such as kueue-quota-in-use.")] = None
    cause: Annotated[str, doc("The blocking object and the reason in words.")] = ""
    recorded: Annotated[str, doc("Why it waits according to its Workload's status.")] = ""
    pod_sets: Annotated[list[PodSetAdmission], doc("Its pods.")] = []
    borrows: Annotated[bool, doc("Whether its admission takes the ClusterQueue above its nominal quota.")] = False
    shortages: Annotated[list[FlavorShortage], doc("Why each flavor does not fit.")] = []
    quota_users: Annotated[list[QuotaUser], doc("The 20 largest users of each short resource.")] = []
    pods_that_fit: Annotated[int | None, doc("For a waiting Job: how many pods fit the unused quota, if any.")] = None
    victims: Annotated[list[PreemptedWorkload], doc("The workloads that Kueue preempts for it.")] = []


def cause_title(blocker: str, code: str) -> str:
    """Name the blocker and the kind of reason: `ClusterQueue/a (quota in use)`."""
    return f"{blocker} ({code.removeprefix('kueue-').replace('-', ' ')})"
