"""Caveats about manifests: how they change the cluster, and why the API server might reject them."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator, Sequence
from typing import Final

from kschedctl.objects.autoscaling import HorizontalPodAutoscaler, ScaledObject
from kschedctl.objects.core import Namespace, Service
from kschedctl.objects.kinds import BY_TYPE
from kschedctl.objects.meta import TopLevel
from kschedctl.objects.pod import Pod
from kschedctl.objects.resource import ResourceClaim, ResourceClaimTemplate
from kschedctl.objects.storage import PersistentVolumeClaim
from kschedctl.reports.caveats.cluster import unknown_fields_caveat
from kschedctl.reports.caveats.rejections import ManifestRejections
from kschedctl.reports.model import Caveat
from kschedctl.whatif.evaluation.candidates import PodCandidates
from kschedctl.workloads import WORKLOADS

_USUAL: Final = (
    Namespace,
    Service,
    PersistentVolumeClaim,
    ResourceClaim,
    ResourceClaimTemplate,
    HorizontalPodAutoscaler,
    ScaledObject,
    *WORKLOADS,
)
"""Kinds that normally accompany a workload. Any other kind counts as a change to the cluster."""


def candidate_caveats(found: PodCandidates, objects: Sequence[TopLevel]) -> list[tuple[Caveat, ...]]:
    """Return the caveats for each candidate pod; `objects` is the cluster before the manifests are applied."""
    rejections = ManifestRejections(found.companions, objects, found.generated)
    shared = [*_additions(found, objects), *rejections.of_objects()]
    return [
        tuple(
            caveat
            for caveat in (
                unknown_fields_caveat(candidate.unknown),
                *rejections.of_pods([candidate.workload or candidate.pod]),
                *shared,
            )
            if caveat is not None
        )
        for candidate in found.candidates
    ]


def node_name_caveat(pod: Pod) -> Caveat | None:
    """Return a caveat if `spec.nodeName` makes the pod bypass kube-scheduler."""
    node = pod.spec.node_name
    if not node:
        return None
    text = (
        f"spec.nodeName is set to {node}: kube-scheduler never sees this pod; the kubelet of {node} admits or "
        "rejects it"
    )
    return Caveat(code="node-name-set", message=text, may_change_answer=True)


def _additions(found: PodCandidates, objects: Sequence[TopLevel]) -> Iterator[Caveat]:
    """Yield a caveat for each file that adds or replaces cluster objects."""
    old = {(type(obj), obj.namespace, obj.name): obj for obj in objects if not isinstance(obj, Pod)}
    new: dict[str, tuple[Counter[str], Counter[str]]] = {}
    for obj, file in zip(found.companions, found.files, strict=True):
        known = old.get((type(obj), obj.namespace, obj.name))
        if not isinstance(obj, _USUAL) and known != obj:
            added, replaced = new.setdefault(file, (Counter(), Counter()))
            (added if known is None else replaced)[BY_TYPE[type(obj)].kind] += 1
    for file, (added, replaced) in new.items():
        parts = [f"adds {_counted(added)} to the cluster"] if added else []
        parts += [f"replaces {_counted(replaced)} in the cluster"] if replaced else []
        text = f"{file or 'the input'} also {' and '.join(parts)}"
        yield Caveat(code="cluster-changed-by-candidates", message=text, may_change_answer=False)


def _counted(kinds: Counter[str]) -> str:
    return ", ".join(f"{count} {kind}" for kind, count in sorted(kinds.items()))
