"""Checks for what admission, webhooks and VPAs change in pods."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final

from kschedctl.control_plane.admission.validation.field import Field
from kschedctl.control_plane.scheduler.cache.mutation.vertical_autoscaler import pending_increases
from kschedctl.control_plane.workloads.workload import WorkloadKey
from kschedctl.diagnosis.findings.finding import Excuse, Finding, Weight, unknown_if
from kschedctl.diagnosis.findings.registry import register, runs_on
from kschedctl.diagnosis.findings.subjects import AppliedObjects, ClusterInput, CreatedPods
from kschedctl.diagnosis.findings.wording import ASK_SERVER, split_words, titles_of
from kschedctl.errors import Place
from kschedctl.objects.reporting.wording import Wording
from kschedctl.objects.text.phrases import format_names
from kschedctl.objects.workload_autoscalers import VerticalPodAutoscaler, VpaSpec
from kschedctl.products.podless_kinds import podless_kind
from kschedctl.simulation.session import Session
from kschedctl.simulation.stages import Stage

PODS_MUTATED = register(
    "pods-mutated",
    Stage.CREATE,
    Weight.NOTE,
    "New pods got sidecars, requests or other changes from existing pods, a VPA or the platform.",
)
MUTATION_UNKNOWN = register(
    "mutation-unknown",
    Stage.CREATE,
    Weight.UNKNOWN,
    "A webhook, policy or platform probably changes new pods in a way that was not simulated.",
    "a webhook may change new pods",
    ASK_SERVER,
    excuse=Excuse.SHARED,
)
VPA_UPDATE_PENDING = register(
    "vpa-update-pending",
    Stage.SCHEDULE,
    Weight.UNKNOWN,
    "A VPA may evict or resize running pods to raise their requests.",
    "a VPA may raise requests",
    "Run kschedctl simulate with --right-size vpa, which applies the recommended requests",
    excuse=Excuse.SHARED,
)

_MAX_LINES: Final = 8


@runs_on(CreatedPods)
def mutations(created: CreatedPods) -> Iterator[Finding]:
    """Yield one line per distinct mutation, with the workloads that received it."""
    workloads_by_mutation: dict[str, list[str]] = {}
    workloads_by_unknown: dict[str, list[str]] = {}
    for note in dict.fromkeys(note for record in created.pods for note in record.pod.mutations):
        workloads_by_text = workloads_by_unknown if note.is_unknown else workloads_by_mutation
        workloads_by_text.setdefault(note.text, []).append(note.workload)
    yield from map(
        MUTATION_UNKNOWN.finding, _mutation_words(workloads_by_unknown, "may also differ from their templates")
    )
    yield from map(PODS_MUTATED.finding, _mutation_words(workloads_by_mutation, "were also mutated"))


def _mutation_words(workloads_by_mutation: dict[str, list[str]], predicate: str) -> Iterator[Wording]:
    entries = [(text, list(map(WorkloadKey.parse, names))) for text, names in workloads_by_mutation.items()]
    for text, workloads in entries[:_MAX_LINES]:
        yield split_words(f"for {titles_of(workloads)}, {text}")
    if omitted := [workload for _, workloads in entries[_MAX_LINES:] for workload in workloads]:
        yield Wording(f"pods of {titles_of(omitted)} {predicate}", ("Explain a workload for the details.",))


@runs_on(AppliedObjects)
def applied_mutators(manifests: AppliedObjects) -> Iterator[Finding]:
    """Report each rule with which a policy engine changes new objects, unless the base revision has it too."""
    release = manifests.release
    for document in release.raw_input.documents if release.raw_input else ():
        manifest = Field("", document.data)
        row = podless_kind(manifest["apiVersion"].text, manifest["kind"].text)
        spec = manifest["spec"]
        key = row and row.mutation_key
        mutates = key and any(rule[key].value for rule in (spec, *spec["rules"].items))
        limits = _generated_limits(spec, row.generation_key) if row else []
        changed = (obj for obj in release.skipped_objects if not obj.is_unchanged)
        if row and (mutates or limits) and any(obj.place == document.place for obj in changed):
            title = f"{manifest['kind'].text} {manifest.at('metadata.name').text}"
            effect = "change new pods" if mutates else f"create a {limits[0]} that restricts new pods"
            step = "Copy what the rule sets into the pod templates" if mutates else f"Add that {limits[0]} with -f"
            evidence = "kschedctl does not run such rules."
            place: Place | None = document.place
            if row.value_path and (field := spec[row.mutation_key].text):
                evidence = f"It sets {field}, and {evidence}"
                step = f"Copy the rule's value to {field} in the pod templates"
                place = release.locate_in_document(place, row.value_path)
            yield MUTATION_UNKNOWN.finding(
                f"the {row.engine} rule {title} may {effect}",
                evidence=[evidence],
                place=place,
                next_step=f"{step}, and run this again",
            )


def _generated_limits(spec: Field, generation_key: str) -> list[str]:
    """Return the kinds that restrict pods, if a rule creates them. A rule may write one as `v1/LimitRange`."""
    names = [name for rule in spec["rules"].items for name in _named_kinds(rule[generation_key])]
    return [kind for kind in ("ResourceQuota", "LimitRange") if any(name.endswith(kind) for name in names)]


def _named_kinds(field: Field) -> Iterator[str]:
    """Yield the kinds that a field names at any depth, because a rule can loop, or copy a list of kinds."""
    yield field["kind"].text
    yield from field["kinds"].strings
    for child in (*field.items, *(field[key] for key in field.mapping)):
        yield from _named_kinds(child)


@runs_on(CreatedPods)
def vpa_updates(created: CreatedPods) -> list[Finding]:
    """Report that the VPA updater may evict or resize running pods to raise their requests."""
    if not created.pods and _vpa_specs(created.session) == _vpa_specs(created.cluster.session):
        return []
    if created.session is created.cluster.session:
        return created.cluster.cached(_loaded_vpa_updates)
    return _vpa_updates(created.session)


def _vpa_specs(session: Session) -> dict[str, VpaSpec]:
    return {vpa.full_name: vpa.spec for vpa in session.cluster.objects.all(VerticalPodAutoscaler).values()}


def _loaded_vpa_updates(cluster: ClusterInput) -> list[Finding]:
    return _vpa_updates(cluster.session)


def _vpa_updates(session: Session) -> list[Finding]:
    cluster = session.cluster
    mutator = session.mutator
    if mutator is None or not cluster.objects.all(VerticalPodAutoscaler):
        return []
    pods = cluster.pods
    running_pods = (
        record for record in session.loaded_pods if pods.node[record.id] >= 0 and not pods.terminating[record.id]
    )
    is_due_by_vpa: dict[str, bool] = {}
    for pod in {pod_record.pod_class.index: pod_record.pod.source for pod_record in running_pods}.values():
        if pod is not None and (vpa := mutator.find_vpa(pod, cluster.objects)) is not None:
            limit_ranges = session.admission.context.limit_ranges.get(pod.namespace, ())
            for is_increase_due in pending_increases(pod, vpa, limit_ranges):
                is_due_by_vpa[vpa.full_name] = is_increase_due or is_due_by_vpa.get(vpa.full_name, False)
    if not is_due_by_vpa:
        return []
    names = format_names(sorted(is_due_by_vpa, key=lambda name: (not is_due_by_vpa[name], name)))
    message = f"VerticalPodAutoscaler {names} may raise the requests of running pods"
    return [
        VPA_UPDATE_PENDING.finding(
            message, evidence=["The increase is not counted."], weight=unknown_if(any(is_due_by_vpa.values()))
        )
    ]
