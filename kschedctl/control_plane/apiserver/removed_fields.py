"""Find the immutable fields that a deploy tool has set, and that it removes because the manifest now omits them."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from typing import Any

from kschedctl.control_plane.admission.feature_gates import AdmissionGates
from kschedctl.control_plane.admission.rejection import RuleViolation
from kschedctl.control_plane.admission.update_validation import omission_problems
from kschedctl.control_plane.admission.validation.field import Field
from kschedctl.control_plane.workloads.manifest_set import ManifestSet
from kschedctl.control_plane.workloads.merge.documents import Merge
from kschedctl.objects.meta import TopLevel


def removed_immutable_fields(
    live: TopLevel,
    obj: TopLevel,
    document: Mapping[str, Any],
    merge: Merge | None,
    release: ManifestSet,
    gates: AdmissionGates,
) -> Iterator[RuleViolation]:
    """Yield a refusal if the merge shows the removal, and a doubt if only the previous manifest suggests it."""
    for problem in omission_problems(live, obj, gates):
        path = problem.changed_path
        if Field("", document).at(path).is_set:
            continue
        if merge and merge.history.is_exact and Field("", merge.live).at(path).is_set:
            origin = f"{merge.history.tool.name} removes {path}, which the manifest no longer has"
            yield RuleViolation.of(problem, rule="apply-rejected", is_immutable=True, origin=origin)
        elif Field("", release.base_document(document)).at(path).is_set:
            origin = f"the base revision sets {path}, so the apply removes it unless another manager owns it too"
            yield RuleViolation.of(problem, rule="apply-may-fail", is_certain=False, origin=origin)
