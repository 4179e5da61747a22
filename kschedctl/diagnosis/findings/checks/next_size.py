"""The doubt about spare capacity that running pods leave only until larger ones replace them."""

from __future__ import annotations

from collections.abc import Mapping
from typing import TYPE_CHECKING

from kschedctl.control_plane.workloads import WorkloadKey
from kschedctl.control_plane.workloads.manifest_set import ManifestSet
from kschedctl.control_plane.workloads.pod_template import template_path
from kschedctl.diagnosis.findings.finding import Finding, Weight
from kschedctl.diagnosis.findings.registry import register
from kschedctl.diagnosis.findings.wording import titles_of
from kschedctl.objects.text.phrases import as_sentence
from kschedctl.objects.text.units import format_resource_amount
from kschedctl.simulation.stages import Stage

if TYPE_CHECKING:
    from kschedctl.whatif.next_size import Growth

LARGER_REPLACEMENTS = register(
    "larger-replacements",
    Stage.SCHEDULE,
    Weight.UNKNOWN,
    "There is enough spare capacity only until running pods are replaced by larger ones, as under `OnDelete`.",
    "the spare capacity lasts only until pods are replaced",
    "Add nodes before those pods are replaced, or lower the requests of the next ones",
    can_change="yes",
)


def larger_replacements(growth: Mapping[WorkloadKey, Growth], problem: str, release: ManifestSet) -> Finding:
    """Return the unknown for a yes that has a `problem` once the pods of some workloads have their next size."""
    keys = list(growth)
    resource, before, after = growth[keys[0]]
    old_size = format_resource_amount(resource, before) if before else "none"
    size = f"{format_resource_amount(resource, after)} {resource} instead of {old_size}"
    return LARGER_REPLACEMENTS.finding(
        f"the spare capacity lasts only until the pods of {titles_of(keys)} are replaced",
        keys,
        place=release.locate_field(keys[0], (*template_path(keys[0].kind), "spec", "containers")),
        evidence=[
            f"No rollout replaces the running pods of {keys[0].full_name}, but each next one requests {size}.",
            as_sentence(f"With those pods replaced, {problem}"),
        ],
    )
