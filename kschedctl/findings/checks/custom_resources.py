"""Checks for the parts of custom resources that are not simulated."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Iterator, Sequence

from kschedctl.findings.finding import Finding, Weight
from kschedctl.findings.registry import register, runs_on
from kschedctl.findings.subjects import AppliedObjects
from kschedctl.findings.wording import listed, title_of, titles_of
from kschedctl.objects.kinds import KINDS, may_create_pods
from kschedctl.objects.meta import TopLevel
from kschedctl.objects.phrases import format_names
from kschedctl.objects.pod import Pod
from kschedctl.products.bundles import bundle_kind
from kschedctl.products.node_upgrades import DRAIN_CONTROLLERS
from kschedctl.products.podless_kinds import creates_no_pods
from kschedctl.simulation.stages import Stage
from kschedctl.simulation.store import Store
from kschedctl.sources.embedded_template import UNMODELED, UNMODELED_UPDATE
from kschedctl.workloads import WorkloadKey
from kschedctl.workloads.workload import user_facing_key

KINDS_NOT_EVALUATED = register(
    "kinds-not-evaluated",
    Stage.CREATE,
    Weight.UNKNOWN,
    "The manifests have custom resources whose pods, if any, are not counted.",
    "some custom resources not counted",
    "Describe the pods of each kind in a file for --pod-templates. If a kind creates none, write pods: [] there",
)
CUSTOM_PODS = register("custom-pods", Stage.CREATE, Weight.NOTE, "Pods were derived from a custom resource.")
CUSTOM_FIELDS_IGNORED = register(
    "custom-fields-ignored",
    Stage.CREATE,
    Weight.UNKNOWN,
    "A custom resource sets fields that affect its pods but are not simulated.",
    "some custom resource fields ignored",
    "Write the pods that the operator would create as a Deployment, and pass that with -f",
)
CUSTOM_ROLLOUT = register(
    "custom-rollout",
    Stage.CREATE,
    Weight.UNKNOWN,
    "A running custom resource was updated without its operator's rollout strategy.",
    "an operator decides the rollout",
    "Check in the operator's documentation how many extra pods run during an update",
)


@runs_on(AppliedObjects)
def skipped_kinds(manifests: AppliedObjects) -> Iterator[Finding]:
    """Report skipped custom resources, except those known to create no pods."""
    skipped_counts = dict(manifests.release.skipped_counts)
    if edited := manifests.release.edited:
        text = f"the new settings of {titles_of(edited)} are assumed to do no more than restart pods"
        yield KINDS_NOT_EVALUATED.finding(text, edited, weight=Weight.NOTE)
    for row in DRAIN_CONTROLLERS:
        for key in [key for key in skipped_counts if (key[0].partition("/")[0], key[1]) == (row.group, row.kind)]:
            yield KINDS_NOT_EVALUATED.finding(
                f"{row.name} may cordon and drain nodes, which is not simulated",
                evidence=[f"The manifests have {skipped_counts.pop(key)} {row.kind} ({key[0]})."],
                next_step=f"Run kschedctl drain on as many of its nodes as {row.concurrency_field} allows",
            )
    if unevaluated_kinds := [
        (kind, f"{object_count} {kind} ({api_version})")
        for (api_version, kind), object_count in sorted(skipped_counts.items())
        if _may_create_pods(api_version, kind) and not bundle_kind(api_version, kind)
        if not any(known.is_add_on and known.kind == kind and known.is_in_group_of(api_version) for known in KINDS)
    ]:
        yield KINDS_NOT_EVALUATED.finding(
            f"any pods that an operator creates for {listed(dict(unevaluated_kinds))} objects are not counted",
            evidence=[f"The manifests have {', '.join(text for _, text in unevaluated_kinds)}."],
        )


def _may_create_pods(api_version: str, kind: str) -> bool:
    from kschedctl.sources.custom_workloads import built_in_rules

    if may_create_pods(api_version, kind):
        return not creates_no_pods(api_version, kind)
    # A rule shows that a kind creates pods even if its group looks built in.
    return "." in api_version and (api_version.rpartition("/")[0], kind) in built_in_rules()


@runs_on(AppliedObjects)
def derived_pods(manifests: AppliedObjects) -> Iterator[Finding]:
    """Report that pods were derived from the templates in custom resources."""
    owners = {
        (owner.api_version, owner.kind, template.namespace, owner.name)
        for template in manifests.release.embedded_templates
        if (owner := template.metadata.controller) is not None
    }
    if owners:
        owner_counts = Counter((kind, api_version) for api_version, kind, *_ in owners)
        kinds = ", ".join(f"{count} {kind} ({version})" for (kind, version), count in sorted(owner_counts.items()))
        yield CUSTOM_PODS.finding(
            f"pods of {kinds} are derived from the manifests, assuming default operator settings"
        )


@runs_on(AppliedObjects)
def ignored_fields(manifests: AppliedObjects) -> Iterator[Finding]:
    """Report the fields that affect pods or their rollout, but are ignored."""
    templates = manifests.release.embedded_templates
    objects = manifests.cluster.objects
    for owner, unmodeled_fields in _annotated_fields_by_owner(templates, UNMODELED).items():
        yield CUSTOM_FIELDS_IGNORED.finding(
            f"{title_of(owner)} sets fields that affect its pods, but are not simulated",
            [owner],
            evidence=[f"This result ignores {format_names(unmodeled_fields)}."],
        )
    update_fields_by_owner = _annotated_fields_by_owner(templates, UNMODELED_UPDATE)
    store = Store(objects if update_fields_by_owner else ())
    template_names = {template.full_name for template in templates}
    for owner, unmodeled_fields in update_fields_by_owner.items():
        # A pod that has a template of its own, such as a database instance, is replaced one for one.
        if any(pod.full_name not in template_names for pod in store.descendant_pods(owner)):
            yield CUSTOM_ROLLOUT.finding(
                f"the operator of {title_of(owner)} decides how its running pods are replaced",
                [owner],
                evidence=[f"Its handling of {format_names(unmodeled_fields)} during an update is not simulated."],
            )
    if templates:
        yield from _kept_pod_findings({user_facing_key(template) for template in templates}, objects)


def _kept_pod_findings(applied_owner_keys: set[WorkloadKey], objects: Sequence[TopLevel]) -> Iterator[Finding]:
    """Name the applied resources with running pods that the simulation does not replace."""
    from kschedctl.sources.operators.indirect_owners import indirect_owners

    owners = {
        owner_key
        for pod in objects
        if isinstance(pod, Pod) and not pod.is_terminal
        for kind, name in indirect_owners(pod)
        if (owner_key := WorkloadKey(kind, pod.namespace, name)) in applied_owner_keys
        and owner_key != user_facing_key(pod)
    }
    for owner in sorted(owners):
        yield CUSTOM_ROLLOUT.finding(
            f"the existing pods of {title_of(owner)} are counted in addition to its new pods",
            [owner],
            evidence=["Its operator may replace them, or create none if the manifest is unchanged."],
        )


def _annotated_fields_by_owner(templates: Iterable[TopLevel], annotation: str) -> dict[WorkloadKey, list[str]]:
    fields_by_owner: dict[WorkloadKey, set[str]] = {}
    for template in templates:
        if unmodeled_fields := template.metadata.annotations.get(annotation):
            fields_by_owner.setdefault(user_facing_key(template), set()).update(unmodeled_fields.splitlines())
    return {owner: sorted(unmodeled_fields) for owner, unmodeled_fields in fields_by_owner.items()}
