"""Find the running nodes that an autoscaler starts to disrupt because a release changes its settings."""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator

from msgspec import Struct

from kschedctl.control_plane.autoscaling.karpenter.requirements import build_terms
from kschedctl.control_plane.autoscaling.karpenter.settings import preference_policy
from kschedctl.control_plane.autoscaling.results import AutoscalerName
from kschedctl.control_plane.scheduler.cycle.options import SchedulingOptions
from kschedctl.control_plane.scheduler.framework.configuration.duration import parse_duration
from kschedctl.control_plane.workloads.controllers import is_daemon_set_pod, is_static_pod
from kschedctl.objects.apps import Deployment
from kschedctl.objects.karpenter import DO_NOT_DISRUPT, Ec2NodeClass, NodeClaim, NodePool
from kschedctl.objects.meta import TopLevel
from kschedctl.objects.node import Node
from kschedctl.objects.nodes.karpenter_labels import NODE_POOL, is_well_known
from kschedctl.simulation.eviction.disruption_budgets import DisruptionBudgets
from kschedctl.simulation.session import Session
from kschedctl.simulation.simulator import Simulator
from kschedctl.simulation.state.api_state import ApiState
from kschedctl.whatif.disruption.scale_down.blockers import NOT_SIMULATED, BlockerCode, NodeScaleDown
from kschedctl.whatif.disruption.scale_down.check_nodes import check_state, state_after
from kschedctl.whatif.disruption.scale_down.karpenter import KarpenterRules
from kschedctl.whatif.disruption.scale_down.rules import ScaleDownRules
from kschedctl.whatif.disruption.spare_nodes import SpareNodes
from kschedctl.whatif.simulate import SimulationSpec

_Effect = tuple[AutoscalerName, str, str]
_KARPENTER = AutoscalerName.KARPENTER
_SELECTORS = re.compile(r"spec\.\w+Selector(Terms)?")
_HASHED = re.compile(rf"(?!{_SELECTORS.pattern}$|spec\.ipPrefixCount$).+")
"""The fields of an EC2NodeClass whose every change drifts its nodes (upstream `EC2NodeClass.Hash`)."""
_SETTINGS = (BlockerCode.DISABLED, BlockerCode.NODE_POOL_BUDGET)


class DisruptedNodes(Struct):
    """Nodes on which an autoscaler takes the same `action` for the same `cause`, and the pods that it evicts.

    `needed_count` of the nodes stay, because they cannot all be removed.
    """

    autoscaler: AutoscalerName
    action: str
    cause: str
    nodes: list[str]
    pods: list[str]
    needed_count: int = 0


def disrupted_by_release(
    session: Session, options: SchedulingOptions, spec: SimulationSpec, *, expects_removals: bool = False
) -> list[DisruptedNodes]:
    """Compare what the autoscalers do before and after a release. Nodes with no pods to evict do not count.

    With `expects_removals`, neither do the nodes whose removal the simulation has confirmed.
    """
    before = state_after(session, options, SimulationSpec())
    after = state_after(session, options, spec)
    if before is None or after is None:
        return []
    old_results = {result.node: result for result in check_state(before)}
    new_results = check_state(after)
    if _autoscaler_settings(before) != _autoscaler_settings(after):
        # A node that was left out seems removable already, which would hide that the release makes it so.
        removable = (result.node for result in new_results if not result.blockers)
        unproven = _without_proof(session, filter(None, map(old_results.get, removable)))
        simulated_before = _with_simulation(before, unproven)
        kept_nodes = {name for name, result in simulated_before.items() if result.blockers}
        simulated_after = _with_simulation(after, (result for result in new_results if result.node in kept_nodes))
        old_results |= simulated_before
        new_results = [simulated_after.get(result.node, result) for result in new_results]
    needed_nodes = {result.node for result in new_results if result.needed_after_others}
    effects = {
        result.node: effect
        for result in new_results
        if result.node in old_results and (effect := _removal(old_results[result.node], result))
        if not (expects_removals and _is_confirmed_removal(result))
    }
    effects.update(_drifted_nodes(before, after))
    groups: dict[_Effect, DisruptedNodes] = {}
    for node, effect in sorted(effects.items()):
        if pods := [
            pod.full_name for pod in before.pods_on([node]) if not (is_daemon_set_pod(pod) or is_static_pod(pod))
        ]:
            group = groups.setdefault(effect, DisruptedNodes(*effect, [], []))
            group.nodes.append(node)
            group.pods.extend(pods)
            group.needed_count += node in needed_nodes
    return [group for group in groups.values() if group.needed_count < len(group.nodes)]


