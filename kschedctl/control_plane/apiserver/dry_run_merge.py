"""Validate the dry run of a tool that takes over other managers' fields only once that has passed."""

from __future__ import annotations

from collections.abc import Iterator

from msgspec.structs import replace

from kschedctl.control_plane.admission.feature_gates import AdmissionGates
from kschedctl.control_plane.admission.rejection import RuleViolation
from kschedctl.control_plane.apiserver.invalid_merges import merge_violations
from kschedctl.control_plane.apiserver.kept_field_clashes import kept_field_clashes
from kschedctl.control_plane.workloads.merge.documents import Merge, merge_documents
from kschedctl.objects.manifest_spec import with_manifest
from kschedctl.objects.meta import TopLevel
from kschedctl.sources.parsing.typed_decoding import decode


def dry_run_violations(merge: Merge, live: TopLevel, gates: AdmissionGates) -> Iterator[RuleViolation]:
    """Yield the errors that come from the fields which the dry run keeps, and which the apply would then remove."""
    history = merge.history
    assert history.dry_run_owners is not None
    trial = merge_documents(merge.manifest, merge.written, merge.live, replace(history, owners=history.dry_run_owners))
    yield from kept_field_clashes(trial)
    if trial.merged == merge.merged:
        return
    obj = with_manifest(decode(trial.merged, type(merge.manifest)), trial.merged)
    for violation in merge_violations(obj, trial, live, gates, request=f"{history.tool.name}'s dry run"):
        if violation.edits:  # they name a kept field, which the simulated object no longer has
            yield replace(violation, edits=())
