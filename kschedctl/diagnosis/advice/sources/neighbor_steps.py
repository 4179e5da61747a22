"""Propose edits of the other workloads that a cause names: their anti-affinity, or a request that fills a node.

The trial for one pod cannot find these edits. They take effect only once the other workload has rolled out, and that
rollout must succeed too.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence
from math import ceil
from typing import Any, Final, NamedTuple

from msgspec.structs import replace

from kschedctl.control_plane.scheduler.cache.affinity_terms import AffinityTerm
from kschedctl.control_plane.scheduler.cache.mutation.existing_pods import root_owner
from kschedctl.control_plane.scheduler.framework.rejection_cause import CauseCode
from kschedctl.control_plane.workloads import WorkloadKey
from kschedctl.control_plane.workloads.pod_template import template_path
from kschedctl.diagnosis.advice.definitions import Definitions
from kschedctl.diagnosis.advice.question import Failures, TrialQuestion
from kschedctl.diagnosis.advice.sources.question_steps import MAX_WORKLOADS
from kschedctl.diagnosis.advice.trials import Trials
from kschedctl.diagnosis.advice.workload_changes import deletion_clause, patch_changes
from kschedctl.diagnosis.causes.base import RequestCut
from kschedctl.diagnosis.causes.changes.rollouts import without_surge
from kschedctl.diagnosis.causes.naming import title, titles
from kschedctl.diagnosis.causes.pods.pod_affinity_fixes import preferred_patch
from kschedctl.diagnosis.causes.rejection import FilterRejection
from kschedctl.diagnosis.causes.resources.request_fixes import lower_request_patch, quantity_text
from kschedctl.diagnosis.causes.steps.edits import Reference
from kschedctl.diagnosis.causes.steps.kinds import FixKind, Risk, risk_of_reduction
from kschedctl.diagnosis.causes.steps.step import ChangeStep, Steps
from kschedctl.diagnosis.causes.steps.suspect import REQUIRED, SuspectField
from kschedctl.objects.apps import DaemonSet, Deployment, Job, StatefulSet
from kschedctl.objects.core import Namespace, PodDisruptionBudget, Service
from kschedctl.objects.patches.json_patch import Operation, apply_patch, pointer, remove_op, value_at
from kschedctl.objects.selectors import lenient_selector
from kschedctl.objects.text.phrases import format_names, join_sentences
from kschedctl.objects.text.units import amount_phrase
from kschedctl.simulation.pods.tracked_pod import TrackedPod
from kschedctl.simulation.store import Store
from kschedctl.whatif.changes.changes import Change
from kschedctl.whatif.simulate import SimulationResult
from kschedctl.whatif.template_proposals import in_template

_ROLLING_KINDS: Final = ("Deployment", "StatefulSet", "DaemonSet")
"""The workloads that replace their pods after a change of their template."""
_MAX_RULE_SETS: Final = 3
_MAX_CUTS: Final = 3
_MEBIBYTE: Final = 2**20
_TERMS: Final = ("spec", "affinity", "podAntiAffinity", REQUIRED)


class _Rule(NamedTuple):
    """A required anti-affinity term, by its position in the pods of a workload."""

    owner: WorkloadKey
    position: int


class _Repulsion(NamedTuple):
    """What keeps a pod off its nodes: the distinct sets of rules on them, the smallest first, and their label keys."""

    rule_sets: list[list[_Rule]]
    label_keys: list[str]


def repelling_rule_steps(trials: Trials, failures: Failures) -> Iterator[Steps]:
    """Take a pod out of the anti-affinity of other workloads: remove its label, or make the fewest rules preferred."""
    for key in list(failures.workloads)[-MAX_WORKLOADS:]:
        cause = trials.question.causes.get(key)
        if not isinstance(cause, FilterRejection) or cause.main.cause.code != CauseCode.EXISTING_POD_ANTI_AFFINITY:
            continue
        result, pod = failures.workloads[key]
        repulsion = _repulsion(result, pod, cause.nodes.names)
        for label in repulsion.label_keys:
            if step := _label_step(key, label, result.api_state, failures.definitions):
                yield (step,)
        for rules in repulsion.rule_sets:
            step = _preferred_rules_step(key, rules, failures.definitions)
            trial = _trial(step, trials, failures) if step else None
            if step and trial and key not in trial.workloads and _spares({rule.owner for rule in rules}, trial):
                yield (step,)
                break


def _repulsion(result: SimulationResult, pod: TrackedPod, node_names: Sequence[str]) -> _Repulsion:
    cluster = result.session.cluster
    namespace = cluster.objects.find(Namespace, pod.pod.namespace)
    namespace_labels = namespace.metadata.labels if namespace else {}
    rules_by_domain = defaultdict[tuple[str, str], set[_Rule]](set)
    terms: list[AffinityTerm] = []
    for node, pod_ids in zip(cluster.nodes.objects, cluster.usage.pods, strict=False):
        for record in (cluster.pods.records[pod_id] for pod_id in pod_ids):
            for position, term in enumerate(record.pod_class.terms.required_anti):
                domain = node.metadata.labels.get(term.topology_key)
                if domain is None or not term.matches(pod.pod.namespace, namespace_labels, pod.pod.metadata.labels):
                    continue
                if (owner := root_owner(record.pod, cluster.objects)) != pod.workload:
                    rules_by_domain[term.topology_key, domain].add(_Rule(owner, position))
                    terms.append(term)
    rule_sets: list[list[_Rule]] = []
    for node in cluster.nodes.objects:
        rules = sorted({rule for label in node.metadata.labels.items() for rule in rules_by_domain.get(label, ())})
        if rules and node.name in node_names and rules not in rule_sets:
            rule_sets.append(rules)
    rule_sets = sorted(rule_sets, key=lambda rules: (len(rules), rules))[:_MAX_RULE_SETS]
    # Several replicas may need several nodes, and a restarted pod may move to one that still has a rule.
    if (all_rules := sorted(set[_Rule]().union(*rules_by_domain.values()))) and all_rules not in rule_sets:
        rule_sets.append(all_rules)
    return _Repulsion(rule_sets, sorted({needed.key for term in terms for needed in term.selector.requirements}))


def _label_step(key: WorkloadKey, label: str, store: Store, definitions: Definitions) -> ChangeStep | None:
    """Return the step that removes a pod label, unless something else selects the pods by it."""
    template = _template(key, definitions, (*_ROLLING_KINDS, "Job"))  # a Job is created again
    labels = value_at(template, "/metadata/labels") or {}
    if label not in labels or _is_needed(label, labels, key, store):
        return None
    changes = patch_changes(Reference(*key), in_template(key, [remove_op("metadata", "labels", label)]), definitions)
    warning = "First check that no Service or NetworkPolicy selects the pods by that label."
    return ChangeStep(
        FixKind.SETTING,
        f"If that anti-affinity is not meant for {title(key)}, remove its pod label {label}={labels[label]}",
        changes=tuple(changes),
        consequence=join_sentences(warning, deletion_clause(changes)),
        workloads=frozenset([key]),
        evidence=(
            SuspectField(key, pointer(*template_path(key.kind), "metadata", "labels", label), now=labels[label]),
        ),
    )


def _is_needed(label: str, labels: Mapping[str, str], key: WorkloadKey, store: Store) -> bool:
    """Return whether the workload, its placement rules, a PDB or a Service selects its pods by a label."""
    workload = store.ownership.workload(key)
    if not isinstance(workload, Deployment | StatefulSet | DaemonSet | Job):
        return True
    if isinstance(workload, Job) and workload.spec.manual_selector:  # its selector is not stored
        return True
    pdbs = [pdb for pdb in store.all(PodDisruptionBudget) if pdb.namespace == key.namespace]
    remaining = {name: value for name, value in labels.items() if name != label}
    spec = workload.spec.template.spec
    selectors = [
        *([] if isinstance(workload, Job) else [workload.spec.selector]),
        *(term.label_selector for term in spec.anti_affinity.required),
        *(constraint.label_selector for constraint in spec.topology_spread_constraints),
        *(pdb.spec.selector for pdb in pdbs),
    ]
    for selector in map(lenient_selector, selectors):
        if selector.matches(labels) and not selector.matches(remaining):
            return True
    services = (service for service in store.all(Service) if service.namespace == key.namespace)
    return any((service.spec.selector or {}).get(label) == labels[label] for service in services)


def _preferred_rules_step(helped: WorkloadKey, rules: Sequence[_Rule], definitions: Definitions) -> ChangeStep | None:
    """Return the step that makes some rules preferred, or None if one of them is in no template that rolls out."""
    owners = sorted({rule.owner for rule in rules})
    changes: list[Change] = []
    for owner in owners:
        template = _template(owner, definitions)
        operations: list[Operation] = []
        for position in sorted((rule.position for rule in rules if rule.owner == owner), reverse=True):
            if value_at(template, pointer(*_TERMS, position)) is None:
                return None
            patch = preferred_patch(template, "podAntiAffinity", position).operations
            template = apply_patch(template, patch)
            operations += patch
        changes += patch_changes(Reference(*owner), in_template(owner, operations), definitions)
    live_owners = [owner for owner in owners if definitions.file_of(Reference(*owner)) is None]
    # The author of a release may not own the other workloads, so their rules are then no fault to correct first.
    is_others_decision = bool(live_owners and definitions.release.objects)
    fields = (SuspectField(owner, pointer(*template_path(owner.kind), *_TERMS)) for owner in owners)
    warning = "The pods that it keeps apart can then share a node, and fail together."
    return ChangeStep(
        FixKind.AFFINITY_DROP,
        f"Make the anti-affinity of {titles(owners)} preferred",
        changes=tuple(changes),
        risk=Risk.TRADE_OFF,
        consequence=join_sentences(warning, _restart_warning(owners, definitions)),
        workloads=frozenset([helped]),
        evidence=() if is_others_decision else tuple(fields),
    )


def blamed_cut(question: TrialQuestion, key: WorkloadKey) -> RequestCut | None:
    """Return the lower request of a neighbor that the cause of a workload advises, if it advises one."""
    cause = question.causes.get(key)
    remarks = cause.surroundings if isinstance(cause, FilterRejection) else ()
    return next((remark.cut for remark in remarks if remark.cut), None)


def neighbor_request_steps(trials: Trials, failures: Failures) -> Iterator[Steps]:
    """Lower the request of a blamed neighbor by just what is missing. Only its owner knows whether it needs less."""
    for key in list(failures.workloads)[-MAX_WORKLOADS:]:
        cut = blamed_cut(trials.question, key)
        if cut and (step := _sufficient_cut(key, cut, trials, failures)):
            yield (step,)


def _sufficient_cut(helped: WorkloadKey, cut: RequestCut, trials: Trials, failures: Failures) -> ChangeStep | None:
    """Return a cut after which the neighbor has all its pods again. Other pending pods may take a part of the room."""
    missing = _missing(helped, cut, failures)
    taken = 0
    for _ in range(_MAX_CUTS):
        trial = None
        for step in _cut_steps(helped, cut, missing + taken, failures.definitions):
            if (trial := _trial(step, trials, failures)) and _spares({cut.workload}, trial):
                return step
        newly_taken = _taken_by_rivals(helped, cut, failures, trial) if trial else 0
        if newly_taken <= taken:
            return None
        taken = newly_taken
    return None


def _missing(helped: WorkloadKey, cut: RequestCut, failures: Failures) -> int:
    """Return what the cut's node lacks for a workload's pending pods. A DaemonSet needs room for only one there."""
    result, pod = failures.workloads[helped]
    cluster = result.session.cluster
    row = cluster.nodes.row_of.get(cut.node)
    if row is None or pod.record is None:
        return 0
    column = cluster.resources.names.index(cut.resource)
    free = int(cluster.nodes.allocatable[row, column] - cluster.usage.requested[row, column])
    count = 1 if helped.kind == "DaemonSet" else sum(other.workload == helped for other in result.pending)
    return count * pod.record.pod_class.requests.get(cut.resource, 0) - free


def _taken_by_rivals(helped: WorkloadKey, cut: RequestCut, before: Failures, after: Failures) -> int:
    """Return what the pods of third workloads request that get onto the cut's node only because of the cut."""
    were_placed = {pod.name for pod in before.results[0].tasks if pod.node == cut.node}
    rivals = (pod for pod in after.results[0].tasks if pod.node == cut.node and pod.name not in were_placed)
    records = (pod.record for pod in rivals if pod.workload not in (helped, cut.workload))
    return sum(record.pod_class.requests.get(cut.resource, 0) for record in records if record)


