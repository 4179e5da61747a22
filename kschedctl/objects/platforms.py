"""The objects in which managed platforms expose their scheduler."""

from __future__ import annotations

from kschedctl.objects.meta import KubeObject, TopLevel


class OpenShiftSchedulerSpec(KubeObject, frozen=True):
    """`spec` of an OpenShift Scheduler."""

    profile: str = ""
    default_node_selector: str = ""

    unread_fields = "mastersSchedulable policy profileCustomizations"


class OpenShiftScheduler(TopLevel, frozen=True):
    """config.openshift.io/v1 Scheduler. Only the one named `cluster` takes effect."""

    spec: OpenShiftSchedulerSpec = OpenShiftSchedulerSpec()


class AksSchedulerSpec(KubeObject, frozen=True):
    """`spec` of an AKS SchedulerConfiguration."""

    raw_config: str = ""


class AksScheduler(TopLevel, frozen=True):
    """aks.azure.com/v1alpha1 SchedulerConfiguration. Only the one named `upstream` takes effect."""

    spec: AksSchedulerSpec = AksSchedulerSpec()


def selector_labels(selector: str) -> dict[str, str]:
    """Parse a namespace's node selector, such as `a=b,c=d`."""
    label_pairs = (term.partition("=") for term in selector.split(",") if term.strip())
    return {key.strip(): value.strip() for key, _, value in label_pairs}
