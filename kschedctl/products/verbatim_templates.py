"""Custom resources whose operators add no security context to the pod template."""

from __future__ import annotations

from typing import Final

from kschedctl.products.fact import ProductFact


class VerbatimTemplate(ProductFact, frozen=True, kw_only=True):
    """A kind whose pods meet Pod Security admission as they are written."""

    group: str
    kind: str


VERBATIM_TEMPLATES: Final = (
    VerbatimTemplate(
        group="argoproj.io",
        kind="Rollout",
        source="https://github.com/argoproj/argo-rollouts/blob/master/rollout/sync.go",
    ),
    VerbatimTemplate(
        group="jobset.x-k8s.io",
        kind="JobSet",
        source="https://github.com/kubernetes-sigs/jobset/blob/main/pkg/controllers/jobset_controller.go",
    ),
)
