"""Autoscalers that the cluster shows to be of no help: their node has come in vain, or they do not work."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final

from msgspec.structs import replace

from kschedctl.autoscaling.results import UnusableNode, pool_title
from kschedctl.causes.base import BlockCause, FixOrder, Remark, named
from kschedctl.causes.facts import PodFacts
from kschedctl.causes.naming import kubectl_command
from kschedctl.causes.pools.scale_up import NODE_CHANGES
from kschedctl.causes.steps.kinds import FixKind
from kschedctl.objects.report_object import NamedObject, Setting

_OBSTACLES: Final = {
    "size": "is too small",
    "resource": "lacks a resource that it requests",
    "port": "already uses its host port",
    "taint": "has a taint that it does not tolerate",
    "startup": "still has its startup taint",
    "label": "lacks a label that it selects",
    "volume": "cannot reach its volume",
}
_HINTS: Final = {
    "size": "Require a larger instance type in {pool}, or lower the requests",
    "resource": "Check the instance type and the device plugin of the nodes of {pool}",
    "port": "Remove the pod's hostPort, or use another one",
    "taint": "Remove that taint from new nodes of {pool}. If it is intended, declare it there for the autoscaler",
    "startup": "Check the agent that should remove that taint from new nodes of {pool}",
    "label": "Make new nodes of {pool} register with the labels that the autoscaler expects of them",
    "volume": "Split {pool} by zone, so that the autoscaler can choose the volume's zone",
}


class NewNodeUnusable(BlockCause, frozen=True, kw_only=True):
    """An autoscaler has added a node for the pod, which does not fit there."""

    code: str = "NodePool"
    is_decisive: bool = True
    fix_order: FixOrder = FixOrder.HINT_THEN_TESTED
    rules_out: frozenset[str] = NODE_CHANGES
    autoscaler: str
    pool: str
    node: UnusableNode

    def text(self) -> str:
        """See `BlockCause.text`."""
        return f"the node that {self.autoscaler} has added for it {_OBSTACLES[self.node.obstacle]}"

    def details(self) -> Iterator[Remark]:
        """See `BlockCause.details`."""
        yield Remark("UnusableNode", f"the pod does not fit on {self.node.name}, because {self.node.text}")
        yield Remark("NoScaleUp", "waiting for another such node does not help")

    def summary(self) -> str:
        """See `BlockCause.summary`."""
        return f"{pool_title(self.autoscaler, self.pool)} adds nodes on which the pod does not fit"

    def key(self) -> str:
        """See `BlockCause.key`."""
        return f"{self.summary()}: {self.node.obstacle}"

    def hint(self) -> str:
        """See `BlockCause.hint`."""
        return _HINTS[self.node.obstacle].format(pool=pool_title(self.autoscaler, self.pool))

    def own_settings(self) -> Iterator[Setting]:
        """See `BlockCause.own_settings`."""
        return iter(self.node.settings)


def unusable_new_node(facts: PodFacts) -> NewNodeUnusable | None:
    """Detect a scale-up that has not helped."""
    for reason in facts.pool_reasons:
        if node := reason.unusable_node:
            # A pod that tolerates a startup taint would start before its node works.
            kinds = NODE_CHANGES | {FixKind.TOLERATION} if node.obstacle == "startup" else NODE_CHANGES
            return NewNodeUnusable(rules_out=kinds, autoscaler=reason.autoscaler, pool=reason.pool, node=node)
    return None


class AutoscalerDown(Remark, frozen=True, kw_only=True):
    """An autoscaler that could add a node for the pod does not work."""

    autoscaler: str
    deployment: NamedObject | None


def with_outage(cause: BlockCause, facts: PodFacts) -> BlockCause:
    """Put the repair of an autoscaler first, since a node that is added by hand helps only once."""
    for reason in () if cause.is_decisive else facts.pool_reasons:
        if (outage := reason.outage) is None or (deployment := outage.deployment) == named(facts.workload):
            continue
        hint = f"Get {reason.autoscaler} running again"
        if outage.is_stuck_starting:
            hint = f"Read the logs of {reason.autoscaler}, and check its version and its permissions"
        state = "is not working"
        if outage.has_no_groups:
            state = "has found no node group"
            hint = "Turn on autoscaling for the pod's node pool at the cloud provider"
            if deployment:
                hint = (
                    "Give the node groups the cloud tags that --node-group-auto-discovery names, "
                    "and check the autoscaler's region"
                )
        commands = []
        if deployment:
            verb = "logs" if outage.is_stuck_starting else "describe"
            commands.append(kubectl_command(verb, f"deployment/{deployment.name}", namespace=deployment.namespace))
        remark = AutoscalerDown(
            "AutoscalerDown",
            "",
            hint,
            commands=tuple(commands),
            reason=f"it needs a new node, but {reason.autoscaler} {state}",
            autoscaler=reason.autoscaler,
            deployment=deployment,
        )
        return replace(cause, fix_order=FixOrder.HINT_THEN_TESTED, after_hint="").with_remarks(remark)
    return cause
