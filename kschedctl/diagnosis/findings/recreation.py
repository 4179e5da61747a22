"""Offer to delete and recreate an object whose manifest changes an immutable field, in case that change is meant."""

from __future__ import annotations

from collections.abc import Sequence
from itertools import chain
from shlex import quote
from typing import Final

from msgspec.structs import replace

from kschedctl.control_plane.admission.rejection import RuleViolation
from kschedctl.control_plane.workloads import WORKLOAD_TYPES, WorkloadKey, workload_key
from kschedctl.control_plane.workloads.manifest_set import ManifestSet
from kschedctl.diagnosis.causes.base import named
from kschedctl.diagnosis.findings.finding import Finding
from kschedctl.diagnosis.findings.subjects import ClusterInput
from kschedctl.diagnosis.findings.wording import kubectl_on, option_reference, titles_of
from kschedctl.objects.apps import Job, StatefulSet
from kschedctl.objects.reporting.proposal import Proposal
from kschedctl.objects.storage import PersistentVolumeClaim
from kschedctl.objects.text.phrases import format_names, lower_first
from kschedctl.objects.well_known import VERSION_LABELS
from kschedctl.simulation.recorded.records import loaded_records
from kschedctl.simulation.store import Store

_STATELESS_KINDS: Final = frozenset(kind.__name__ for kind in WORKLOAD_TYPES) - {"StatefulSet"}
"""Only these get a command. A test cannot show what deleting another kind does to data, or to its users."""
_VOLUME_KINDS: Final = ("PersistentVolumeClaim", "PersistentVolume")
_DELETION_RISKS: Final = (
    (_VOLUME_KINDS, "can destroy the volume's data"),
    (("StatefulSet",), "stops the pods (unless --cascade=orphan) and can delete PVCs under a retention policy"),
    (_STATELESS_KINDS, "stops the pods"),
    (("Pod",), "stops the pod"),
)


def with_recreation(
    finding: Finding,
    keys: Sequence[WorkloadKey],
    violations_by_request: Sequence[Sequence[RuleViolation]],
    cluster: ClusterInput | None,
) -> Finding:
    """Add how to recreate the refused objects, through their deploy tool if that works for all of them.

    That is the only advice for workloads that do not run in the `cluster`, since their live spec may be the fault.
    """
    finding = replace(finding, is_about_update=True)
    live = loaded_records(cluster.session.autoscaling.loaded).store if cluster else None
    if live is not None and all(_has_nothing_to_lose(key, live) for key in keys):
        repair = _recreation(keys, live)
        return replace(finding, next_step=repair.instruction, proposals=(repair,))
    tool_steps = {violation.next_step for violation in chain(*violations_by_request) if violation.is_immutable}
    uses_tool = len(tool_steps) == 1 and all(tool_steps)
    flags = " ".join(f"--delete {quote(option_reference(key))}" for key in keys)
    alternative = tool_steps.pop() if uses_tool else _deletion_advice(keys, flags)
    deletion = Proposal(
        f"Delete the live {'objects' if len(keys) > 1 else keys[0].kind} first, as {flags} simulates",
        deletions=[named(key) for key in keys],
        other_advice=finding.next_step,
        is_workaround=True,
        is_test_only=uses_tool or any(key.kind not in _STATELESS_KINDS for key in keys),
    )
    # Deleting a volume also takes stopping the pods that use it, which only the user can decide.
    proposals = [] if any(key.kind in _VOLUME_KINDS for key in keys) else [deletion]
    return replace(
        finding,
        next_step=f"{finding.next_step}. Or {lower_first(alternative)}",
        alternative=alternative,
        proposals=(*finding.proposals, *proposals),
    )


