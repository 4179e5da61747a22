"""Collect what a cluster's admission policies read beyond the stored fields. It stays in memory."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any
from urllib.parse import quote

import msgspec

from kschedctl.errors import ClusterError
from kschedctl.live.decoders import DECODE_ERRORS, PAGE_DECODER
from kschedctl.live.discovery import collection_path
from kschedctl.live.retry import RetryingReader
from kschedctl.objects.admission_policies import ParamRef, ValidatingAdmissionPolicyBinding
from kschedctl.objects.apps import ReplicaSet
from kschedctl.objects.kinds import KIND_BY_TYPE
from kschedctl.objects.meta import LabelSelector, TopLevel
from kschedctl.objects.pod import Pod
from kschedctl.sources.recorded.full_objects import KEPT_KINDS, FullObjects, Key, parameter_types, source_key

_MAX_PARAMETERS = 500
_REQUIREMENTS = {"In": "{} in ({})", "NotIn": "{} notin ({})", "Exists": "{}", "DoesNotExist": "!{}"}


class PolicyInputs:
    """Keeps the sources of listed objects until it turns out that the cluster has no policy."""

    def __init__(self) -> None:
        self._encoded: dict[Key, bytes] | None = {}

    def add(self, obj: TopLevel, source: msgspec.Raw) -> None:
        """Keep an object's JSON if a policy may need it. Any thread may call this."""
        if (encoded := self._encoded) is None or (kind := KIND_BY_TYPE[type(obj)].kind) not in KEPT_KINDS:
            return
        if not (type(obj) is ReplicaSet and obj.spec.replicas == 0 and obj.metadata.controller):
            names = (container.name for container in obj.spec.containers) if type(obj) is Pod else ()
            encoded[source_key(kind, obj.metadata, names)] = bytes(source)

    def discard(self) -> None:
        """Keep nothing."""
        self._encoded = None

    def with_parameters(self, reader: RetryingReader, objects: Sequence[TopLevel]) -> FullObjects | None:
        """Read the parameters of the bindings that deny, as far as the user may, and return all."""
        if self._encoded is None:
            return None
        type_by_policy = dict(parameter_types(objects))
        listed = {}
        for binding in (obj for obj in objects if type(obj) is ValidatingAdmissionPolicyBinding):
            spec = binding.spec
            if spec.param_ref and spec.policy_name in type_by_policy and "Deny" in spec.validation_actions:
                parameters = _list_parameters(reader, *type_by_policy[spec.policy_name], spec.param_ref)
                if parameters is not None:
                    listed[binding.name] = parameters
        return FullObjects(self._encoded, (obj for parameters in listed.values() for obj in parameters), set(listed))


def _list_parameters(
    reader: RetryingReader, api_version: str, kind: str, reference: ParamRef
) -> list[dict[str, Any]] | None:
    """Return only the objects that a binding selects, or None if they cannot all be read."""
    query = {"limit": str(_MAX_PARAMETERS)}
    if reference.name:
        query["fieldSelector"] = f"metadata.name={reference.name}"
    elif reference.selector:
        query["labelSelector"] = _selector_text(reference.selector)
    try:
        path = collection_path(reader, api_version, kind, quote(reference.namespace, safe=""))
        if path is None or (response := reader.get(path, query, optional=True)).status != 200:
            return None
        page = PAGE_DECODER.decode(response.body)
        items = [{**msgspec.json.decode(item), "apiVersion": api_version, "kind": kind} for item in page.items or ()]
    except (ClusterError, TypeError, *DECODE_ERRORS):  # the policy then gives an unknown
        return None
    return None if page.metadata.continue_ else items


def _selector_text(selector: LabelSelector) -> str:
    terms = [f"{key}={value}" for key, value in selector.match_labels.items()]
    terms += (
        _REQUIREMENTS.get(entry.operator, "{}").format(entry.key, ",".join(entry.values))
        for entry in selector.match_expressions
    )
    return ",".join(terms)
