"""Detect jobs whose running pods hold the capacity that their own pending pods need.

For example, two training jobs need 6 GPUs each, and each has got 4 of the cluster's 8. Neither can finish, so waiting
does not help (`JobDeadlock`). A single job that needs 10 GPUs is stuck in the same way (`WholeJob`).

In the pod table, `pods.node[record.id]` is the row of the pod's node, or -1 if the pod has no node.
"""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Iterator, Mapping, Sequence
from typing import NamedTuple

from kschedctl.control_plane.scheduler.cache.pod_table import PodRecord
from kschedctl.control_plane.scheduler.framework.rejection_cause import CauseCode
from kschedctl.control_plane.workloads import WorkloadKey
from kschedctl.control_plane.workloads.replica_sets import HASH_LABEL
from kschedctl.diagnosis.causes.base import BlockCause, Remark, named
from kschedctl.diagnosis.causes.facts import PodFacts
from kschedctl.diagnosis.causes.hint_parts import HintAction, HintPart
from kschedctl.diagnosis.causes.naming import listed, title
from kschedctl.objects.apps import Job
from kschedctl.objects.text.phrases import lower_first
from kschedctl.objects.text.units import format_distinct_amounts, format_resource_amount
from kschedctl.products.gang_kinds import GANG_KINDS


class JobDeadlock(BlockCause, frozen=True, kw_only=True):
    """Only jobs that wait for their own pending pods could free enough of a resource.

    Attributes:
        resource: The resource.
        job: The pod's job.
        amounts: What each waiting job holds on the pod's nodes.
    """

    code: str = "Deadlock"
    names_fault: bool = True
    resource: str
    job: WorkloadKey
    amounts: Mapping[WorkloadKey, int]

    @property
    def is_certain(self) -> bool:
        """Whether all the jobs are known to need their pending pods. For a plain Job, that depends on its program."""
        return all(job.kind != "Job" for job in self.amounts)

    @property
    def rival(self) -> WorkloadKey:
        """The other job that holds the most."""
        return max((job for job in self.amounts if job != self.job), key=self.amounts.__getitem__)

    def text(self) -> str:
        """See `BlockCause.text`."""
        state = "jobs are in a deadlock, each using" if self.is_certain else "Jobs each use"
        return f"{len(self.amounts)} partly started {state} {self.resource} that the others' pending pods need"

    def details(self) -> Iterator[Remark]:
        """See `BlockCause.details`."""
        total = f"{format_resource_amount(self.resource, sum(self.amounts.values()))} {self.resource}"
        yield Remark(
            "Holders", f"the running pods of {listed(sorted(job.name for job in self.amounts))} request {total}"
        )
        condition = (
            "none can finish without its pending pods, so"
            if self.is_certain
            else "if a Job needs all its pods at once, this is a deadlock, and"
        )
        yield Remark("Deadlock", f"{condition} waiting frees nothing")

    def summary(self) -> str:
        """See `BlockCause.summary`."""
        subject = "deadlock: running pods" if self.is_certain else "possible deadlock: partly started Jobs"
        return f"{subject} hold the {self.resource} that their own pending pods need"

    def hint(self) -> str:
        """See `BlockCause.hint`."""
        if self.is_certain:
            return (
                f"Delete {title(self.rival)}, which loses its progress, and resubmit it later. Then limit how many "
                "jobs run at once, or use a queue that admits whole jobs"
            )
        return (
            f"If they make no progress, suspend {title(self.rival)} until {self.job.name} has finished. "
            "That stops its "
            f"pods and frees {format_resource_amount(self.resource, self.amounts[self.rival])} {self.resource}"
        )

    def alternative(self) -> str:
        """See `BlockCause.alternative`."""
        return self.hint()

    def rules_out_more_nodes(self) -> bool:
        """Return False, because nodes end the deadlock without stopping a job."""
        return False


def job_deadlock(facts: PodFacts) -> JobDeadlock | None:
    """Return a cause if the pod's job is one of several partly started jobs that hold the resource it lacks."""
    is_shortage = facts.main.cause.code == CauseCode.INSUFFICIENT_RESOURCE and not facts.main.too_large
    is_deployment_pod = HASH_LABEL in facts.pod.pod.labels
    if not is_shortage or not facts.has_one_obstacle or is_deployment_pod:
        return None
    own_job = _job_of(facts, facts.pod)
    if own_job is None:
        return None
    job_by_pod_id = _waiting_jobs(facts)
    if own_job not in job_by_pod_id.values() or not _only_waiting_jobs_can_free_enough(facts, job_by_pod_id):
        return None

    cluster = facts.session.cluster
    resource = facts.main.cause.key
    rows = {cluster.nodes.row_of[node.name] for node in facts.nodes}
    held_by_job = Counter[WorkloadKey]()
    for record in cluster.pods.records:
        if record.id in job_by_pod_id and int(cluster.pods.node[record.id]) in rows:
            held_by_job[job_by_pod_id[record.id]] += record.pod_class.requests.get(resource, 0)
    if len(held_by_job) < 2:
        return None
    cause = JobDeadlock(resource=resource, job=own_job, amounts=held_by_job)
    return cause if cause.is_certain or held_by_job[cause.rival] else None