def with_orphaning_deletion(
    finding: Finding, keys: Sequence[WorkloadKey], release: ManifestSet, cluster: ClusterInput | None
) -> Finding:
    """Lead with a deletion that keeps the pods, if a chart writes its own version into immutable claim templates.

    No value sets such a label back. A simulated deletion stops the pods, so this advice is not tested.
    """
    if cluster is None or any(proposal.is_repair and proposal.deletions for proposal in finding.proposals):
        return finding
    live = loaded_records(cluster.session.autoscaling.loaded).store
    manifests = {workload_key(obj): obj for obj in release.objects if isinstance(obj, StatefulSet)}
    labels = [
        _changed_version_labels(live.find(StatefulSet, key.name, key.namespace), manifests.get(key)) for key in keys
    ]
    if not all(labels):
        return finding
    return replace(
        finding,
        next_step=f"Delete {titles_of(keys)} with --cascade=orphan, which keeps the pods and PVCs, and deploy again. "
        f"That recurs until the chart drops the label {format_names(labels[0])} from volumeClaimTemplates",
        alternative="",
        commands=tuple(f"{kubectl_on('delete', key)} --cascade=orphan" for key in keys),
        proposals=(),
    )


def _changed_version_labels(live: StatefulSet | None, manifest: StatefulSet | None) -> list[str]:
    """Return the version labels that differ in the claim templates, if the new StatefulSet would adopt the pods."""
    if live is None or manifest is None or live.spec.selector != manifest.spec.selector:
        return []
    old_labels = {template.name: template.metadata.labels for template in live.spec.volume_claim_templates}
    new_labels = {template.name: template.metadata.labels for template in manifest.spec.volume_claim_templates}
    if old_labels.keys() != new_labels.keys():  # The pods would get other, empty volumes.
        return []
    return [
        key
        for key in VERSION_LABELS
        if any(labels.get(key) not in (None, old_labels[name].get(key)) for name, labels in new_labels.items())
    ]


def _has_nothing_to_lose(key: WorkloadKey, cluster: Store) -> bool:
    """Return whether a workload has only unscheduled pods, and neither a volume nor finished work to lose."""
    workload = cluster.ownership.workload(key)
    if isinstance(workload, Job) and workload.status.succeeded:
        return False
    policy = workload.spec.persistent_volume_claim_retention_policy if isinstance(workload, StatefulSet) else None
    if policy and policy.when_deleted == "Delete" and any(claim.spec.volume_name for claim in _claims(key, cluster)):
        return False
    pods = cluster.descendant_pods(key)
    return bool(pods) and not any(pod.spec.node_name for pod in pods)


def _claims(key: WorkloadKey, cluster: Store) -> list[PersistentVolumeClaim]:
    """Return the PVCs that a StatefulSet's templates have created, also for replicas that it no longer has."""
    workload = cluster.ownership.workload(key)
    templates = workload.spec.volume_claim_templates if isinstance(workload, StatefulSet) else ()
    prefixes = {f"{template.name}-{key.name}" for template in templates}
    claims = (claim for claim in cluster.all(PersistentVolumeClaim) if claim.namespace == key.namespace)
    parts = ((claim, *claim.name.rpartition("-")) for claim in claims)
    return [claim for claim, prefix, _, ordinal in parts if prefix in prefixes and ordinal.isdecimal()]


def _recreation(keys: Sequence[WorkloadKey], cluster: Store) -> Proposal:
    """Propose to delete some workloads with their unbound PVCs, which a new StatefulSet would otherwise reuse."""
    unbound = [workload_key(claim) for key in keys for claim in _claims(key, cluster) if not claim.spec.volume_name]
    their = "their" if len(keys) > 1 else "its"
    names = format_names([claim.name for claim in unbound])
    claims_text = f" and {their} unbound {'PVCs' if len(unbound) > 1 else 'PVC'} {names}" if unbound else ""
    return Proposal(
        f"Delete {titles_of(keys)}{claims_text}, and then apply the manifest again",
        f"None of {their} pods is scheduled, so none stops.",
        deletions=[named(key) for key in (*keys, *unbound)],
    )


def _deletion_advice(keys: Sequence[WorkloadKey], flags: str) -> str:
    risks = (text for kinds, text in _DELETION_RISKS if any(key.kind in kinds for key in keys))
    warning = next((f", which {risk}" for risk in risks), "")
    return f"Delete the live object first{warning}. To simulate that, add {flags}"