def _autoscaler_settings(api_state: ApiState) -> object:
    return (
        {pool.name: pool.spec for pool in api_state.all(NodePool)},
        {node_class.name: node_class.spec for node_class in api_state.all(Ec2NodeClass)},
        {obj.full_name: obj.kschedctl_autoscaler for obj in api_state.all(Deployment) if obj.kschedctl_autoscaler},
        preference_policy(api_state.all(Deployment)) == "Ignore",
    )


def _without_proof(session: Session, results: Iterable[NodeScaleDown]) -> Iterator[NodeScaleDown]:
    """Yield the nodes that were left out, unless spare capacity proves that their pods can move.

    Karpenter also takes preferences as rules, and under the Balanced policy it weighs the savings.
    """
    simulator = Simulator.attach(session)
    spare_nodes = SpareNodes(simulator, needs_slack=False)
    for result in (result for result in results if NOT_SIMULATED in result.assumptions):
        pool = simulator.api_state.find(NodePool, result.pool) or NodePool()
        specs = (pod.spec for pod in simulator.api_state.pods_on([result.node]) if not is_daemon_set_pod(pod))
        has_own_rules = result.autoscaler is _KARPENTER and (
            pool.spec.disruption.consolidation_policy == "Balanced"
            or any(spec.affinity or spec.topology_spread_constraints for spec in specs)
        )
        if has_own_rules or not spare_nodes.covers_drain([result.node]):
            yield result


def _with_simulation(api_state: ApiState, results: Iterable[NodeScaleDown]) -> dict[str, NodeScaleDown]:
    """Check again those nodes whose pods were not moved because of the cluster's size."""
    names = (result.node for result in results if NOT_SIMULATED in result.assumptions)
    nodes = [node for name in names if (node := api_state.find(Node, name))]
    return {result.node: result for result in ScaleDownRules(api_state).explain_each(nodes)} if nodes else {}


def _is_confirmed_removal(result: NodeScaleDown) -> bool:
    return not (result.blockers or result.replacement or NOT_SIMULATED in result.assumptions)


def _removal(old: NodeScaleDown, new: NodeScaleDown) -> _Effect | None:
    if old.blockers and not new.blockers:
        verb = "may" if NOT_SIMULATED in new.assumptions else "can"
        return new.autoscaler, f"{verb} {'replace' if new.replacement else 'remove'}", new.allowed_by
    if any(blocker.code in _SETTINGS for blocker in old.blockers) and all(
        blocker.code is BlockerCode.NO_OTHER_NODE and blocker.condition for blocker in new.blockers
    ):
        return new.autoscaler, "may consolidate", new.allowed_by
    return None


def _drifted_nodes(before: ApiState, after: ApiState) -> Iterator[tuple[str, _Effect]]:
    assert before.session is not None
    now = before.session.cluster.looked_at
    old_rules, new_rules = (KarpenterRules(state, DisruptionBudgets(state), now) for state in (before, after))
    already_drifted = {
        claim.status.node_name
        for claim in before.all(NodeClaim)
        if any((condition.type, condition.status) == ("Drifted", "True") for condition in claim.status.conditions)
    }
    for node in before.all(Node):
        if (old := before.find(NodePool, node.metadata.labels.get(NODE_POOL, ""))) is None:
            continue
        if (new := after.find(NodePool, old.name)) is None:
            yield node.name, (_KARPENTER, "will delete", f"NodePool {old.name} is deleted")
            continue
        if node.metadata.annotations.get(DO_NOT_DISRUPT) == "true":
            continue
        budgets = list(new_rules.budget_blockers(new, "Drifted"))
        classes = _node_class(before, old), _node_class(after, new)
        changed = _changed_field(old, new) or _changed_class_field(*classes, _HASHED)
        if not changed and (key := _unmet_requirement(node, new)) and not _unmet_requirement(node, old):
            changed = f"the requirement on {key} of NodePool {new.name}"
        selector = _changed_class_field(*classes, _SELECTORS)
        if (changed or selector) and all(budget.condition for budget in budgets):
            when = f", once {budgets[0].field} allows it" if budgets else f"; {new_rules.budget_text(new, 'Drifted')}"
            cause = f"because {changed} changes" if changed else f"if the new {selector} selects something else"
            yield node.name, (_KARPENTER, "will replace" if changed else "may replace", f"they drift {cause}{when}")
        elif (
            not budgets
            and (node.name in already_drifted or _unmet_requirement(node, new))
            and any(old_rules.budget_blockers(old, "Drifted"))
        ):
            cause = f"they have drifted, and NodePool {new.name} now allows that"
            yield node.name, (_KARPENTER, "will replace", cause)


