"""Split the result of a Karpenter pass into facts, so that only those that depend on chance go unchecked."""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Iterable, Iterator, Mapping, Sequence
from typing import Any, TypeAlias

from kschedctl.objects.karpenter import NodeClaim
from kschedctl.objects.meta import TopLevel
from kschedctl.objects.node import Node
from kschedctl.objects.pod import Pod
from kschedctl.objects.well_known import ZONE

PassFacts: TypeAlias = dict[tuple[str, str], Any]
"""Values by kind and subject. The subject is a pod, an `app` label with its namespace, or `all`."""


def extract_facts(objects: Sequence[TopLevel], pass_result: Mapping[str, Any]) -> PassFacts:
    """Return the facts of a result in the recorded format."""
    pod_objects = (obj for obj in objects if isinstance(obj, Pod))
    app_by_pod = {pod.full_name: f"{pod.namespace}/{pod.metadata.labels.get('app', pod.name)}" for pod in pod_objects}
    facts: PassFacts = {}
    counts_by_app: dict[tuple[str, str], Counter[Any]] = defaultdict(Counter)
    reported_pods = []
    for outcome_index, (pods, zone, outcome_details) in enumerate(_outcomes(objects, pass_result)):
        for pod in pods:
            reported_pods.append(pod)
            facts.update(((fact_kind, pod), value) for fact_kind, value in outcome_details.items())
            app = app_by_pod.get(pod, pod)
            counts_by_app["appOutcomes", app][outcome_details["outcome"]] += 1
            if outcome_details["outcome"] in ("new", "existing"):
                counts_by_app["appPerNode", app][outcome_index] += 1
                counts_by_app["appPerZone", app][zone] += 1
    for (fact_kind, app), app_counts in counts_by_app.items():
        facts[fact_kind, app] = dict(app_counts) if fact_kind == "appOutcomes" else sorted(app_counts.values())
    claims = pass_result.get("nodeClaims", ())
    return facts | {
        ("pods", "all"): sorted(reported_pods),
        ("nodeClaims", "all"): dict(Counter(claim["nodePool"] for claim in claims)),
        ("price", "all"): round(sum(claim["cheapest"]["price"] for claim in claims), 6),
    }


def stable_facts(objects: Sequence[TopLevel], golden_record: Mapping[str, Any]) -> PassFacts:
    """Return the expected facts that held in every recorded run."""
    varying = {(kind, subject) for kind, subjects in golden_record.get("varies", {}).items() for subject in subjects}
    variants = [extract_facts(objects, variant) for variant in golden_record.get("variants", ())]
    return {
        key: value
        for key, value in extract_facts(objects, golden_record["expected"]).items()
        if key not in varying and all(variant.get(key) == value for variant in variants)
    }


def group_by_decision(fact_keys: Iterable[tuple[str, str]], facts: PassFacts) -> dict[tuple[str, str], dict[str, Any]]:
    """Group some facts into what a report counts: one decision per pod, and one for the totals of the pass."""
    decisions: dict[tuple[str, str], dict[str, Any]] = defaultdict(dict)
    for fact_kind, subject in fact_keys:
        if subject == "all" or fact_kind.startswith("app"):
            decisions["provisioning totals", "all"][f"{fact_kind} of {subject}"] = facts.get((fact_kind, subject))
        else:
            decisions["provisioning", subject][fact_kind] = facts.get((fact_kind, subject))
    return dict(decisions)


def _outcomes(
    objects: Sequence[TopLevel], pass_result: Mapping[str, Any]
) -> Iterator[tuple[Sequence[str], str | None, dict[str, Any]]]:
    """Yield the pods that share an outcome, their zone if it is decided, and the outcome's details."""
    for claim in pass_result.get("nodeClaims", ()):
        requirements = {
            key: {**requirement, "values": sorted(requirement.get("values", ()))}
            for key, requirement in claim["requirements"].items()
        }
        zones = requirements.pop(ZONE, {})
        outcome_details = {
            "outcome": "new",
            "nodePool": claim["nodePool"],
            "cheapest": claim["cheapest"],
            "requests": {name: amount for name, amount in claim["requests"].items() if amount},
            "zones": zones,
            "requirements": requirements,
            "instanceTypes": sorted(claim["instanceTypes"]),
            "sharesWith": sorted(claim["pods"]),
        }
        is_decided = zones.get("operator") == "In" and len(zones["values"]) == 1
        yield claim["pods"], zones["values"][0] if is_decided else None, outcome_details
    zone_by_node = {obj.name: obj.metadata.labels.get(ZONE) for obj in objects if isinstance(obj, Node | NodeClaim)}
    for node, pods in pass_result.get("existing", {}).items():
        yield pods, zone_by_node.get(node), {"outcome": "existing", "node": node}
    for pod, error in pass_result.get("errors", {}).items():
        yield [pod], None, {"outcome": "error", "reasons": sorted(set(error["reasons"]))}
    yield list(pass_result.get("ignored", ())), None, {"outcome": "ignored"}
