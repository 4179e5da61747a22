"""Find the immutable fields that a deploy tool has set, and that it removes because the manifest now omits them."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from typing import Any

from kschedctl.control_plane.admission.feature_gates import AdmissionGates
from kschedctl.control_plane.admission.rejection import FieldProblem, RuleViolation
from kschedctl.control_plane.admission.update_validation import omission_problems
from kschedctl.control_plane.admission.validation.field import Field
from kschedctl.control_plane.apiserver.earlier_versions import last_applied
from kschedctl.control_plane.workloads.manifest_set import ManifestSet
from kschedctl.control_plane.workloads.merge.documents import Merge
from kschedctl.objects.apps import Job
from kschedctl.objects.digests.field_digests import pod_values
from kschedctl.objects.meta import TopLevel
from kschedctl.objects.pod import Pod


def removed_immutable_fields(
    live: TopLevel,
    obj: TopLevel,
    document: Mapping[str, Any],
    merge: Merge | None,
    release: ManifestSet,
    gates: AdmissionGates,
) -> Iterator[RuleViolation]:
    """Yield a refusal if the merge shows the removal, and a doubt if only the previous manifest suggests it."""
    earlier = release.base_document(document) or last_applied(live.metadata.annotations, document)
    for problem in omission_problems(live, obj, gates):
        path = problem.changed_path
        if _is_set(document, path):
            continue
        if merge and merge.history.is_exact and _is_set(merge.live, path):
            origin = f"{merge.history.tool.name} removes {path}, which the manifest no longer has"
            yield RuleViolation.of(problem, rule="apply-rejected", is_immutable=True, origin=origin)
        elif _is_set(earlier, path):
            origin = f"the previous manifest sets {path}, so the apply removes it unless another manager owns it too"
            yield RuleViolation.of(problem, rule="apply-may-fail", is_certain=False, origin=origin)
    if path := _shrunk_part(live, Field("", document), Field("", earlier)):
        origin = (
            f"the previous manifest has more in {path}, and the apply removes that unless another manager owns it too"
        )
        problem = FieldProblem(path, "Invalid value: field is immutable", f"Give the {obj.kind} a new name")
        yield RuleViolation.of(problem, rule="apply-may-fail", is_certain=False, origin=origin)


def _is_set(document: Mapping[str, Any], path: str) -> bool:
    """Return whether a document has a field such as `spec.selector` or `metadata.annotations[key]`."""
    parent, _, key = path.removesuffix("]").partition("[")
    field = Field("", document).at(parent)
    return (field[key] if key else field).is_set


def _shrunk_part(live: TopLevel, manifest: Field, base: Field) -> str:
    """Return the path of a part that is compared only for new values, if a manifest has fewer than its base."""
    if isinstance(live, Pod) and len(pod_values(manifest["spec"].value)) < len(pod_values(base["spec"].value)):
        return "spec"
    paths = ("spec.template.metadata.labels", "spec.template.metadata.annotations")
    shrunk_paths = (path for path in paths if base.at(path).mapping.keys() - manifest.at(path).mapping.keys())
    return next(shrunk_paths, "") if isinstance(live, Job) and not live.spec.suspend else ""
