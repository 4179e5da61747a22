"""Differences between versions of Cluster Autoscaler, which are numbered like Kubernetes."""

from __future__ import annotations

from msgspec import Struct


class AutoscalerBehavior(Struct, frozen=True):
    """The behavior that differs between Cluster Autoscaler versions. The defaults are the newest."""

    least_waste_by_default: bool = True
    system_pods_time_out: bool = True
    estimates_hostname_spread: bool = True
    dra_by_default: bool = True
    removes_at_threshold: bool = True
    supports_on_completion: bool = True

    @classmethod
    def for_minor(cls, minor: int) -> AutoscalerBehavior:
        """Return the facts of version 1.`minor`."""
        return cls(
            least_waste_by_default=minor >= 33,
            system_pods_time_out=minor >= 33,
            estimates_hostname_spread=minor >= 34,
            dra_by_default=minor >= 35,
            removes_at_threshold=minor >= 35,
            supports_on_completion=minor >= 36,
        )
