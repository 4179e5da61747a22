"""DaemonSets that label or initialize nodes."""

from __future__ import annotations

from typing import Final

from kschedctl.products.fact import ProductFact


class NodeLabeler(ProductFact, frozen=True):
    """An agent whose labels start with one of `prefixes`. Its DaemonSet has one of `names` in its name or an image."""

    prefixes: tuple[str, ...]
    names: tuple[str, ...]


NODE_LABELERS: Final = (
    NodeLabeler(
        ("feature.node.kubernetes.io/",),
        ("nfd-worker", "node-feature-discovery"),
        source="kubernetes-sigs/node-feature-discovery v0.19.0: docs/get-started/introduction.md",
    ),
    NodeLabeler(
        # Not all of nvidia.com/gpu.* and nvidia.com/mig.*: the GPU Operator sets gpu.present and mig.config.
        tuple(
            f"nvidia.com/{prefix}"
            for prefix in (
                *("cuda.", "gfd.", "gpu.clique", "gpu.compute.", "gpu.count", "gpu.engines.", "gpu.family"),
                *("gpu.imex-domain", "gpu.machine", "gpu.memory", "gpu.mode", "gpu.multiprocessors", "gpu.product"),
                *("gpu.replicas", "gpu.sharing-strategy", "gpu.slices.", "mig-", "mig.strategy"),
            )
        ),
        ("gpu-feature-discovery",),
        source="NVIDIA/k8s-device-plugin v0.20.0: docs/gpu-feature-discovery/README.md and internal/lm/resource.go",
    ),
)


class NodeInitializer(ProductFact, frozen=True):
    """A controller that removes a taint from all nodes, wherever it runs.

    Attributes:
        taint: The key of that taint.
        names: Its DaemonSet has one of these in its name or an image.
    """

    taint: str
    names: tuple[str, ...]


NODE_INITIALIZERS: Final = (
    NodeInitializer(
        "node.cloudprovider.kubernetes.io/uninitialized",
        ("cloud-controller", "cloud-provider"),
        source="https://kubernetes.io/docs/tasks/administer-cluster/running-cloud-controller/",
    ),
)


class ChainedNetworkPlugin(ProductFact, frozen=True):
    """A CNI plugin that only extends another, so that a node is Ready without it. `name` is in its name or image."""

    name: str


CHAINED_NETWORK_PLUGINS: Final = (
    ChainedNetworkPlugin("istio", source="https://istio.io/docs/setup/additional-setup/cni"),
    ChainedNetworkPlugin("linkerd", source="https://linkerd.io/2/features/cni"),
    ChainedNetworkPlugin("multus", source="https://github.com/aws/amazon-vpc-cni-k8s/pull/2828"),
)
