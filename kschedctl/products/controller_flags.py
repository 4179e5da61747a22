"""The flags of controllers that a simulation follows. Each is an amount or names, and so no credential."""

from __future__ import annotations

import re
from collections.abc import Iterable
from functools import partial
from typing import Final

from kschedctl.objects.apps import Deployment, StatefulSet
from kschedctl.products.fact import ProductFact


class ControllerFlag(ProductFact, frozen=True):
    """One flag.

    Attributes:
        name: Its name, without dashes in front.
        program: A pattern for a container's name and image, joined by a space.
        variable: The environment variable that sets its default, if there is one.
        takes_names: Whether each use adds a field manager. The value then lists them with commas. Redaction drops it.
    """

    name: str
    program: str
    variable: str = ""
    takes_names: bool = False

    def is_read_by(self, name: str, image: str) -> bool:
        """Return whether a container runs its program."""
        return re.search(self.program, f"{name} {image}") is not None

    def value_in(self, workloads: Iterable[object]) -> str:
        """Return its value in the first workload that sets it and is not scaled to 0, or an empty string."""
        running = (
            each for each in workloads if isinstance(each, Deployment | StatefulSet) and each.spec.replicas != 0
        )
        return next(filter(None, ((each.kschedctl_flags or {}).get(self.name) for each in running)), "")


_updater_flag = partial(
    ControllerFlag,
    program="vpa-updater",
    source="https://github.com/kubernetes/autoscaler/tree/master/vertical-pod-autoscaler/pkg/updater",
)
VPA_MIN_REPLICAS: Final = _updater_flag("min-replicas")
VPA_EVICTION_TOLERANCE: Final = _updater_flag("eviction-tolerance")
VPA_UPDATE_THRESHOLD: Final = _updater_flag("pod-update-threshold")
VPA_LIFETIME: Final = _updater_flag("in-recommendation-bounds-eviction-lifetime-threshold")
SYNC_TIMEOUT_FLAG: Final = ControllerFlag(
    "sync-timeout",
    "application-controller .*(argocd|gitops)",
    "ARGOCD_APPLICATION_CONTROLLER_SYNC_TIMEOUT",
    source="https://argo-cd.readthedocs.io/en/stable/operator-manual/server-commands/argocd-application-controller/",
)
_flux_flag = partial(
    ControllerFlag,
    program="kustomize-controller",
    takes_names=True,
    source="fluxcd/kustomize-controller v1.10.3: main.go",
)
OVERRIDE_MANAGER_FLAG: Final = _flux_flag("override-manager")
EARLY_OVERRIDE_FLAG: Final = _flux_flag("override-manager-before-dry-run")
CONTROLLER_FLAGS: Final = (
    *(VPA_MIN_REPLICAS, VPA_EVICTION_TOLERANCE, VPA_UPDATE_THRESHOLD, VPA_LIFETIME),
    SYNC_TIMEOUT_FLAG,
    *(OVERRIDE_MANAGER_FLAG, EARLY_OVERRIDE_FLAG),
)
