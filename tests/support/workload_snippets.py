"""Builders that parse workloads from short YAML snippets."""

from typing import Any, TypeVar

import msgspec
import yaml

from kschedctl.objects.kinds import KIND_BY_GVK
from kschedctl.objects.meta import TopLevel

T = TypeVar("T", bound=TopLevel)


def from_yaml(text: str) -> Any:
    """Parse a single YAML document into a typed object."""
    data = yaml.safe_load(text)
    return msgspec.convert(data, KIND_BY_GVK[data["apiVersion"], data["kind"]].type)


def all_from_yaml(text: str) -> list[Any]:
    """Parse multi-document YAML into typed objects."""
    return [
        msgspec.convert(data, KIND_BY_GVK[data["apiVersion"], data["kind"]].type)
        for data in yaml.safe_load_all(text)
        if data
    ]
