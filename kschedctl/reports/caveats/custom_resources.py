"""Caveats for the parts of custom resources that are not simulated."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from typing import Final

from kschedctl.objects.meta import TopLevel
from kschedctl.objects.phrases import names_text
from kschedctl.objects.pod import Pod
from kschedctl.reports.model import Caveat
from kschedctl.simulation.store import Store
from kschedctl.sources.held_template import UNMODELED, UNMODELED_UPDATE
from kschedctl.sources.operators.indirect_owners import indirect_owners
from kschedctl.whatif.manifests import Release
from kschedctl.workloads.workload import WorkloadKey, known_as

KINDS_NOT_EVALUATED: Final = "kinds-not-evaluated"
FIELDS_IGNORED: Final = "custom-fields-ignored"


def custom_field_caveats(release: Release, objects: Sequence[TopLevel]) -> Iterator[Caveat]:
    """Yield caveats for fields that affect pods but are ignored. `objects` is the cluster before the release."""
    templates = release.held_templates
    for owner, fields in _fields(templates, UNMODELED).items():
        message = f"{owner} has fields that affect its pods but are not simulated: {names_text(fields)}"
        yield Caveat(code=FIELDS_IGNORED, message=message, may_change_answer=True)
    updates = _fields(templates, UNMODELED_UPDATE)
    store, names = Store(objects if updates else ()), {template.full_name for template in templates}
    for owner, fields in updates.items():
        # A pod that has a template of its own, such as a database instance, is replaced one for one.
        if any(pod.full_name not in names for pod in store.pods_under(owner)):
            message = (
                f"the running pods of {owner} were replaced all at once; "
                f"its operator's handling of {names_text(fields)} is not simulated"
            )
            yield Caveat(code="custom-rollout", message=message, may_change_answer=True)
    if templates:
        yield from _kept_pods_caveats({known_as(template) for template in templates}, objects)


def _kept_pods_caveats(applied: set[WorkloadKey], objects: Sequence[TopLevel]) -> Iterator[Caveat]:
    """Name the applied resources with running pods that the simulation does not replace."""
    owners = {
        key
        for pod in objects
        if isinstance(pod, Pod) and not pod.is_terminal
        for kind, name in indirect_owners(pod)
        if (key := WorkloadKey(kind, pod.namespace, name)) in applied and key != known_as(pod)
    }
    for owner in sorted(owners):
        message = (
            f"existing pods of {owner} are counted in addition to its new pods; "
            "its operator may replace them or, if the manifest is unchanged, create none"
        )
        yield Caveat(code="custom-rollout", message=message, may_change_answer=True)


def _fields(templates: Iterable[TopLevel], annotation: str) -> dict[WorkloadKey, list[str]]:
    by_owner: dict[WorkloadKey, set[str]] = {}
    for template in templates:
        if fields := template.metadata.annotations.get(annotation):
            by_owner.setdefault(known_as(template), set()).update(fields.splitlines())
    return {owner: sorted(fields) for owner, fields in by_owner.items()}
