"""Read the metrics that autoscaling/v1 keeps in annotations, and those of v2beta1, which have the same form."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any, Final

import msgspec

from kschedctl.sources.parsing.untyped_data import mapping_at, value_at

_PREFIX: Final = "autoscaling.alpha.kubernetes.io/"
_METRIC_LISTS: Final = (
    ("spec", "metrics", "metrics", "target"),
    ("status", "currentMetrics", "current-metrics", "current"),
)


def with_v2_metrics(hpa: Any) -> Any:
    """Return an HPA whose metrics and scale-up rules are in the fields of autoscaling/v2."""
    for section, field, annotation, side in _METRIC_LISTS:
        metrics = value_at(hpa, (section, field)) or _annotation(hpa, annotation)
        if isinstance(metrics, list):
            hpa = _with_field(hpa, section, field, [_v2_metric(metric, side) for metric in metrics])
    # The API server writes this annotation from a Go type without JSON tags.
    if isinstance(rules := value_at(_annotation(hpa, "behavior"), ("ScaleUp",)), Mapping):
        scale_up = {"selectPolicy": rules.get("SelectPolicy"), "tolerance": rules.get("Tolerance")}
        hpa = _with_field(hpa, "spec", "behavior", {"scaleUp": scale_up})
    return hpa


def _with_field(hpa: Mapping[str, Any], section: str, field: str, value: object) -> Mapping[str, Any]:
    return {**hpa, section: {**mapping_at(hpa, section), field: value}}


def _annotation(hpa: Any, name: str) -> Any:
    """Decode an annotation. Like the API server, ignore one that is malformed or on another version."""
    text = value_at(hpa, ("metadata", "annotations", _PREFIX + name))
    if not isinstance(text, str) or hpa.get("apiVersion") == "autoscaling/v2":
        return None
    try:
        return msgspec.json.decode(text)
    except (msgspec.DecodeError, RecursionError, UnicodeError):
        return None


def _v2_metric(metric: Any, side: str) -> Any:
    for kind in ("resource", "containerResource"):
        source = value_at(metric, (kind,))
        if isinstance(source, Mapping) and side not in source:
            values = {f"average{name}": source.get(f"{side}Average{name}") for name in ("Utilization", "Value")}
            return {kind: {**source, side: values}}
    for kind in ("external", "pods", "object"):
        source = value_at(metric, (kind,))
        if isinstance(source, Mapping) and "metricName" in source:
            return {kind: _v2_custom_metric(source, side)}
    return metric


def _v2_custom_metric(source: Mapping[str, Any], side: str) -> dict[str, Any]:
    """Convert a metric's source. Next to an average, the old form has a value of 0 that means nothing."""
    average = source.get(f"{side}AverageValue", source.get("averageValue"))
    return {
        "metric": {"name": source["metricName"], "selector": source.get("selector") or source.get("metricSelector")},
        "describedObject": source.get("target") or {},
        side: {"value": source.get(f"{side}Value")} if average is None else {"averageValue": average},
    }