def _waiting_jobs(facts: PodFacts) -> dict[int, WorkloadKey]:
    """Map the ID of each running pod that makes no progress until a pending pod starts to the job of both pods."""
    pods = facts.session.cluster.pods
    running = [record for record in pods.records if pods.node[record.id] >= 0]
    pending = [record for record in pods.records if pods.node[record.id] < 0 and not record.pod.node_name]
    running_by_job = defaultdict[WorkloadKey | None, list[PodRecord]](list)
    for record in running:
        running_by_job[_job_of(facts, record)].append(record)
    incomplete_jobs = {_job_of(facts, record) for record in pending}

    job_by_pod_id = {}
    # A distributed job needs all its pods, so each running pod waits.
    for job in incomplete_jobs:
        if job and job.kind != "Pod":
            for record in running_by_job[job]:
                job_by_pod_id[record.id] = job
    # A driver pod, such as Spark's, waits only while none of its executors runs.
    for record in running:
        driver = WorkloadKey("Pod", record.namespace, record.name)
        if driver in incomplete_jobs and not running_by_job[driver]:
            job_by_pod_id[record.id] = driver
    return job_by_pod_id


def _only_waiting_jobs_can_free_enough(facts: PodFacts, job_by_pod_id: Mapping[int, WorkloadKey]) -> bool:
    """Return whether the pod would fit on some node only if the waiting jobs gave up their pods there.

    The result is false if pods that finish or terminate by themselves free enough on any node. Waiting then helps.
    """
    cluster = facts.session.cluster
    resource = facts.main.cause.key
    if (column := cluster.resources.column(resource)) is None:
        return False
    has_fitting_node = False
    free = (cluster.nodes.allocatable - cluster.usage.requested)[:, column]
    for row in (cluster.nodes.row_of[node.name] for node in facts.nodes):
        missing = facts.pod.pod_class.requests[resource] - int(free[row])
        held_by_waiting_jobs = 0
        for record in (cluster.pods.records[pod_id] for pod_id in cluster.usage.pods[row]):
            will_finish = record.id not in job_by_pod_id and record.pod.spec.restart_policy in ("Never", "OnFailure")
            if will_finish or cluster.pods.terminating[record.id]:
                missing -= record.pod_class.requests.get(resource, 0)
            elif record.id in job_by_pod_id:
                held_by_waiting_jobs += record.pod_class.requests.get(resource, 0)
        if missing <= 0:
            return False
        has_fitting_node = has_fitting_node or held_by_waiting_jobs >= missing
    return has_fitting_node


def _job_of(facts: PodFacts, record: PodRecord) -> WorkloadKey | None:
    """Return the job that needs a pod in order to make progress, or None if the pod is independent.

    The job is the driver pod that owns the pod, a kind that starts its pods together, or a fully parallel Indexed Job.
    """
    owners = record.pod.metadata.owner_references
    if driver := next((owner for owner in owners if owner.kind == "Pod"), None):
        return WorkloadKey("Pod", record.namespace, driver.name)
    top_owner = facts.ownership.top_owner(record.pod.source) if owners and record.pod.source else None
    if top_owner and any(top_owner.kind in gang_kind.kinds for gang_kind in GANG_KINDS):
        return top_owner
    owner = record.pod.metadata.controller
    objects = facts.session.cluster.objects
    plain_job = objects.find(Job, owner.name, record.namespace) if owner and owner.kind == "Job" else None
    return (
        WorkloadKey("Job", record.namespace, plain_job.name) if plain_job and _may_be_distributed(plain_job) else None
    )


def _may_be_distributed(job: Job) -> bool:
    """Return whether an Indexed Job runs all of several indexes at once, so that its pods may depend on each other."""
    completions = job.spec.completions or 1
    parallelism = job.spec.parallelism or 1
    return job.spec.completion_mode == "Indexed" and completions > 1 and parallelism >= completions


class _AmountTexts(NamedTuple):
    """The amounts of a `WholeJob` as text. `by_role` is in the order of the job's roles."""

    needed: str
    available: str
    missing: str
    by_role: Sequence[str]