def _changed_field(old: NodePool, new: NodePool) -> str:
    """Name a changed field that drifts every node of a NodePool (upstream `NodePool.Hash`)."""
    path = next(_changed_paths(old, new, _pool_fields(old), _pool_fields(new)), "")
    return path and f"{path} of NodePool {new.name}"


def _changed_class_field(old: Ec2NodeClass | None, new: Ec2NodeClass | None, paths: re.Pattern[str]) -> str:
    if old is None or new is None:
        return ""
    for path in _changed_paths(old, new, _class_fields(old), _class_fields(new)):
        if paths.fullmatch(path) and not (path == "spec.amiSelectorTerms" and _pins_current_amis(old, new)):
            return f"{path} of EC2NodeClass {new.name}"
    return ""


def _changed_paths(
    old: TopLevel, new: TopLevel, old_fields: dict[str, object], new_fields: dict[str, object]
) -> Iterator[str]:
    """Compare the given fields, and then the digests of the others. Older and redacted snapshots have none."""
    yield from (path for path, value in new_fields.items() if old_fields[path] != value)
    old_digests = old.metadata.kschedctl_digests
    new_digests = new.metadata.kschedctl_digests
    if old_digests is not None and new_digests is not None:
        paths = sorted({*old_digests, *new_digests} - {"spec.amiFamily"})  # an alias implies the family
        yield from (path for path in paths if old_digests.get(path) != new_digests.get(path))


def _pool_fields(pool: NodePool) -> dict[str, object]:
    spec = pool.spec.template.spec
    return {
        "spec.template.metadata.labels": dict(pool.spec.template.metadata.labels),
        "spec.template.spec.taints": set(map(str, spec.taints)),
        "spec.template.spec.startupTaints": set(map(str, spec.startup_taints)),
        "spec.template.spec.nodeClassRef": spec.node_class_ref,
        "spec.template.spec.expireAfter": _duration(spec.expire_after),
        "spec.template.spec.terminationGracePeriod": _duration(spec.termination_grace_period),
    }


def _node_class(state: ApiState, pool: NodePool) -> Ec2NodeClass | None:
    reference = pool.spec.template.spec.node_class_ref
    return state.find(Ec2NodeClass, reference.name) if reference.is_ec2 else None


def _class_fields(node_class: Ec2NodeClass) -> dict[str, object]:
    spec = node_class.spec
    alias = max((term.alias for term in spec.ami_selector_terms), default="")
    return {
        "spec.kubelet": spec.kubelet,
        "spec.blockDeviceMappings": set(spec.block_device_mappings),
        "spec.instanceStorePolicy": spec.instance_store_policy,
        "spec.amiFamily": spec.ami_family.lower() or alias.partition("@")[0],
        "spec.amiSelectorTerms": alias,
    }


def _pins_current_amis(old: Ec2NodeClass, new: Ec2NodeClass) -> bool:
    """Return whether the new terms name the AMIs that are selected now, by their IDs or by their version."""
    terms = new.spec.ami_selector_terms
    amis = old.status.amis
    versions = tuple(f"-{term.alias.partition('@')[2]}" for term in terms if term.alias)
    has_same_ids = {term.id for term in terms} == {ami.id for ami in amis}
    return bool(amis) and (has_same_ids or all(ami.name.endswith(versions) for ami in amis))


def _duration(text: str) -> int | str:
    try:
        return parse_duration(text)
    except ValueError:
        return text


def _unmet_requirement(node: Node, pool: NodePool) -> str:
    """Return a label on which a node fails a NodePool's requirements. An input may omit the provider's labels."""
    labels = node.metadata.labels
    for key, values in build_terms(None, pool.spec.template.spec.requirements):
        if labels[key] not in values if key in labels else not (values.allows_absence or is_well_known(key)):
            return key
    return ""
