"""The `onNodes` and `spread` expectations."""

from __future__ import annotations

from collections import Counter
from typing import Final

from kschedctl.objects.phrases import format_names, plural
from kschedctl.whatif.changes.targets import find_nodes
from kschedctl.whatif.scenarios.check_results import ExpectationResult, ExpectationRule, Violation
from kschedctl.whatif.scenarios.context import CheckContext, pod_field
from kschedctl.whatif.scenarios.registry import MAX_INT32, ExpectationType, count_schema
from kschedctl.whatif.scenarios.values import OnNodesExpectation, SpreadExpectation


def _check_on_nodes(index: int, wanted: OnNodesExpectation, context: CheckContext) -> ExpectationResult:
    key = context.workload_key(wanted.workload)
    allowed = {node.name for node in find_nodes(context.result.api_state, wanted.nodes)}
    misplaced = {name: node for name, node in context.nodes_by_pod(key).items() if node not in allowed}
    findings = context.require_scheduled_pods(key)
    if misplaced:
        details = format_names([f"{name} on {node}" for name, node in misplaced.items()])
        verb = "is" if len(misplaced) == 1 else "are"
        text = f"{plural(len(misplaced), 'pod')} of {key} {verb} not on {wanted.nodes}: {details}"
        findings.append(Violation(text, key, field=pod_field(key, "nodeSelector")))
    title = f"{key} runs only on {wanted.nodes}"
    return ExpectationResult(ExpectationRule.ON_NODES, title, ("onNodes", index), tuple(findings))


def _check_spread(index: int, wanted: SpreadExpectation, context: CheckContext) -> ExpectationResult:
    key = context.workload_key(wanted.workload)
    domain = context.domains(wanted.topology_key)
    on = context.nodes_by_pod(key).values()
    counts = Counter(dict.fromkeys(sorted(domain.values()), 0))
    counts.update(domain[node] for node in on if node in domain)
    details = ", ".join(f"{value} {count}" for value, count in counts.items())
    empty = context.require_scheduled_pods(key)
    findings = empty.copy()
    if outside := [node for node in on if node not in domain]:
        verb = "is on a node" if len(outside) == 1 else "are on nodes"
        which = f": {format_names(sorted(set(outside)))}" if domain else ", which no node has"
        text = f"{plural(len(outside), 'pod')} of {key} {verb} without the label {wanted.topology_key}{which}"
        findings.append(Violation(text, key, field=pod_field(key, "topologySpreadConstraints")))
    skew = max(counts.values(), default=0) - min(counts.values(), default=0)
    if wanted.max_skew is not None and skew > wanted.max_skew:
        text = f"{key} has a skew of {skew} over {wanted.topology_key}, expected at most {wanted.max_skew} ({details})"
        findings.append(Violation(text, key, field=pod_field(key, "topologySpreadConstraints")))
    used = sum(count > 0 for count in counts.values())
    if domain and not empty and wanted.min_domains is not None and used < wanted.min_domains:
        text = (
            f"{key} spans {plural(used, 'domain')} of {wanted.topology_key}, "
            f"expected {wanted.min_domains} ({details})"
        )
        findings.append(Violation(text, key, field=pod_field(key, "topologySpreadConstraints")))
    limits = [f"skew at most {wanted.max_skew}"] if wanted.max_skew is not None else []
    limits += [f"at least {wanted.min_domains} domains"] if wanted.min_domains is not None else []
    title = f"{key} is spread over {wanted.topology_key}, {', '.join(limits)}"
    return ExpectationResult(ExpectationRule.SPREAD, title, ("spread", index), tuple(findings))


ON_NODES: Final = ExpectationType[tuple[OnNodesExpectation, ...]](
    rule="on-nodes",
    key="onNodes",
    description="Pods run on the expected nodes.",
    schema={
        "type": "array",
        "minItems": 1,
        "description": "All pods of a workload must run on the selected nodes.",
        "items": {
            "type": "object",
            "required": ["workload", "nodes"],
            "additionalProperties": False,
            "properties": {"workload": {"$ref": "#/$defs/workload"}, "nodes": {"$ref": "#/$defs/nodes"}},
        },
    },
    parse=lambda items, _: tuple(OnNodesExpectation(item["workload"], item["nodes"]) for item in items),
    check=lambda items, context: [_check_on_nodes(i, item, context) for i, item in enumerate(items)],
    next_step="Restrict the workload to the expected nodes with a nodeSelector or node affinity",
    attributes=("on_nodes",),
    order=40,
)


SPREAD: Final = ExpectationType[tuple[SpreadExpectation, ...]](
    rule="spread",
    key="spread",
    description="Pods are spread as expected.",
    schema={
        "type": "array",
        "minItems": 1,
        "description": "The pods of a workload must be spread over the values of a node label.",
        "items": {
            "type": "object",
            "required": ["workload", "over"],
            "minProperties": 3,
            "additionalProperties": False,
            "properties": {
                "workload": {"$ref": "#/$defs/workload"},
                "over": {
                    "type": "string",
                    "minLength": 1,
                    "description": "The node label to use as the topology key.",
                    "examples": ["topology.kubernetes.io/zone"],
                },
                "maxSkew": count_schema(
                    "The maximum difference in pod count between two domains, including empty domains."
                ),
                "minDomains": {
                    "type": "integer",
                    "minimum": 1,
                    "maximum": MAX_INT32,
                    "description": "The minimum number of domains that run a pod.",
                },
            },
        },
    },
    parse=lambda items, _: tuple(
        SpreadExpectation(item["workload"], item["over"], item.get("maxSkew"), item.get("minDomains"))
        for item in items
    ),
    check=lambda items, context: [_check_spread(i, item, context) for i, item in enumerate(items)],
    next_step="Check the workload's topologySpreadConstraints, and that each domain has free capacity",
    attributes=("spread",),
    order=50,
)