def _cut_steps(helped: WorkloadKey, cut: RequestCut, missing: int, definitions: Definitions) -> Iterator[ChangeStep]:
    """Yield the cut, and then the same with a rollout that needs no room for a further pod."""
    neighbor = cut.workload
    template = _template(neighbor, definitions)
    amount = cut.request - ceil(missing / cut.pod_count)
    if cut.resource == "memory":
        amount -= amount % _MEBIBYTE
    if template is None or not 0 < amount < cut.request:
        return
    operations = in_template(neighbor, lower_request_patch(cut.spec, template, cut.resource, amount))
    if not operations:
        return
    target = Reference(*neighbor)
    quantity = quantity_text(cut.resource, amount)
    percent = max(1, round(100 * (1 - amount / cut.request)))
    warning = f"That is {percent}% less than {amount_phrase(cut.resource, cut.request)}, so check actual usage."
    step = ChangeStep(
        FixKind.REQUEST,
        f"If {title(neighbor)} can do with less, lower its {cut.resource} request to {quantity}",
        changes=tuple(patch_changes(target, operations, definitions)),
        risk=risk_of_reduction(cut.request, amount),
        consequence=join_sentences(warning, _restart_warning([neighbor], definitions)),
        is_last_resort=True,
        workloads=frozenset([helped]),
    )
    yield step
    if neighbor.kind == "Deployment" and value_at(definitions.document(target), "/spec/strategy/type") != "Recreate":
        changes = patch_changes(target, [*operations, *without_surge(target).operations], definitions)
        yield replace(step, text=f"{step.text}, and set maxSurge: 0 and maxUnavailable: 1", changes=tuple(changes))


