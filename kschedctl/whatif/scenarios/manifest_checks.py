"""Check manifests for removed API versions and unknown fields."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final

from kschedctl.control_plane.workloads import WORKLOAD_TYPES, workload_key
from kschedctl.control_plane.workloads.manifest_set import ManifestSet
from kschedctl.objects.kinds import is_upstream_group, kind_of
from kschedctl.objects.reporting.wording import Wording
from kschedctl.objects.text.phrases import as_sentence, join_with_or
from kschedctl.sources.validation.removed_api_versions import REMOVED_VERSIONS
from kschedctl.whatif.scenarios.check_results import ExpectationResult, Violation
from kschedctl.whatif.scenarios.context import CheckContext
from kschedctl.whatif.scenarios.registry import ExpectationType
from kschedctl.whatif.scenarios.rule_ids import ExpectationRule


def check_unknown_fields(manifest_set: ManifestSet) -> ExpectationResult:
    """Check that the manifests have no unknown fields or unsupported API versions."""
    title = "the manifests have no unknown fields that affect scheduling, and no unsupported API versions"
    findings = (*_api_version_findings(manifest_set), *_unknown_field_findings(manifest_set))
    return ExpectationResult(ExpectationRule.NO_UNREAD, title, ("noUnread",), findings)


def check_api_versions_served(manifest_set: ManifestSet) -> ExpectationResult:
    """Check that the API server serves every object's version. Every scenario runs this check."""
    title = "the API server serves every API version in the manifests"
    return ExpectationResult(ExpectationRule.SERVED, title, (), tuple(_api_version_findings(manifest_set)))


def _api_version_findings(manifest_set: ManifestSet) -> Iterator[Violation]:
    for skipped in manifest_set.skipped_objects:
        api_version = skipped.api_version
        kind_name = skipped.kind
        if (removed_version := REMOVED_VERSIONS.get((api_version, kind_name))) is not None:
            problem_text = str(removed_version)
            state = f"was removed in Kubernetes {removed_version.removed_in}"
            replacement = removed_version.replacement
        elif is_upstream_group(api_version) and (kind := kind_of(api_version, kind_name)):
            problem_text = f"is not supported: use {join_with_or(kind.api_versions)}"
            state = "is not supported"
            replacement = join_with_or(kind.api_versions)
        else:
            continue
        count = manifest_set.skipped_counts.get((api_version, kind_name), 1)
        amounts: dict[str, float] = {f"{api_version} {kind_name}": count}
        wording = Wording(
            f"the {kind_name} has apiVersion {api_version}, which {state}",
            advice=f"Convert it to apiVersion {replacement}" if replacement else f"Remove the {kind_name}",
        )
        message = f"{kind_name} in version {api_version} {problem_text}"
        yield Violation(message, place=skipped.place, amounts=amounts, wording=wording)


def _unknown_field_findings(manifest_set: ManifestSet) -> Iterator[Violation]:
    for unknown_field in manifest_set.unknown_fields:
        manifest_object = manifest_set.objects[unknown_field.index]
        workload = workload_key(manifest_object) if isinstance(manifest_object, WORKLOAD_TYPES) else None
        hint = f"; {unknown_field.hint}" if unknown_field.hint else ""
        problem_text = f"{workload_key(manifest_object)}: unknown field {unknown_field.place.field}{hint}"
        key = workload_key(manifest_object)
        wording = Wording(
            f"{key.kind} {key.full_name} has the unknown field {unknown_field.place.field}",
            (as_sentence(unknown_field.hint),) if unknown_field.hint else (),
            "Correct or remove the field",
        )
        place = unknown_field.place.without_field
        yield Violation(problem_text, workload, place=place, cause="unknown field", wording=wording)


def _check_served_if_failing(_: None, context: CheckContext) -> Iterator[ExpectationResult]:
    """Report only a failure, and only if `noUnread` does not report it already."""
    if not context.expectations.no_unread and not (check_result := check_api_versions_served(context.release)).passed:
        yield check_result


NO_UNREAD: Final = ExpectationType[bool](
    rule="no-unread",
    failure="the manifests have unknown fields or API versions",
    key="noUnread",
    description="The manifests have no unknown fields or unsupported API versions.",
    schema={
        "type": "boolean",
        "description": "The manifests must have no unknown fields or unsupported API versions. Defaults to true.",
    },
    check=lambda _, context: [check_unknown_fields(context.release)],
    next_step="Correct these fields and API versions in the manifests",
    attributes=("no_unread",),
    order=130,
    stable_messages=True,
)


SERVED: Final = ExpectationType[None](
    rule="served",
    failure="an API version is not served",
    description="The API server serves every API version in the manifests.",
    check=_check_served_if_failing,
    next_step="Move the manifests to an API version that the cluster serves",
    order=140,
    stable_messages=True,
)
