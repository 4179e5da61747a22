"""Custom resources whose pods make progress only when all of them run."""

from __future__ import annotations

from typing import Final

from kschedctl.products.fact import ProductFact


class GangKinds(ProductFact, frozen=True):
    """Kinds of distributed job. `role_label` names the role on each pod."""

    kinds: tuple[str, ...]
    role_label: str


GANG_KINDS: Final = (
    GangKinds(
        ("JAXJob", "MPIJob", "PaddleJob", "PyTorchJob", "TFJob", "XGBoostJob"),
        "training.kubeflow.org/replica-type",
        source="kubeflow/trainer v1.9.3: pkg/apis/kubeflow.org/v1/common_types.go",
    ),
    GangKinds(
        ("JobSet",),
        "jobset.sigs.k8s.io/replicatedjob-name",
        source="kubernetes-sigs/jobset v0.12.0: api/jobset/v1alpha2/jobset_types.go",
    ),
)