def _restart_warning(keys: Sequence[WorkloadKey], definitions: Definitions) -> str:
    """Warn that an edit restarts live workloads. Their owners may count on PDBs, which limit only evictions."""
    live_keys = [key for key in keys if definitions.file_of(Reference(*key)) is None]
    if not live_keys:
        return ""
    pdb_names = set()
    for key in live_keys:
        labels = value_at(_template(key, definitions), "/metadata/labels") or {}
        for pdb in definitions.cluster.all(PodDisruptionBudget):
            if pdb.namespace == key.namespace and lenient_selector(pdb.spec.selector).matches(labels):
                pdb_names.add(pdb.full_name)
    if not pdb_names:
        return "The rollout restarts its pods."
    return f"The rollout restarts its pods, regardless of PDB {format_names(sorted(pdb_names), 2)}."


def _trial(step: ChangeStep, trials: Trials, failures: Failures) -> Failures | None:
    return trials.attempt(failures.simulations, (*failures.steps, step)) if trials.runs_left else None


def _spares(neighbors: set[WorkloadKey], trial: Failures) -> bool:
    """Return whether the neighbors that a step edits keep all their pods. The question may not ask about those."""
    for result in trial.results:
        blocked = {pod.workload for pod in result.unscheduled} | {each.workload for each in result.stuck_rollouts}
        if blocked & neighbors:
            return False
    return True


def _template(key: WorkloadKey, definitions: Definitions, kinds: Sequence[str] = _ROLLING_KINDS) -> Any:
    """Return a workload's pod template, if the input has it and an edit of it rolls out and lasts."""
    live_object = definitions.live_object(Reference(*key))
    if key.kind not in kinds or (live_object and live_object.metadata.controller):
        return None
    return value_at(definitions.document(Reference(*key)), pointer(*template_path(key.kind)))
