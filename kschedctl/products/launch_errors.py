"""What the errors of a cloud mean, when an autoscaler quotes them after a failed launch."""

from __future__ import annotations

import re
from typing import Final

from kschedctl.products.fact import ProductFact


class CloudLaunchError(ProductFact, frozen=True):
    """A pattern for an error, its meaning as a clause, and the step for `{pool}`."""

    pattern: str
    meaning: str
    step: str

    def quoted_in(self, message: str) -> str:
        """Return a message from the word with this error onward."""
        match = re.search(rf"\w*(?:{self.pattern}).*", message, re.IGNORECASE)
        return match[0] if match else message


_AWS: Final = "aws/karpenter-provider-aws 0237bad7d7: pkg/errors/errors.go"
LAUNCH_ERRORS: Final = (
    CloudLaunchError(
        "VcpuLimitExceeded|MaxSpotInstanceCountExceeded|MaxFleetCountExceeded|Quota.?Exceeded"
        "|OperationNotAllowed.{0,200}quota",  # Azure/AKS#1184
        "a quota of the cloud account is used up",
        "Ask the cloud provider to raise that quota, or let {pool} use instances that count against another",
        source=_AWS,
    ),
    CloudLaunchError(
        "InsufficientFreeAddressesInSubnet",
        "its subnet has no free IP address",
        "Give {pool} another subnet, or free IP addresses in this one",
        source=_AWS,
    ),
    CloudLaunchError(
        "AMIAuthorizationFailure|Not authorized for images",
        "the cloud account may not use its machine image",
        "Share that image with the account, or select another for {pool}",
        source=_AWS,
    ),
    CloudLaunchError(
        "Unauthorized|AccessDenied|AuthFailure|SpotSLRCreationFailed",
        "the cloud denies the autoscaler a permission",
        "Grant the autoscaler's cloud role the permission that the error or its logs name",
        source=_AWS,
    ),
    CloudLaunchError(
        # The provider appends `aws-error-code=UnfulfillableCapacity` to other errors too. The last code is GCE's
        # (ErrorCodeResourcePoolExhausted in Cluster Autoscaler).
        "InsufficientInstanceCapacity|(?<!aws-error-code=)UnfulfillableCapacity|ReservationCapacityExceeded"
        "|RESOURCE_POOL_EXHAUSTED",
        "the cloud is out of capacity for its instance types",
        "Allow more instance types, zones or capacity types in {pool}, or wait until the cloud has capacity again",
        source=_AWS,
    ),
)
"""The first match counts. Karpenter reports quotas and full subnets as InsufficientCapacityError too."""


def launch_error_of(recorded_text: str) -> CloudLaunchError | None:
    """Classify the reason and message that an autoscaler recorded."""
    return next((row for row in LAUNCH_ERRORS if re.search(row.pattern, recorded_text, re.IGNORECASE)), None)
