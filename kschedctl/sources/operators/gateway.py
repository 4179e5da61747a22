"""Gateway API: a Gateway, whose pods depend on the implementation behind its class."""

from __future__ import annotations

from collections.abc import Iterator
from fnmatch import fnmatchcase

from kschedctl.products.gateway_classes import GATEWAY_IMPLEMENTATIONS
from kschedctl.sources.operators.custom_field import CustomField
from kschedctl.sources.operators.embedded_template import EmbeddedTemplate
from kschedctl.sources.operators.templates import container


def gateway(resource: CustomField) -> Iterator[EmbeddedTemplate]:
    """Yield the proxy of a known class, with no replicas if it needs none. Another class is not evaluated."""
    spec = resource["spec"]
    for row in GATEWAY_IMPLEMENTATIONS:
        if fnmatchcase(spec["gatewayClassName"].text(), row.classes):
            pod = {
                "metadata": {"labels": dict(row.labels)},
                "spec": {"containers": [container(row.container or "proxy", row.resources)]},
            }
            unmodeled = spec["infrastructure"].paths_in_use("parametersRef") if row.container else ()
            yield EmbeddedTemplate(pod, (), int(bool(row.container)), "", is_synthesized=True, unmodeled=unmodeled)
