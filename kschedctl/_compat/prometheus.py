"""Released functions that derived the pods of the Prometheus Operator, which rows describe now."""

from __future__ import annotations

from collections.abc import Iterator

from kschedctl.sources.custom_workloads import built_in_rules
from kschedctl.sources.embedded_template import EmbeddedTemplate
from kschedctl.sources.operators.custom_field import CustomField


def prometheus(resource: CustomField) -> Iterator[EmbeddedTemplate]:
    """Yield the StatefulSets of a Prometheus or an Alertmanager."""
    return built_in_rules()["monitoring.coreos.com", resource["kind"].text()][0].pod_templates(resource.value)


alertmanager = prometheus
