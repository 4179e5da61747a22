"""The node labels that Karpenter knows, and the requirements that it accepts on them."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from kschedctl.objects.go.semantics import parse_int
from kschedctl.objects.name_validation import label_key_problems, label_value_problems
from kschedctl.objects.well_known import BETA_REGION, BETA_ZONE, HOSTNAME, REGION, ZONE

GROUP: Final = "karpenter.sh"
AWS_GROUP: Final = "karpenter.k8s.aws"
NODE_POOL: Final = "karpenter.sh/nodepool"
CAPACITY_TYPE: Final = "karpenter.sh/capacity-type"
REGISTERED: Final = "karpenter.sh/registered"
INITIALIZED: Final = "karpenter.sh/initialized"
ZONE_ID: Final = "topology.k8s.aws/zone-id"
CAPACITY_TYPES: Final = ("reserved", "spot", "on-demand")
"""In the order in which providers prefer them."""
BOUND_OPERATORS: Final = ("Gt", "Lt", "Gte", "Lte")
_OPERATORS: Final = ("In", "NotIn", "Exists", "DoesNotExist", *BOUND_OPERATORS)

NORMALIZED_LABELS: Final = {
    "beta.kubernetes.io/arch": "kubernetes.io/arch",
    "beta.kubernetes.io/os": "kubernetes.io/os",
    "beta.kubernetes.io/instance-type": "node.kubernetes.io/instance-type",
    BETA_ZONE: ZONE,
    BETA_REGION: REGION,
    "topology.ebs.csi.aws.com/zone": ZONE,
}
"""Keys that Karpenter renames in every requirement."""

_AWS_INSTANCE_LABELS: Final = (
    "category family generation size cpu cpu-manufacturer cpu-sustained-clock-speed-mhz memory local-nvme "
    "ebs-bandwidth network-bandwidth hypervisor encryption-in-transit-supported capability-flex tenancy "
    "gpu-name gpu-manufacturer gpu-count gpu-memory accelerator-name accelerator-manufacturer accelerator-count"
)
_AWS_LABELS: Final = (
    "capacity-reservation-id capacity-reservation-type capacity-reservation-interruptible "
    "placement-group-id placement-group-partition nitro-sandbox"
)
WELL_KNOWN_LABELS: Final = frozenset(
    {
        *(NODE_POOL, CAPACITY_TYPE, ZONE_ID, "node.kubernetes.io/windows-build"),
        *NORMALIZED_LABELS.values(),
        *(f"{AWS_GROUP}/instance-{name}" for name in _AWS_INSTANCE_LABELS.split()),
        *(f"{AWS_GROUP}/{name}" for name in _AWS_LABELS.split()),
    }
)
"""The labels that the AWS provider sets. A pod can select any other label only if a NodePool defines it."""


def is_well_known(label_key: str) -> bool:
    """Return whether a new node gets a label from the AWS provider, EKS Auto Mode or the Azure provider."""
    provider_prefixes = ("eks.amazonaws.com/instance-", "karpenter.azure.com/sku-")
    return label_key in WELL_KNOWN_LABELS or label_key.startswith(provider_prefixes)


def is_restricted(label_key: str) -> bool:
    """Return whether neither NodePools nor pods may constrain a label."""
    domain = f".{label_key.rpartition('/')[0]}"
    return label_key == HOSTNAME or (
        label_key not in WELL_KNOWN_LABELS and domain.endswith((f".{GROUP}", f".{AWS_GROUP}"))
    )


def requirement_problem(label_key: str, operator: str, values: Sequence[str]) -> tuple[str, str] | None:
    """Return the invalid field of a requirement and a message, or None (upstream `ValidateRequirement`)."""
    if operator not in _OPERATORS:
        return "operator", f"unsupported value; use one of {', '.join(_OPERATORS)}"
    if key_problems := label_key_problems(label_key):
        return "key", key_problems[0]
    if value_problems := [problem for value in values for problem in label_value_problems(value)]:
        return "values", value_problems[0]
    if operator == "In" and not values:
        return "values", "operator In requires at least one value"
    if operator == "In" and label_key == CAPACITY_TYPE and set(values).isdisjoint(CAPACITY_TYPES):
        return "values", f"unsupported value; use one of {', '.join(CAPACITY_TYPES)}"
    integer_bound = parse_int(values[0]) if len(values) == 1 else None
    if operator in BOUND_OPERATORS and (integer_bound is None or integer_bound < 0):
        return "values", f"must be one non-negative integer for operator {operator}"
    return None