class WholeJob(BlockCause, frozen=True, kw_only=True):
    """A distributed `job` needs more of a `resource` at once than its nodes can give it.

    `by_role` has the total request of each role, such as the workers. `available` is what is free on the nodes, plus
    what the job's running pods already hold.
    """

    code: str = "WholeJob"
    names_fault: bool = True
    job: WorkloadKey
    resource: str
    by_role: Mapping[str, int]
    available: int

    def rules_out_more_nodes(self) -> bool:
        """Return False, because the fault is a lack of room."""
        return False

    def _amount_texts(self) -> _AmountTexts:
        """Format all amounts together, so that rounding does not make different amounts look equal."""
        total = sum(self.by_role.values())
        amounts = (total, self.available, total - self.available, *self.by_role.values())
        needed, available, missing, *by_role = format_distinct_amounts(self.resource, amounts)
        return _AmountTexts(needed, available, missing, by_role)

    def text(self) -> str:
        """See `BlockCause.text`."""
        amounts = self._amount_texts()
        return (
            f"the whole {self.job.kind} needs {amounts.needed} {self.resource} at once, "
            f"but its nodes can give it only {amounts.available}"
        )

    def details(self) -> Iterator[Remark]:
        """See `BlockCause.details`."""
        roles = [
            f"{amount} for {role}" for role, amount in zip(self.by_role, self._amount_texts().by_role, strict=True)
        ]
        yield Remark("Roles", f"it requests {listed(roles, len(roles))}")
        yield Remark("Deadlock", "its running pods wait for this one, so they free nothing")

    def summary(self) -> str:
        """See `BlockCause.summary`."""
        return f"a distributed job needs more {self.resource} than is available to it"

    def hint(self) -> str:
        """See `BlockCause.hint`."""
        missing = self._amount_texts().missing
        return f"Add nodes with {missing} more {self.resource}. Or {lower_first(self.alternative())}"

    def hint_parts(self) -> Sequence[HintPart]:
        """See `BlockCause.hint_parts`."""
        return [HintPart(HintAction.ADD_SUITABLE_NODE, self.hint()), HintPart(HintAction.OTHER, self.alternative())]

    def alternative(self) -> str:
        """See `BlockCause.alternative`."""
        amounts = self._amount_texts()
        return f"Lower the job's total from {amounts.needed} to {amounts.available}"


def whole_job(facts: PodFacts) -> WholeJob | None:
    """Return a cause if a partly started distributed job requests more in total than its nodes can give it."""
    if facts.main.cause.code != CauseCode.INSUFFICIENT_RESOURCE:
        return None
    job_pods = _job_pods_with_roles(facts)
    if not job_pods:
        return None
    cluster = facts.session.cluster
    job = facts.workload
    rows = [cluster.nodes.row_of[node.name] for node in facts.nodes]
    # Only the job's pods that are pending or run on this pod's nodes compete with this pod.
    competitors = [(record, role) for record, role in job_pods if cluster.pods.node[record.id] in (-1, *rows)]
    scarce_resources = [
        reason.cause.key
        for reason in facts.reasons
        if reason.cause.code == CauseCode.INSUFFICIENT_RESOURCE and not reason.too_large
    ]
    scarce_resources.sort(key=lambda name: "/" not in name)  # Extended resources, such as GPUs, come first.
    for resource in scarce_resources:
        by_role = Counter[str]()
        held = 0
        for record, role in competitors:
            amount = record.pod_class.requests.get(resource, 0)
            by_role[role] += amount
            if cluster.pods.node[record.id] >= 0:
                held += amount
        column = cluster.resources.names.index(resource)
        free_by_node = cluster.nodes.allocatable[rows, column] - cluster.usage.requested[rows, column]
        available = held + int(free_by_node.clip(0).sum())
        if held and by_role.total() > available:
            return WholeJob(owner=named(job), job=job, resource=resource, by_role=by_role, available=available)
    return None


def _job_pods_with_roles(facts: PodFacts) -> list[tuple[PodRecord, str]]:
    """Return all pods of the pod's distributed job, each with a role such as "worker". Without such a job, return [].

    The role comes from the operator's role label, or else from the name of the pod's direct owner.
    """
    job = facts.workload
    controller = facts.pod.pod.metadata.controller
    gang_kind = next((row for row in GANG_KINDS if job.kind in row.kinds), None)
    is_service = controller is None or controller.kind in ("StatefulSet", "DaemonSet")
    if gang_kind is None or is_service or HASH_LABEL in facts.pod.pod.labels:
        return []
    pod_and_role_by_name = {}
    for record in facts.session.cluster.pods.records:
        if record.namespace != job.namespace or not record.pod.source:
            continue
        owners = facts.ownership.owner_chain(record.pod.source)
        if owners and owners[-1] == job:
            role = record.pod.labels.get(gang_kind.role_label) or owners[0].name
            pod_and_role_by_name[record.name] = (record, role.removeprefix(f"{job.name}-"))
    return list(pod_and_role_by_name.values())
