"""A PVC that another workload uses too, and so ties to nodes that this pod cannot use."""

from __future__ import annotations

from collections.abc import Iterator

from kschedctl.causes.base import ComparisonCause, Remark
from kschedctl.causes.facts import FailedAttempt, Origin
from kschedctl.causes.naming import title
from kschedctl.causes.steps.candidate import CandidateStep
from kschedctl.causes.steps.edits import PodPatch
from kschedctl.causes.steps.kinds import FixKind, Risk
from kschedctl.objects.json_patch import add_op
from kschedctl.products.accelerators import names_accelerator
from kschedctl.scheduler.cache.pod_table import PodRecord
from kschedctl.scheduler.framework.rejection_cause import Cause, CauseCode
from kschedctl.scheduler.volumes.unscheduled_claims import pvc_names
from kschedctl.workloads import WorkloadKey


class SharedClaim(ComparisonCause, frozen=True, kw_only=True):
    """Two workloads that are meant for different nodes mount one PVC, whose volume only some nodes can reach.

    Attributes:
        claim: The name of the PVC.
        user: The other workload.
        place: The nodes that can reach the volume.
        obstacle: Why this pod cannot run there, as a clause.
        colocation: The change that runs this pod on the nodes of the other workload, if there is one.
    """

    is_decisive: bool = True
    # A new PVC would lose the other workload's data, and be bound in one place again.
    rules_out: frozenset[str] = frozenset({FixKind.STORAGE_CLASS, FixKind.NEW_CLAIM, FixKind.DATA_LOSS})
    claim: str
    user: WorkloadKey
    place: str
    obstacle: str
    colocation: CandidateStep | None = None

    def text(self) -> str:
        """See `BlockCause.text`."""
        return f"it shares PVC {self.claim} with {self.user.name}, which ties the volume to {self.place}"

    def details(self) -> Iterator[Remark]:
        """See `BlockCause.details`."""
        yield Remark("Selection", self.obstacle)
        yield Remark("SharedClaim", f"recreating the PVC would lose the data of {title(self.user)}")

    def hint(self) -> str:
        """See `BlockCause.hint`."""
        return "Copy the data to a ReadWriteMany volume that all nodes can reach, such as NFS, and mount that in both"

    def alternative(self) -> str:
        """See `BlockCause.alternative`."""
        return self.hint()

    def candidates(self) -> Iterator[CandidateStep]:
        """See `BlockCause.candidates`."""
        if self.colocation:
            yield self.colocation
        yield from super().candidates()


def shared_claim(attempt: FailedAttempt) -> SharedClaim | None:
    """Detect a pod that would have nodes of its own, if another workload had not tied its PVC to other nodes."""
    main = attempt.main
    if not main.marks_foreign_nodes or len(main.nodes) == len(attempt.narrowing.all_nodes):
        return None
    for claim, other_pod, node in _other_users(attempt):
        if node not in main.nodes:
            continue
        if demand := attempt.origin.demand:
            obstacle = f"{demand}, which rules out {node}"
        else:
            obstacle = attempt.origins.observed.get(main.cause) or f"node {node} has no {main.cause.key}"
        volume = attempt.origins.by_cause.get(claim, Origin())
        return SharedClaim(
            code=main.cause.code,
            owner=attempt.origin.owner,
            field=attempt.origin.field or ".".join(map(str, main.field_path)),
            claim=claim.name,
            user=attempt.owner_of(other_pod),
            place=f"nodes {volume.scope}" if volume.scope and not volume.is_on_one_host else f"node {node}",
            obstacle=obstacle,
            colocation=_colocation_step(attempt, other_pod),
        )
    return None


def _colocation_step(attempt: FailedAttempt, other_pod: PodRecord) -> CandidateStep | None:
    """Return the step that adopts the other pod's nodeSelector value, if both pods select by the same label."""
    key = attempt.main.cause.key
    own_value = (attempt.spec.node_selector or {}).get(key)
    other_value = (other_pod.pod.spec.node_selector or {}).get(key)
    if own_value is None or other_value is None:
        return None
    # On another platform or GPU, the pod would be scheduled, but might not run.
    if key.endswith(("/os", "/arch")) or names_accelerator(key):
        return None
    return CandidateStep(
        FixKind.SELECTOR_RELAX,
        f"Change the nodeSelector to {key}={other_value}",
        (PodPatch((add_op(other_value, "spec", "nodeSelector", key),)),),
        risk=Risk.TRADE_OFF,
        consequence="Both workloads then run on the same nodes.",
    )


def claim_neighbor(attempt: FailedAttempt) -> Iterator[Remark]:
    """Name the other workload whose use of a PVC confines the pod to nodes that cannot take it now."""
    if use := next(_other_users(attempt), None):
        claim, other_pod, node = use
        user = attempt.owner_of(other_pod)
        yield Remark("SharedClaim", f"it shares PVC {claim.name} with {title(user)}, which uses it on {node}")


def _other_users(attempt: FailedAttempt) -> Iterator[tuple[Cause, PodRecord, str]]:
    """Yield the rejection for each PVC that confines the pod, another workload's pod with it, and its node."""
    for limit in attempt.narrowing.limits:
        if limit.cause.code != CauseCode.VOLUME_TOPOLOGY:
            continue
        for node in attempt.eligible_nodes:
            for record in attempt.pods_on([node]):
                is_user = record.namespace == limit.cause.namespace and limit.cause.name in pvc_names(record.pod)
                if is_user and attempt.owner_of(record) != attempt.workload:
                    yield limit.cause, record, node
