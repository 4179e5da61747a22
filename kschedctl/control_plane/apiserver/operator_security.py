"""Complete a derived pod template with the security context that its operator adds."""

from __future__ import annotations

import re
from collections.abc import Mapping
from typing import Any

from kschedctl.products.operator_behavior import OperatorBehavior
from kschedctl.sources.parsing.untyped_data import mapping_at


def with_operator_security(
    template: Mapping[str, Any], live: Mapping[str, Any] | None, behavior: OperatorBehavior
) -> dict[str, Any]:
    """Fill in what a template does not set from the operator's `live` workload, or else from its defaults.

    A written security context replaces the live one, unless the operator's defaults explain the rest of that.
    """
    spec = dict(mapping_at(template, "spec"))
    live_spec = mapping_at(live or {}, "spec")
    pod_context = mapping_at(spec, "securityContext")
    spec["securityContext"] = _merged(pod_context, mapping_at(live_spec, "securityContext"), behavior)
    for key in ("containers", "initContainers"):
        shown = {container["name"]: mapping_at(container, "securityContext") for container in live_spec.get(key, ())}
        containers = []
        for container in spec.get(key) or ():
            name = container.get("name", "")
            defaults = behavior.security_context if re.fullmatch(behavior.secured_containers, name) else {}
            context = _merged(mapping_at(container, "securityContext"), shown.get(name, defaults), behavior)
            containers.append({**container, "securityContext": context})
        spec[key] = containers
    return {**template, "spec": spec}


def _merged(written: Mapping[str, Any], added: Mapping[str, Any], behavior: OperatorBehavior) -> dict[str, Any]:
    kept_keys = behavior.security_context.keys() if behavior.merges_security_context else ()
    return {**{key: value for key, value in added.items() if not written or key in kept_keys}, **written}
