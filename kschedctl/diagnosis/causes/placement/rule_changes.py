"""The changes to a pod template that may even out its pods. None of them is tested yet."""

from __future__ import annotations

from collections.abc import Iterator

from msgspec import to_builtins

from kschedctl.control_plane.workloads.replica_sets import HASH_LABEL
from kschedctl.diagnosis.causes.placement.uneven import UnevenCause
from kschedctl.diagnosis.causes.pods.replicas_together import placement_step, spread_candidates
from kschedctl.diagnosis.causes.steps.step import ChangeStep
from kschedctl.objects.apps import Deployment, StatefulSet
from kschedctl.objects.patches.json_patch import add_op
from kschedctl.objects.pod import Pod
from kschedctl.whatif.pod_distribution import PodDistribution, SpreadSetting, spread_rules


def rule_changes(
    workload: Deployment | StatefulSet, distribution: PodDistribution, cause: UnevenCause
) -> Iterator[ChangeStep]:
    """Yield the correction of the rule at fault, and then stricter constraints."""
    rule = distribution.rule
    template_paths = [own_rule.path for own_rule in spread_rules(Pod(spec=workload.spec.template.spec))]
    # A rule that a webhook has added to the pods cannot be corrected in the template.
    if rule is not None and rule.path in template_paths:
        key = distribution.topology_key
        if cause.code == "unknown-topology-key":
            yield _set_field(workload, rule, "topologyKey", key, f"Set that topologyKey to {key}")
        elif cause.code == "selector-misses-pods":
            selector = to_builtins(workload.spec.selector)
            yield _set_field(workload, rule, "labelSelector", selector, "Make that labelSelector match the pods")
        elif cause.code == "rollout-counted-old-pods":
            label_keys = [*rule.term.match_label_keys, HASH_LABEL]
            yield _set_field(workload, rule, "matchLabelKeys", label_keys, f"Add {HASH_LABEL} to matchLabelKeys")
    if isinstance(workload, Deployment):
        yield from spread_candidates(workload, distribution.topology_key)


def _set_field(
    workload: Deployment | StatefulSet, rule: SpreadSetting, field: str, value: object, instruction: str
) -> ChangeStep:
    """Return the step that sets one field of a spread constraint or anti-affinity term in the pod template."""
    operation = add_op(value, "spec", "template", "spec", *rule.path, field)
    return placement_step(workload, instruction, [operation], note="That restarts the pods.")
