"""Find the workloads that use a PVC, or whose pods a PDB selects."""

from __future__ import annotations

from kschedctl.control_plane.scheduler.volumes.unscheduled_claims import pvc_names
from kschedctl.control_plane.workloads import Workload
from kschedctl.control_plane.workloads.references import ResolvedReference
from kschedctl.control_plane.workloads.workload import key_of, pod_template
from kschedctl.errors import UsageError
from kschedctl.objects.apps import Job, ReplicaSet, StatefulSet
from kschedctl.objects.core import PodDisruptionBudget
from kschedctl.objects.meta import TopLevel
from kschedctl.objects.pod import Pod
from kschedctl.objects.reporting.wording import describe_command
from kschedctl.objects.selectors import lenient_selector
from kschedctl.objects.storage import PersistentVolumeClaim
from kschedctl.simulation.recorded.records import Records
from kschedctl.whatif.evaluation.references import named_object

_Subject = PersistentVolumeClaim | PodDisruptionBudget


def concerned_workloads(records: Records, reference: str, namespace: str | None) -> list[str]:
    """Return references to them, or none for another kind of object. A pod stands in for a missing workload.

    Raises:
        UsageError: The PVC or PDB concerns no pod and no workload.
    """
    obj = named_object(records.store, reference, namespace)
    if not isinstance(obj, _Subject):
        return []
    ownership = records.store.ownership
    concerned: list[TopLevel] = [
        next(filter(None, map(ownership.workload, reversed(ownership.owner_chain(pod)))), pod)
        for pod in records.store.pods_in(obj.namespace)
        if _concerns_pod(obj, pod)
    ]
    concerned += (workload for workload in records.workloads if _concerns_template(obj, workload))
    if not concerned:
        raise UsageError(
            f"{key_of(obj).in_words} concerns no pod or workload in the input",
            hint=f"For its own state, run: {describe_command(*key_of(obj))}",
        )
    return sorted({str(ResolvedReference.of(workload)) for workload in concerned})


def _concerns_pod(subject: _Subject, pod: Pod) -> bool:
    if isinstance(subject, PodDisruptionBudget):
        return lenient_selector(subject.spec.selector).matches(pod.metadata.labels)
    return subject.name in pvc_names(pod)


def _concerns_template(subject: _Subject, workload: Workload) -> bool:
    is_revision_or_run = isinstance(workload, ReplicaSet | Job) and workload.metadata.controller
    if workload.namespace != subject.namespace or is_revision_or_run:
        return False
    if isinstance(workload, StatefulSet) and isinstance(subject, PersistentVolumeClaim):
        prefix, _, ordinal = subject.name.rpartition("-")
        claims = workload.spec.volume_claim_templates
        if ordinal.isdigit() and any(prefix == f"{claim.metadata.name}-{workload.name}" for claim in claims):
            return True
    template = pod_template(workload)
    return _concerns_pod(subject, Pod(metadata=template.metadata, spec=template.spec))
