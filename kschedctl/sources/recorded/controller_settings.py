"""Read the known flags of a controller from the command line that its workload does not keep."""

from __future__ import annotations

import re
from collections.abc import Mapping
from typing import Any, Final, TypeVar

import msgspec
from msgspec.structs import replace

from kschedctl.objects.apps import Deployment, StatefulSet
from kschedctl.objects.meta import TopLevel
from kschedctl.sources.recorded.cluster_autoscaler import command_words_of, container_data_of

_T = TypeVar("_T", bound=TopLevel)
_AMOUNT: Final = re.compile(r"([0-9]{0,9}\.?[0-9]{1,9}[hms]?){1,3}")
_MANAGER: Final = re.compile(r"[-\w.]{1,128}", re.ASCII)
_IMAGES: Final = re.compile("vpa-updater|kustomize-controller")


def with_controller_flags(obj: _T, source: Mapping[str, Any] | msgspec.Raw | memoryview) -> _T:
    """Return a controller's workload with the flags in its source data, and any other object unchanged."""
    if not isinstance(obj, Deployment | StatefulSet):
        return obj
    values: dict[str, str] = {}
    for index, container in enumerate(obj.spec.template.spec.containers):
        if _IMAGES.search(container.image) or container.name.endswith("application-controller"):
            values |= _flag_values(container.name, container.image, container_data_of(source, index))
    return replace(obj, kschedctl_flags=values) if values else obj


def _flag_values(name: str, image: str, container: Mapping[str, Any]) -> dict[str, str]:
    from kschedctl.objects.autoscaler_flags import split_flags  # most clusters run no such controller
    from kschedctl.products.controller_flags import CONTROLLER_FLAGS

    written = list(split_flags(command_words_of(container)))
    entries = container["env"] if isinstance(container.get("env"), list) else []
    variables = {str(each.get("name")): str(each.get("value")) for each in entries if isinstance(each, Mapping)}
    values = {}
    for flag in (flag for flag in CONTROLLER_FLAGS if flag.is_read_by(name, image)):
        texts = [text for flag_name, text in written if flag_name == flag.name]
        if flag.takes_names:
            values[flag.name] = ",".join(filter(_MANAGER.fullmatch, texts))
        elif len(text := texts[-1] if texts else variables.get(flag.variable, "")) <= 20 and _AMOUNT.fullmatch(text):
            values[flag.name] = text
    return {key: value for key, value in values.items() if value}
