"""The names by which accelerators appear as extended resources, DRA drivers and taint keys."""

from __future__ import annotations

import re
from typing import Final

from kschedctl.products.fact import ProductFact


class Accelerator(ProductFact, frozen=True):
    """A kind of device whose nodes are too costly to suggest for other pods. `pattern` matches a part of its name."""

    pattern: str


ACCELERATORS: Final = (
    Accelerator("gpu", source="NVIDIA/k8s-device-plugin v0.20.0: README.md"),
    Accelerator(r"nvidia\.com/mig", source="NVIDIA/k8s-device-plugin v0.20.0: README.md, MIG_STRATEGY"),
    Accelerator(r"\btpu", source="https://cloud.google.com/kubernetes-engine/docs/concepts/tpus"),
    Accelerator("neuron", source="aws/karpenter-provider-aws v1.14.1: pkg/apis/v1/labels.go"),
    Accelerator("gaudi", source="aws/karpenter-provider-aws v1.14.1: pkg/apis/v1/labels.go"),
)


def names_accelerator(text: str) -> bool:
    """Return whether a text contains the name of an accelerator."""
    return re.search("|".join(row.pattern for row in ACCELERATORS), text) is not None
