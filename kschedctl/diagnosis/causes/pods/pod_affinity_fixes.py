"""Propose fixes for the pod's own required pod affinity and anti-affinity.

For example, an anti-affinity allows one replica per zone, and the fourth replica finds only three zones. The
candidates are to make the term preferred, and to allow one replica per node. The caller tests each tuple of steps as a
whole.
"""

from __future__ import annotations

from collections.abc import Iterator
from itertools import combinations, islice
from typing import Any, Final

from kschedctl.control_plane.scheduler.cache.arrays import Ints
from kschedctl.control_plane.scheduler.plugins.explanations.formatting import selector_text
from kschedctl.diagnosis.causes.steps.candidate import CandidateStep, CandidateSteps
from kschedctl.diagnosis.causes.steps.context import FixContext
from kschedctl.diagnosis.causes.steps.costs import COSTS, cheapest_first
from kschedctl.diagnosis.causes.steps.edits import ObjectPatch, PodPatch, Reference
from kschedctl.diagnosis.causes.steps.kinds import FixKind
from kschedctl.objects.constraints import PodAffinityTerm
from kschedctl.objects.core import Namespace
from kschedctl.objects.patches.json_patch import add_labels, add_op, add_with_parents, remove_op, to_document
from kschedctl.objects.pod import Pod
from kschedctl.objects.selectors import SelectorError, lenient_selector, parse_label_selector
from kschedctl.objects.text.similar_names import closest_name, is_similar
from kschedctl.objects.well_known import HOSTNAME, REGION, ZONE

_REQUIRED: Final = "requiredDuringSchedulingIgnoredDuringExecution"
_PREFERRED: Final = "preferredDuringSchedulingIgnoredDuringExecution"
_RULE_NAMES: Final = {"podAffinity": "pod affinity", "podAntiAffinity": "pod anti-affinity"}
_MAX_COMBINATIONS: Final = 12


def pod_affinity_fixes(context: FixContext, node_rows: Ints) -> Iterator[CandidateSteps]:
    """Yield the fixes that change one required term, then the combinations that change two terms, and so on."""
    term_fixes = list(_fixes_per_term(context))
    for term_count in range(1, len(term_fixes) + 1):
        for chosen_term_fixes in combinations(term_fixes, term_count):
            yield from islice(cheapest_first(chosen_term_fixes, COSTS), _MAX_COMBINATIONS)


def _fixes_per_term(context: FixContext) -> Iterator[list[CandidateSteps]]:
    """Yield one list of alternative fixes for each required affinity or anti-affinity term."""
    affinity = context.pod.spec.affinity
    if affinity is None:
        return
    rules_by_field = {"podAffinity": affinity.pod_affinity, "podAntiAffinity": affinity.pod_anti_affinity}
    for field, rules in rules_by_field.items():
        for term_index, term in enumerate(rules.required if rules else ()):
            yield [(step,) for step in _term_fixes(context, field, term_index, term)]


def weaker_anti_affinity(pod: Pod, topology_key: str) -> Iterator[CandidateStep]:
    """Yield the ways to let replicas share a domain of `topology_key`: allow one per node, or make it preferred."""
    for term_index, term in enumerate(pod.spec.anti_affinity.required):
        if term.topology_key == topology_key:
            patch = _topology_key_patch("podAntiAffinity", term_index, HOSTNAME)
            text = f"Set the anti-affinity's topologyKey to {HOSTNAME}"
            note = "Each replica still gets its own node."
            yield CandidateStep(FixKind.AFFINITY_RELAX, text, (patch,), consequence=note)
            patch = preferred_patch(to_document(pod), "podAntiAffinity", term_index)
            yield CandidateStep(FixKind.AFFINITY_DROP, "Make the anti-affinity preferred", (patch,))


def preferred_affinity(pod: Pod) -> Iterator[CandidateStep]:
    """Yield a candidate for each required pod affinity term, which makes that term preferred."""
    rules = pod.spec.affinity.pod_affinity if pod.spec.affinity else None
    for term_index, term in enumerate(rules.required if rules else ()):
        patch = preferred_patch(to_document(pod), "podAffinity", term_index)
        yield CandidateStep(
            FixKind.AFFINITY_DROP, f"Make the pod affinity {_selector_phrase(term)} preferred", (patch,)
        )


def _topology_key_patch(field: str, term_index: int, topology_key: str) -> PodPatch:
    return PodPatch((add_op(topology_key, "spec", "affinity", field, _REQUIRED, term_index, "topologyKey"),))


