"""Jobs whose running pods hold the capacity that their own pending pods need."""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Iterator, Mapping, Sequence

from kschedctl.causes.base import BlockCause, FixOrder, Remark, named
from kschedctl.causes.facts import PodFacts
from kschedctl.causes.naming import kubectl_command, listed, title
from kschedctl.objects.apps import Job
from kschedctl.objects.phrases import lower_first
from kschedctl.objects.units import format_distinct_amounts, format_resource_amount
from kschedctl.products.gang_kinds import GANG_KINDS
from kschedctl.scheduler.cache.pod_table import PodRecord
from kschedctl.scheduler.framework.rejection_cause import CauseCode
from kschedctl.workloads import WorkloadKey
from kschedctl.workloads.replica_sets import HASH_LABEL


class JobDeadlock(BlockCause, frozen=True, kw_only=True):
    """Only jobs that wait for their own pending pods could free enough of a resource.

    Attributes:
        resource: The resource.
        job: The pod's job.
        amounts: What each waiting job holds on the pod's nodes.
    """

    code: str = "Deadlock"
    is_decisive: bool = True
    fix_order: FixOrder = FixOrder.SAFE_FIX_THEN_HINT
    resource: str
    job: WorkloadKey
    amounts: Mapping[WorkloadKey, int]

    @property
    def is_certain(self) -> bool:
        """Whether the jobs need all their pods at once. Only its program knows that of a plain Job."""
        return all(job.kind != "Job" for job in self.amounts)

    @property
    def rival(self) -> WorkloadKey:
        """The other job that holds the most."""
        return max((job for job in self.amounts if job != self.job), key=self.amounts.__getitem__)

    def text(self) -> str:
        """See `BlockCause.text`."""
        jobs = f"{len(self.amounts)} partly started {'jobs' if self.is_certain else 'Jobs'}"
        state = "are in a deadlock" if self.is_certain else "may be in a deadlock"
        return f"{jobs} {state}, each using {self.resource} that the others' pending pods need"

    def details(self) -> Iterator[Remark]:
        """See `BlockCause.details`."""
        total = f"{format_resource_amount(self.resource, sum(self.amounts.values()))} {self.resource}"
        yield Remark(
            "Holders", f"the running pods of {listed(sorted(job.name for job in self.amounts))} request {total}"
        )
        condition = (
            "none can finish without its pending pods, so"
            if self.is_certain
            else "if a Job needs all its pods at once,"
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

    def hint_commands(self) -> list[str]:
        """See `BlockCause.hint_commands`."""
        kind, namespace, name = self.rival
        if self.is_certain:
            return [kubectl_command("delete", kind.lower(), name, namespace=namespace)]
        suspend = kubectl_command("patch", "job", name, "-p", '{"spec":{"suspend":true}}', namespace=namespace)
        return [suspend] if kind == "Job" else []


def job_deadlock(facts: PodFacts) -> JobDeadlock | None:
    """Detect jobs that wait for each other."""
    cluster = facts.session.cluster
    pod = facts.pod
    resource = facts.main.cause.key
    is_shortage = facts.main.cause.code == CauseCode.INSUFFICIENT_RESOURCE and not facts.main.too_large
    if (
        not (is_shortage and facts.has_one_obstacle)
        or HASH_LABEL in pod.pod.labels
        or (own_job := _job(facts, pod)) is None
    ):
        return None
    jobs = _waiting_jobs(facts)
    nodes = facts.nodes
    if own_job not in jobs.values() or not nodes or not _needs_their_pods(facts, jobs):
        return None
    rows = {cluster.nodes.row_of[node.name] for node in nodes}
    holders = [
        record for record in cluster.pods.records if record.id in jobs and int(cluster.pods.node[record.id]) in rows
    ]
    amounts = Counter[WorkloadKey]()
    for holder in holders:
        amounts[jobs[holder.id]] += holder.pod_class.requests.get(resource, 0)
    cause = JobDeadlock(resource=resource, job=own_job, amounts=amounts)
    return cause if len(amounts) > 1 and (cause.is_certain or amounts[cause.rival]) else None


def _waiting_jobs(facts: PodFacts) -> dict[int, WorkloadKey]:
    """Return the job of each running pod that makes no progress until a pending one starts."""
    pods = facts.session.cluster.pods
    members = defaultdict[WorkloadKey | None, list[PodRecord]](list)
    bound = [record for record in pods.records if pods.node[record.id] >= 0]
    for member in bound:
        members[_job(facts, member)].append(member)
    waiting = {_job(facts, record) for record in pods.records if pods.node[record.id] < 0 and not record.pod.node_name}
    # A driver makes progress with one of its pods. A distributed job needs all of them.
    jobs = {record.id: job for job in waiting if job and job.kind != "Pod" for record in members[job]}
    for member in bound:
        if (key := WorkloadKey("Pod", member.namespace, member.name)) in waiting and not members[key]:
            jobs[member.id] = key
    return jobs


def _needs_their_pods(facts: PodFacts, jobs: Mapping[int, WorkloadKey]) -> bool:
    """Return whether the pod fits on some node without the waiting jobs, but on none once other pods finish."""
    cluster = facts.session.cluster
    resource = facts.main.cause.key
    if (column := cluster.resources.column(resource)) is None:
        return False
    has_fitting_node = False
    free = (cluster.nodes.allocatable - cluster.usage.requested)[:, column]
    for row in (cluster.nodes.row_of[node.name] for node in facts.nodes):
        missing = facts.pod.pod_class.requests[resource] - int(free[row])
        held = 0
        for record in (cluster.pods.records[pod] for pod in cluster.usage.pods[row]):
            finishes = record.id not in jobs and record.pod.spec.restart_policy in ("Never", "OnFailure")
            if finishes or cluster.pods.terminating[record.id]:
                missing -= record.pod_class.requests.get(resource, 0)
            elif record.id in jobs:
                held += record.pod_class.requests.get(resource, 0)
        if missing <= 0:
            return False
        has_fitting_node = has_fitting_node or held >= missing
    return has_fitting_node


def _job(facts: PodFacts, record: PodRecord) -> WorkloadKey | None:
    """Return the pod or distributed job that waits for a pod."""
    owners = record.pod.metadata.owner_references
    if driver := next((owner for owner in owners if owner.kind == "Pod"), None):
        return WorkloadKey("Pod", record.namespace, driver.name)
    job = facts.ownership.top_owner(record.pod.source) if owners and record.pod.source else None
    if job and any(job.kind in row.kinds for row in GANG_KINDS):
        return job
    owner = record.pod.metadata.controller
    objects = facts.session.cluster.objects
    plain = objects.find(Job, owner.name, record.namespace) if owner and owner.kind == "Job" else None
    return WorkloadKey("Job", record.namespace, plain.name) if plain and _may_be_distributed(plain) else None


def _may_be_distributed(job: Job) -> bool:
    """Return whether a Job starts all its indexes at once. Only its program knows whether it needs them all."""
    return job.spec.completion_mode == "Indexed" and (job.spec.parallelism or 1) >= (job.spec.completions or 1) > 1


class WholeJob(BlockCause, frozen=True, kw_only=True):
    """A distributed `job` requests more, by role, than is `available` to it. Its own pods never finish first."""

    code: str = "WholeJob"
    is_decisive: bool = True
    job: WorkloadKey
    resource: str
    by_role: Mapping[str, int]
    available: int

    def _amounts(self) -> Sequence[str]:
        total = sum(self.by_role.values())
        amounts = (total, self.available, total - self.available, *self.by_role.values())
        return format_distinct_amounts(self.resource, amounts)

    def text(self) -> str:
        """See `BlockCause.text`."""
        needs, available, *_ = self._amounts()
        return (
            f"the whole {self.job.kind} needs {needs} {self.resource} at once, "
            f"but its nodes can give it only {available}"
        )

    def details(self) -> Iterator[Remark]:
        """See `BlockCause.details`."""
        roles = [f"{amount} for {role}" for role, amount in zip(self.by_role, self._amounts()[3:], strict=True)]
        yield Remark("Roles", f"it requests {listed(roles, len(roles))}")
        yield Remark("Deadlock", "its running pods wait for this one, so they free nothing")

    def summary(self) -> str:
        """See `BlockCause.summary`."""
        return f"a distributed job needs more {self.resource} than is available to it"

    def hint(self) -> str:
        """See `BlockCause.hint`."""
        missing = self._amounts()[2]
        return f"Add nodes with {missing} more {self.resource}. Or {lower_first(self.alternative())}"

    def alternative(self) -> str:
        """See `BlockCause.alternative`."""
        needs, available, *_ = self._amounts()
        return f"Lower the job's total from {needs} to {available}"


def whole_job(facts: PodFacts) -> WholeJob | None:
    """Compare what all pods of a distributed job request with what its nodes have."""
    cluster = facts.session.cluster
    job = facts.workload
    if facts.main.cause.code != CauseCode.INSUFFICIENT_RESOURCE or not (roles := _roles(facts)):
        return None
    rows = [cluster.nodes.row_of[node.name] for node in facts.nodes]
    # A member that runs on a node that this pod cannot use does not compete with it.
    rivals = [(record, role) for record, role in roles if cluster.pods.node[record.id] in (-1, *rows)]
    shortages = (
        reason for reason in facts.reasons if reason.cause.code == facts.main.cause.code and not reason.too_large
    )
    for resource in sorted((shortage.cause.key for shortage in shortages), key=lambda name: "/" not in name):
        by_role = Counter[str]()
        held = 0
        column = cluster.resources.names.index(resource)
        for member, role in rivals:
            by_role[role] += (amount := member.pod_class.requests.get(resource, 0))
            held += amount * bool(cluster.pods.node[member.id] >= 0)
        free = int((cluster.nodes.allocatable[rows, column] - cluster.usage.requested[rows, column]).clip(0).sum())
        if held and by_role.total() > held + free:
            return WholeJob(owner=named(job), job=job, resource=resource, by_role=by_role, available=held + free)
    return None


def _roles(facts: PodFacts) -> list[tuple[PodRecord, str]]:
    """Return the pods of the pod's distributed job, if it has one, each with its role."""
    job = facts.workload
    controller = facts.pod.pod.metadata.controller
    kind = next((row for row in GANG_KINDS if job.kind in row.kinds), None)
    is_service = controller is None or controller.kind in ("StatefulSet", "DaemonSet")
    if kind is None or is_service or HASH_LABEL in facts.pod.pod.labels:
        return []
    members = {}
    for record in (record for record in facts.session.cluster.pods.records if record.namespace == job.namespace):
        if record.pod.source and (chain := facts.ownership.owner_chain(record.pod.source))[-1:] == (job,):
            members[record.name] = (
                record,
                (record.pod.labels.get(kind.role_label) or chain[0].name).removeprefix(f"{job.name}-"),
            )
    return list(members.values())
