"""What node autoscalers record. A Warning counts as a failure unless it is known not to concern new nodes."""

from __future__ import annotations

import re
from typing import Any, Final

from kschedctl.products.fact import ProductFact


class AutoscalerEvents(ProductFact, frozen=True):
    """An autoscaler's reporting component, and a pattern for its reasons that are not about launching nodes."""

    component: str
    unrelated: str


AUTOSCALER_EVENTS: Final = (
    AutoscalerEvents(
        "karpenter",
        "Disrupt|Drain|Terminat|Repair|Reboot|Consistency|TaintMissing|Interrupt|Instance(Stopping|Unhealthy)"
        "|ZonalShift",  # it takes away one zone, and launches go on in the others
        source="kubernetes-sigs/karpenter v1.15.2: pkg/events/reason.go; the AWS provider's interruption/events",
    ),
    AutoscalerEvents(
        "cluster-autoscaler",
        "ScaleDown|Cleanup|DeleteUnregistered|PriorityConfigMap",
        source="sigs.k8s.io/cluster-autoscaler v0.0.0-k8s.v1.37.0: pkg/core/, pkg/utils/taints/, pkg/expander/",
    ),
)
AUTOSCALER_COMPONENTS: Final = tuple(row.component for row in AUTOSCALER_EVENTS)


def may_concern_new_nodes(reason: str) -> bool:
    """Return whether an autoscaler's Warning is not known to be about something else."""
    return not any(re.search(row.unrelated, reason) for row in AUTOSCALER_EVENTS)


class KeptNodeEvents(ProductFact, frozen=True):
    """The reasons of the Events that say why an autoscaler does not remove a node."""

    reasons: tuple[str, ...]


KEPT_NODE_EVENTS: Final = KeptNodeEvents(
    ("DisruptionBlocked", "Unconsolidatable", "ConsolidationRejected"),
    source="kubernetes-sigs/karpenter 0756238da5: pkg/events/reason.go",
)
"""NodeRepairBlocked is left out, since it says why pods stay on a broken node."""


class ScaleUpEvent(ProductFact, frozen=True):
    """An Event that announces or refuses a node for a pod, and a pattern for what its message names."""

    reason: str
    pattern: str

    def targets(self, message: str) -> list[Any]:
        """Return the groups of each match."""
        return re.findall(self.pattern, message)


NOMINATION: Final = ScaleUpEvent(
    "Nominated",
    r"\b(nodeclaim|node)/([^\s,]+)",
    source="kubernetes-sigs/karpenter 226646810: pkg/controllers/provisioning/scheduling/events.go",
)
TRIGGERED_SCALE_UP: Final = ScaleUpEvent(
    "TriggeredScaleUp",
    r"\{([^\s{]+) ([0-9]{1,9})->([0-9]{1,9})",
    source="kubernetes/autoscaler d7b4c2b58a: cluster-autoscaler/processors/nodegroupset/nodegroup_set_processor.go",
)

GROUPS_AT_MAXIMUM: Final = ScaleUpEvent(
    "NotTriggerScaleUp",
    r"([0-9]{1,9}) max node group size reached",
    source="kubernetes/autoscaler 1d61950922: cluster-autoscaler/core/scaleup/orchestrator/skippedreasons.go",
)
NO_GROUP_CONSIDERED: Final = ScaleUpEvent(
    "NotTriggerScaleUp",
    r"^pod didn't trigger scale-up[^:]*:\s*$",
    source="kubernetes/autoscaler 0c8653997e: cluster-autoscaler/processors/status/eventing_scale_up_processor.go",
)
"""The message ends with a reason for each node group, so an empty list means that there was none."""
REFUSED_BEFORE_LAUNCH: Final = ScaleUpEvent(
    "FailedScheduling",
    "no instance type has enough resources|instance types exceed limits",
    source="kubernetes-sigs/karpenter 226646810: pkg/controllers/provisioning/scheduling/nodeclaim.go",
)
"""These refusals do not depend on what the cloud has available."""


