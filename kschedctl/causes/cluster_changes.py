"""The detectors that compare the simulated cluster with its input: zones that were lost, and workloads that grew."""

from kschedctl.causes.lost_zones import lost_zone, zone_share
from kschedctl.causes.workload_growth import growth

__all__ = ["growth", "lost_zone", "zone_share"]
