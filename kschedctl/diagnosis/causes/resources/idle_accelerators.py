"""Recognize the pods that leave a node's accelerators idle, because they take its cpu or memory and use none."""

from __future__ import annotations

from kschedctl.objects.pod import PodSpec
from kschedctl.objects.pods.pod_requests import pod_requests
from kschedctl.products.accelerators import names_accelerator


def requested_accelerator(spec: PodSpec) -> str | None:
    """Return the name of an accelerator that a pod requests, such as nvidia.com/gpu."""
    return next((name for name, amount in pod_requests(spec).items() if amount.nano and names_accelerator(name)), None)


def idles_accelerator(holder: PodSpec, pending: PodSpec) -> bool:
    """Return whether a pending pod needs an accelerator, and a pod in its way does not."""
    return bool(requested_accelerator(pending)) and not (requested_accelerator(holder) or holder.resource_claims)
