"""Placeholder pods reserve capacity and do no work. Their negative priority lets other pods preempt them.

Batch jobs can have a negative priority too, so a placeholder needs a second sign.
"""

from __future__ import annotations

import re
from typing import Final

from kschedctl.objects.pod import PodSpec
from kschedctl.products.fact import ProductFact


class PlaceholderSign(ProductFact, frozen=True):
    """A `pattern` that matches a part of a placeholder's PriorityClass name, or of all its images."""

    pattern: str


_KUBERNETES_GUIDE: Final = "https://kubernetes.io/docs/tasks/administer-cluster/node-overprovisioning/"
_AUTOSCALER_FAQ: Final = "https://github.com/kubernetes/autoscaler/blob/master/cluster-autoscaler/FAQ.md"

PLACEHOLDER_IMAGES: Final = (PlaceholderSign(r"(^|/)pause(-a\w+64)?([:@]|$)", source=_AUTOSCALER_FAQ),)
PLACEHOLDER_CLASSES: Final = (
    PlaceholderSign("over-?provision", source=_AUTOSCALER_FAQ),
    PlaceholderSign("placeholder", source=_KUBERNETES_GUIDE),
)


def is_placeholder(spec: PodSpec) -> bool:
    """Return whether an admitted pod only reserves capacity."""
    if (spec.priority or 0) >= 0:
        return False
    is_idle = all(_has_sign(container.image, PLACEHOLDER_IMAGES) for container in spec.containers)
    return is_idle or _has_sign(spec.priority_class_name, PLACEHOLDER_CLASSES)


def _has_sign(text: str, signs: tuple[PlaceholderSign, ...]) -> bool:
    return any(re.search(sign.pattern, text) for sign in signs)