FAILED_ZONES: Final = ScaleUpEvent(
    "InsufficientCapacityError",
    r"Availability Zone (?:you requested )?\(([\w-]+)\)",
    source="https://github.com/kubernetes-sigs/karpenter/issues/2275",
)
NO_OFFERING_LEFT: Final = ScaleUpEvent(
    "InsufficientCapacityError",
    "all requested instance types were unavailable|requirements filtered out all",
    source="https://github.com/aws/karpenter-provider-aws/issues/5578",
)
"""Karpenter avoids the offerings that have just failed, so an earlier failure may say why none is left."""


class NodeStateTaints(ProductFact, frozen=True):
    """A pattern for the taint keys of starting nodes, and the prefixes of those that the next node need not have."""

    startup: str
    passing: tuple[str, ...]

    def is_startup(self, key: str) -> bool:
        """Return whether an agent is expected to remove a taint."""
        return bool(re.search(self.startup, key, re.IGNORECASE))


NODE_STATE_TAINTS: Final = NodeStateTaints(
    "not-?ready|readiness|startup|ignore-taint|initializ|unregistered",
    ("node.kubernetes.io/", "karpenter.sh/disrupt", "ToBeDeletedByClusterAutoscaler"),
    source="kubernetes-sigs/karpenter 226646810: pkg/scheduling/taints.go",
)


class InstanceTypeRefusal(ProductFact, frozen=True):
    """A pattern in Karpenter's FailedScheduling message, what it means, and the step for NodePool `{pool}`."""

    pattern: str
    meaning: str
    step: str


_SCHEDULING: Final = "kubernetes-sigs/karpenter 226646810: pkg/controllers/provisioning/scheduling"
_REQUIREMENTS: Final = "spec.template.spec.requirements of NodePool {pool}"
EXCEEDS_LIMITS: Final = InstanceTypeRefusal(
    "instance types exceed limits",
    "every instance type exceeds the NodePool's limits",
    "Raise spec.limits of NodePool {pool}",
    source=f"{_SCHEDULING}/scheduler.go",
)
INSTANCE_TYPE_REFUSALS: Final = (
    EXCEEDS_LIMITS,
    InstanceTypeRefusal(
        "no instance type has enough resources|offering had the required resources",
        "no instance type has enough resources for the pod and the DaemonSets",
        f"Lower the pod's requests, or allow a larger instance type in {_REQUIREMENTS}",
        source=f"{_SCHEDULING}/nodeclaim.go",
    ),
    InstanceTypeRefusal(
        "no instance type has the required offering|resources, had a required offering",
        "no instance type is available in the required zone and capacity type",
        f"Allow more zones, capacity types or instance types in {_REQUIREMENTS}",
        source=f"{_SCHEDULING}/nodeclaim.go",
    ),
    InstanceTypeRefusal(
        "instance type",
        "no instance type fits",
        f"Allow instance types that fit the pod in {_REQUIREMENTS}",
        source=f"{_SCHEDULING}/nodeclaim.go",
    ),
)
"""The first match counts."""


def instance_type_refusal(message: str, pool: str) -> InstanceTypeRefusal | None:
    """Classify what Karpenter recorded about one NodePool. Its message has a clause for each."""
    clauses = [clause for clause in message.split("; ") if "instance type" in clause]
    if not clauses:
        return None
    name = re.compile(rf'nodepool(?: In \[|:? "|=){re.escape(pool)}(?![\w.-])', re.IGNORECASE)
    own = [*filter(name.search, clauses), *(clause for clause in clauses if "nodepool" not in clause.lower())]
    rows = (row for clause in own for row in INSTANCE_TYPE_REFUSALS if re.search(row.pattern, clause))
    return next(rows, INSTANCE_TYPE_REFUSALS[-1])
