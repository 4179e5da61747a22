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


def extract_facts(objects: Sequence[TopLevel], result: Mapping[str, Any]) -> PassFacts:
    """Return the facts of a result in the recorded format."""
    app_by_pod = {
        o.full_name: f"{o.namespace}/{o.metadata.labels.get('app', o.name)}"
        for o in objects
        if isinstance(o, Pod)
    }
    facts: PassFacts = {}
    per_app: dict[tuple[str, str], Counter[Any]] = defaultdict(Counter)
    reported = []
    for number, (pods, zone, details) in enumerate(_outcomes(objects, result)):
        for pod in pods:
            reported.append(pod)
            facts.update(((kind, pod), value) for kind, value in details.items())
            app = app_by_pod.get(pod, pod)
            per_app["appOutcomes", app][details["outcome"]] += 1
            if details["outcome"] in ("new", "existing"):
                per_app["appPerNode", app][number] += 1
                per_app["appPerZone", app][zone] += 1
    for (kind, app), counts in per_app.items():
        facts[kind, app] = dict(counts) if kind == "appOutcomes" else sorted(counts.values())
    claims = result.get("nodeClaims", ())
    return facts | {
        ("pods", "all"): sorted(reported),
        ("nodeClaims", "all"): dict(Counter(claim["nodePool"] for claim in claims)),
        ("price", "all"): round(sum(claim["cheapest"]["price"] for claim in claims), 6),
    }


def stable_facts(objects: Sequence[TopLevel], record: Mapping[str, Any]) -> PassFacts:
    """Return the expected facts that held in every recorded run."""
    varying = {(kind, subject) for kind, subjects in record.get("varies", {}).items() for subject in subjects}
    variants = [extract_facts(objects, variant) for variant in record.get("variants", ())]
    return {
        key: value
        for key, value in extract_facts(objects, record["expected"]).items()
        if key not in varying and all(variant.get(key) == value for variant in variants)
    }


def group_by_decision(
    keys: Iterable[tuple[str, str]], facts: PassFacts
) -> dict[tuple[str, str], dict[str, Any]]:
    """Group some facts into what a report counts: one decision per pod, and one for the totals of the pass."""
    decisions: dict[tuple[str, str], dict[str, Any]] = defaultdict(dict)
    for kind, subject in keys:
        if subject == "all" or kind.startswith("app"):
            decisions["provisioning totals", "all"][f"{kind} of {subject}"] = facts.get((kind, subject))
        else:
            decisions["provisioning", subject][kind] = facts.get((kind, subject))
    return dict(decisions)


def _outcomes(
    objects: Sequence[TopLevel], result: Mapping[str, Any]
) -> Iterator[tuple[Sequence[str], str | None, dict[str, Any]]]:
    """Yield the pods that share an outcome, their zone if it is decided, and the outcome's details."""
    for claim in result.get("nodeClaims", ()):
        requirements = {
            key: {**r, "values": sorted(r.get("values", ()))} for key, r in claim["requirements"].items()
        }
        zones = requirements.pop(ZONE, {})
        details = {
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
        yield claim["pods"], zones["values"][0] if is_decided else None, details
    zone_by_node = {o.name: o.metadata.labels.get(ZONE) for o in objects if isinstance(o, Node | NodeClaim)}
    for node, pods in result.get("existing", {}).items():
        yield pods, zone_by_node.get(node), {"outcome": "existing", "node": node}
    for pod, error in result.get("errors", {}).items():
        yield [pod], None, {"outcome": "error", "reasons": sorted(set(error["reasons"]))}
    yield list(result.get("ignored", ())), None, {"outcome": "ignored"}
