"""Load balancers that run as pods with host ports."""

from __future__ import annotations

from typing import Final

from kschedctl.products.fact import ProductFact


class HostPortBalancer(ProductFact, frozen=True):
    """A controller that gives each LoadBalancer Service a DaemonSet, with the Service's ports as host ports.

    Attributes:
        name: The product name.
        prefix: The start of the DaemonSets' names.
        name_label: The label with the Service's name, on the DaemonSet and its pods.
        namespace_label: The one with its namespace.
        pool_label: The Service label that narrows the nodes, if the DaemonSets select nodes at all.
    """

    name: str
    prefix: str
    name_label: str
    namespace_label: str
    pool_label: str


HOST_PORT_BALANCERS: Final = (
    HostPortBalancer(
        "ServiceLB",
        "svclb-",
        "svccontroller.k3s.cattle.io/svcname",
        "svccontroller.k3s.cattle.io/svcnamespace",
        "svccontroller.k3s.cattle.io/lbpool",
        source="k3s-io/k3s 0821db5a08: pkg/cloudprovider/servicelb.go, newDaemonSet",
    ),
)
