"""The earlier name of the release controller."""

from kschedctl.simulation.controllers.release import ReleaseController as HelmController

__all__ = ["HelmController"]
