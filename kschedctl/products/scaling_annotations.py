"""The annotations that change what a KEDA ScaledObject does."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final

from kschedctl.objects.workload_autoscalers import KEDA_PAUSED
from kschedctl.products.fact import ProductFact


class ScalingSwitch(ProductFact, frozen=True):
    """A boolean annotation on an autoscaler."""

    key: str

    def is_on(self, annotations: Mapping[str, str]) -> bool:
        """Follow getBoolAnnotation, for which a value that is not a boolean means true."""
        return annotations.get(self.key, "false").lower() not in ("false", "f", "0")


_EXECUTOR: Final = "kedacore/keda v2.20.2: apis/keda/v1alpha1/scaledobject_types.go"
PAUSED: Final = ScalingSwitch(KEDA_PAUSED, source=_EXECUTOR)
PAUSED_SCALE_IN: Final = ScalingSwitch("autoscaling.keda.sh/paused-scale-in", source=_EXECUTOR)
PAUSED_SCALE_OUT: Final = ScalingSwitch("autoscaling.keda.sh/paused-scale-out", source=_EXECUTOR)
FORCED_ACTIVATION: Final = ScalingSwitch("autoscaling.keda.sh/force-activation", source=_EXECUTOR)
SCALING_SWITCHES: Final = (PAUSED, PAUSED_SCALE_IN, PAUSED_SCALE_OUT, FORCED_ACTIVATION)
