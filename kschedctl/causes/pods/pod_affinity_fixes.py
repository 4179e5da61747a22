"""Fixes for the pod's own inter-pod affinity and anti-affinity."""

from __future__ import annotations

from collections.abc import Iterator
from itertools import combinations, islice
from typing import Final

from kschedctl.causes.steps.candidate import CandidateStep, CandidateSteps
from kschedctl.causes.steps.context import FixContext
from kschedctl.causes.steps.costs import COSTS, cheapest_first
from kschedctl.causes.steps.edits import ObjectPatch, PodPatch, Reference
from kschedctl.causes.steps.kinds import FixKind
from kschedctl.objects.constraints import PodAffinityTerm
from kschedctl.objects.core import Namespace
from kschedctl.objects.json_patch import add_labels, add_op, add_with_parents, remove_op
from kschedctl.objects.phrases import format_names
from kschedctl.objects.selectors import SelectorError, lenient_selector, parse_label_selector
from kschedctl.objects.similar_names import closest_name, is_similar
from kschedctl.objects.well_known import HOSTNAME, REGION, ZONE
from kschedctl.scheduler.cache.arrays import Ints
from kschedctl.scheduler.plugins.explanations.formatting import selector_text

_REQUIRED: Final = "requiredDuringSchedulingIgnoredDuringExecution"
_PREFERRED: Final = "preferredDuringSchedulingIgnoredDuringExecution"
_KINDS: Final = (("podAffinity", "pod affinity"), ("podAntiAffinity", "pod anti-affinity"))
_MAX_COMBINATIONS: Final = 12


def pod_affinity_fixes(context: FixContext, node_rows: Ints) -> Iterator[CandidateSteps]:
    """Make required terms preferred or change their topology key, fewest terms first."""
    term_fixes = list(_fixes_per_term(context))
    for term_count in range(1, len(term_fixes) + 1):
        for chosen_term_fixes in combinations(term_fixes, term_count):
            yield from islice(cheapest_first(chosen_term_fixes, COSTS), _MAX_COMBINATIONS)


def _fixes_per_term(context: FixContext) -> Iterator[list[CandidateSteps]]:
    """Yield the candidates for each required term."""
    affinity = context.spec.affinity
    if affinity is None:
        return
    for (affinity_field, rule_name), affinity_rules in zip(
        _KINDS, (affinity.pod_affinity, affinity.pod_anti_affinity), strict=True
    ):
        for term_index, term in enumerate(affinity_rules.required if affinity_rules else ()):
            term_path = ("spec", "affinity", affinity_field, _REQUIRED, term_index)
            rule_text = f"{rule_name} {_selector_phrase(term)}"
            current_key = term.topology_key
            fix_text = f"Make the {rule_text} over {current_key} preferred"
            preferred_term = {
                "weight": 100,
                "podAffinityTerm": context.document["spec"]["affinity"][affinity_field][_REQUIRED][term_index],
            }
            add_preferred = add_with_parents(context.document, preferred_term, *term_path[:3], _PREFERRED, "-")
            make_preferred = CandidateStep(
                FixKind.AFFINITY_DROP, fix_text, (PodPatch((remove_op(*term_path), add_preferred)),)
            )
            term_fixes: list[CandidateSteps] = [(make_preferred,)]
            if affinity_field == "podAffinity" and (namespaces := _namespaces_with_matches(context, term)):
                patch = PodPatch((add_op([*term.namespaces, *namespaces], *term_path, "namespaces"),))
                fix_text = f"Add namespace {format_names(namespaces)} to the {rule_text}"
                # Correcting a namespaceSelector, or the label that it reads, comes first.
                kind = FixKind.TYPO if term.namespace_selector is None else FixKind.SETTING
                term_fixes.append(
                    (
                        CandidateStep(
                            kind, fix_text, (patch,), consequence="Pods in that namespace then count as matches."
                        ),
                    )
                )
                term_fixes.extend(_label_namespace(context, term, namespaces[0]))
            for other_key in _other_topology_keys(term.topology_key, wider=affinity_field == "podAffinity"):
                patch = PodPatch((add_op(other_key, *term_path, "topologyKey"),))
                fix_text = f"Change the {rule_text} from {current_key} to {other_key}"
                term_fixes.append((CandidateStep(FixKind.AFFINITY_RELAX, fix_text, (patch,)),))
            yield term_fixes


def _label_namespace(context: FixContext, term: PodAffinityTerm, name: str) -> Iterator[CandidateSteps]:
    """Give the namespace of the matching pods the label of a namespaceSelector that selects no namespace at all."""
    objects = context.cluster.objects
    namespace = objects.find(Namespace, name)
    if namespace is None or term.namespace_selector is None:
        return
    selector = lenient_selector(term.namespace_selector)
    if any(selector.matches(other.metadata.labels) for other in objects.all(Namespace).values()):
        return
    labels = namespace.metadata.labels
    if len(labels) == 1 and namespace.metadata.is_handwritten:
        return  # it has only the default label, so the file does not show the labels of the real namespace
    for key, value in term.namespace_selector.match_labels.items():
        is_typo = is_similar(value, labels[key]) if key in labels else closest_name(key, labels)
        if labels.get(key) == value or is_typo or "kubernetes.io/" in key:
            continue
        text = f"If namespace {name} had the label {key}={value}, restore that label"
        patch = ObjectPatch(Reference("Namespace", "", name), add_labels(namespace, {key: value}))
        note = "NetworkPolicies and webhooks may also select namespaces by that label."
        yield (CandidateStep(FixKind.SETTING, text, (patch,), consequence=note, cost_factor=0.9),)


def _namespaces_with_matches(context: FixContext, term: PodAffinityTerm) -> list[str]:
    """Return the only namespace whose pods a term's selector matches, if the term does not name it."""
    classes = context.cluster.pods.classes
    selector = lenient_selector(term.label_selector)
    pods = (classes[index].pod for index in range(len(classes)))
    namespaces = {pod.namespace for pod in pods if selector.matches(pod.labels)}
    default = [context.pod.namespace] if term.namespace_selector is None else []
    is_searched = not namespaces.isdisjoint(term.namespaces or default)
    return [] if is_searched or len(namespaces) > 1 else list(namespaces)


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
