"""The `onNodes` and `spread` expectations."""

from __future__ import annotations

from collections import Counter
from typing import Final

from kschedctl.objects.reporting.wording import Wording
from kschedctl.objects.text.phrases import format_names, plural
from kschedctl.whatif.changes.targets import find_nodes
from kschedctl.whatif.scenarios.check_results import ExpectationResult, Violation
from kschedctl.whatif.scenarios.context import CheckContext, pod_field
from kschedctl.whatif.scenarios.placement_wording import misplaced_wording, uneven_wording, unlabeled_wording
from kschedctl.whatif.scenarios.registry import MAX_INT32, ExpectationType, count_schema, integer_schema, object_schema
from kschedctl.whatif.scenarios.rule_ids import ExpectationRule
from kschedctl.whatif.scenarios.values import OnNodesExpectation, SpreadExpectation


def _check_on_nodes(index: int, expectation: OnNodesExpectation, context: CheckContext) -> ExpectationResult:
    key = context.workload_key(expectation.workload)
    allowed_nodes = {node.name for node in find_nodes(context.result.api_state, expectation.nodes)}
    misplaced = [pod for pod in context.bound_pods(key) if pod.spec.node_name not in allowed_nodes]
    violations = context.require_scheduled_pods(key)
    if misplaced:
        placements = format_names([f"{pod.full_name} on {pod.spec.node_name}" for pod in misplaced])
        verb = "is" if len(misplaced) == 1 else "are"
        message = f"{plural(len(misplaced), 'pod')} of {key} {verb} not on {expectation.nodes}: {placements}"
        violations.append(
            Violation(
                message,
                key,
                field=pod_field(key, "nodeSelector"),
                amounts={"misplaced": len(misplaced)},
                depends_on_placement=True,
                wording=misplaced_wording(key, expectation.nodes, misplaced),
            )
        )
    title = f"{key} runs only on {expectation.nodes}"
    return ExpectationResult(ExpectationRule.ON_NODES, title, ("onNodes", index), tuple(violations), workload=key)


def _check_spread(expectation_index: int, expectation: SpreadExpectation, context: CheckContext) -> ExpectationResult:
    workload_key = context.workload_key(expectation.workload)
    domain_by_node = context.domains(expectation.topology_key)
    pods = context.bound_pods(workload_key)
    pod_nodes = [pod.spec.node_name for pod in pods]
    pod_count_by_domain = Counter(dict.fromkeys(sorted(domain_by_node.values()), 0))
    pod_count_by_domain.update(domain_by_node[node] for node in pod_nodes if node in domain_by_node)
    placement_text = ", ".join(f"{domain_name} {pod_count}" for domain_name, pod_count in pod_count_by_domain.items())
    no_pod_findings = context.require_scheduled_pods(workload_key)
    violations = no_pod_findings.copy()
    has_rolled = any(rollout.workload == workload_key and rollout.steps > 1 for rollout in context.result.rollouts)

    def violation(text: str, amounts: dict[str, float], wording: Wording) -> Violation:
        field = pod_field(workload_key, "topologySpreadConstraints")
        return Violation(text, workload_key, field=field, amounts=amounts, depends_on_placement=True, wording=wording)

    if unlabeled_nodes := [node for node in pod_nodes if node not in domain_by_node]:
        verb = "is on a node" if len(unlabeled_nodes) == 1 else "are on nodes"
        nodes_text = f": {format_names(sorted(set(unlabeled_nodes)))}" if domain_by_node else ", which no node has"
        violation_text = (
            f"{plural(len(unlabeled_nodes), 'pod')} of {workload_key} {verb} without "
            f"the label {expectation.topology_key}{nodes_text}"
        )
        wording = unlabeled_wording(
            workload_key, expectation.topology_key, unlabeled_nodes, is_label_used=bool(domain_by_node)
        )
        violations.append(violation(violation_text, {"unlabeled": len(unlabeled_nodes)}, wording))
    skew = max(pod_count_by_domain.values(), default=0) - min(pod_count_by_domain.values(), default=0)
    if expectation.max_skew is not None and skew > expectation.max_skew:
        violation_text = (
            f"{workload_key} has a skew of {skew} over {expectation.topology_key}, expected "
            f"at most {expectation.max_skew} ({placement_text})"
        )
        wording = uneven_wording(workload_key, expectation, pods, pod_count_by_domain, has_rolled=has_rolled)
        violations.append(violation(violation_text, {"skew": skew}, wording))
    used_domains = sum(pod_count > 0 for pod_count in pod_count_by_domain.values())
    min_domains = expectation.min_domains
    if domain_by_node and not no_pod_findings and min_domains is not None and used_domains < min_domains:
        violation_text = (
            f"{workload_key} spans {plural(used_domains, 'domain')} of {expectation.topology_key}, "
            f"expected {expectation.min_domains} ({placement_text})"
        )
        wording = uneven_wording(workload_key, expectation, pods, pod_count_by_domain, has_rolled=has_rolled)
        violations.append(violation(violation_text, {"domains": -used_domains}, wording))
    limit_phrases = [f"skew at most {expectation.max_skew}"] if expectation.max_skew is not None else []
    limit_phrases += [f"at least {expectation.min_domains} domains"] if expectation.min_domains is not None else []
    title = f"{workload_key} is spread over {expectation.topology_key}, {', '.join(limit_phrases)}"
    field = "spread", expectation_index
    return ExpectationResult(ExpectationRule.SPREAD, title, field, tuple(violations), workload=workload_key)


ON_NODES: Final = ExpectationType[tuple[OnNodesExpectation, ...]](
    rule="on-nodes",
    failure="pods run on unexpected nodes",
    key="onNodes",
    description="Pods run on the expected nodes.",
    schema={
        "type": "array",
        "minItems": 1,
        "description": "All pods of a workload must run on the selected nodes.",
        "items": object_schema(
            required=["workload", "nodes"], workload={"$ref": "#/$defs/workload"}, nodes={"$ref": "#/$defs/nodes"}
        ),
    },
    parse=lambda items, _: tuple(OnNodesExpectation(item["workload"], item["nodes"]) for item in items),
    check=lambda items, context: [_check_on_nodes(i, item, context) for i, item in enumerate(items)],
    next_step="Restrict the workload to the expected nodes with a nodeSelector or node affinity",
    attributes=("on_nodes",),
    order=40,
    reads_placement=True,
)


SPREAD: Final = ExpectationType[tuple[SpreadExpectation, ...]](
    rule="spread",
    failure="pods are not spread as expected",
    key="spread",
    description="Pods are spread as expected.",
    schema={
        "type": "array",
        "minItems": 1,
        "description": "The pods of a workload must be spread over the values of a node label.",
        "items": object_schema(
            required=["workload", "over"],
            min_properties=3,
            workload={"$ref": "#/$defs/workload"},
            over={
                "type": "string",
                "minLength": 1,
                "description": "The node label to use as the topology key.",
                "examples": ["topology.kubernetes.io/zone"],
            },
            maxSkew=count_schema("The maximum difference in pod count between two domains, including empty domains."),
            minDomains=integer_schema(1, MAX_INT32, "The minimum number of domains that run a pod."),
        ),
    },
    parse=lambda items, _: tuple(
        SpreadExpectation(item["workload"], item["over"], item.get("maxSkew"), item.get("minDomains"))
        for item in items
    ),
    check=lambda items, context: [_check_spread(i, item, context) for i, item in enumerate(items)],
    next_step="Check the workload's topologySpreadConstraints, and that each domain has free capacity",
    attributes=("spread",),
    order=50,
    reads_placement=True,
)