def preferred_patch(document: Any, field: str, term_index: int) -> PodPatch:
    """Return the patch that moves a required term of a pod's `document` to the preferred ones."""
    rules_path = ("spec", "affinity", field)
    required_terms = document["spec"]["affinity"][field][_REQUIRED]
    preferred_term = {"weight": 100, "podAffinityTerm": required_terms[term_index]}
    add_preferred = add_with_parents(document, preferred_term, *rules_path, _PREFERRED, "-")
    # Without a list index, the command can be a merge patch, which is shorter.
    removed = (_REQUIRED, term_index) if len(required_terms) > 1 else (_REQUIRED,)
    return PodPatch((remove_op(*rules_path, *removed), add_preferred))


def _term_fixes(context: FixContext, field: str, term_index: int, term: PodAffinityTerm) -> Iterator[CandidateStep]:
    """Yield the alternatives for one term: make it preferred, search another namespace, or change its topology key.

    `field` is "podAffinity" or "podAntiAffinity".
    """
    is_affinity = field == "podAffinity"
    term_path = ("spec", "affinity", field, _REQUIRED, term_index)
    rule_text = f"{_RULE_NAMES[field]} {_selector_phrase(term)}"

    patch = preferred_patch(context.document, field, term_index)
    yield CandidateStep(FixKind.AFFINITY_DROP, f"Make the {rule_text} over {term.topology_key} preferred", (patch,))

    namespace = _unsearched_namespace(context, term) if is_affinity else None
    if namespace is not None:
        patch = PodPatch((add_op([*term.namespaces, namespace], *term_path, "namespaces"),))
        fix_text = f"Add namespace {namespace} to the {rule_text}"
        # If the term has a namespaceSelector, correcting that selector or the namespace's label ranks better.
        kind = FixKind.TYPO if term.namespace_selector is None else FixKind.SETTING
        yield CandidateStep(kind, fix_text, (patch,), consequence="Pods in that namespace then count as matches.")
        yield from _label_namespace(context, term, namespace)

    for other_key in _other_topology_keys(term.topology_key, wider=is_affinity):
        patch = _topology_key_patch(field, term_index, other_key)
        fix_text = f"Change the {rule_text} from {term.topology_key} to {other_key}"
        yield CandidateStep(FixKind.AFFINITY_RELAX, fix_text, (patch,))


def _label_namespace(context: FixContext, term: PodAffinityTerm, name: str) -> Iterator[CandidateStep]:
    """Yield steps that give namespace `name` a label for which the term's namespaceSelector asks.

    The label may have been lost if the selector matches no namespace at all. A likely typo is left to other fixes.
    """
    objects = context.cluster.objects
    namespace = objects.find(Namespace, name)
    if namespace is None or term.namespace_selector is None:
        return
    selector = lenient_selector(term.namespace_selector)
    if any(selector.matches(other.metadata.labels) for other in objects.all(Namespace).values()):
        return
    labels = namespace.metadata.labels
    if len(labels) == 1 and namespace.metadata.is_handwritten:
        return  # The manifest has only the default label, so the real namespace's labels are unknown.
    for key, value in term.namespace_selector.match_labels.items():
        is_typo = is_similar(value, labels[key]) if key in labels else closest_name(key, labels)
        if labels.get(key) == value or is_typo or "kubernetes.io/" in key:
            continue
        text = f"If namespace {name} had the label {key}={value}, restore that label"
        patch = ObjectPatch(Reference("Namespace", "", name), add_labels(namespace, {key: value}))
        note = "NetworkPolicies and webhooks may also select namespaces by that label."
        yield CandidateStep(FixKind.SETTING, text, (patch,), consequence=note, cost_factor=0.9)


def _unsearched_namespace(context: FixContext, term: PodAffinityTerm) -> str | None:
    """Return the only namespace with pods that match the term's labelSelector, unless the term already names it."""
    classes = context.cluster.pods.classes
    selector = lenient_selector(term.label_selector)
    pods = (classes[index].pod for index in range(len(classes)))
    namespaces = {pod.namespace for pod in pods if selector.matches(pod.labels)}
    default_namespaces = [context.pod.namespace] if term.namespace_selector is None else []
    is_searched = not namespaces.isdisjoint(term.namespaces or default_namespaces)
    return namespaces.pop() if len(namespaces) == 1 and not is_searched else None


def _other_topology_keys(topology_key: str, *, wider: bool) -> tuple[str, ...]:
    """Return wider topology keys for affinity, or narrower ones for anti-affinity."""
    narrow_to_wide_keys = (HOSTNAME, ZONE, REGION)
    if topology_key not in narrow_to_wide_keys:
        return ()
    index = narrow_to_wide_keys.index(topology_key)
    return narrow_to_wide_keys[index + 1 :] if wider else narrow_to_wide_keys[:index][::-1]


def _selector_phrase(term: PodAffinityTerm) -> str:
    try:
        return f"to {selector_text(parse_label_selector(term.label_selector))}"
    except SelectorError:
        return "with a bad selector"
