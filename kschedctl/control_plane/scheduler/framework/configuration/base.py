"""The API group, kind and base class of the scheduler configuration types."""

from __future__ import annotations

from typing import Final

import msgspec

GROUP: Final = "kubescheduler.config.k8s.io"
API_VERSION: Final = f"{GROUP}/v1"
KIND: Final = "KubeSchedulerConfiguration"


class ConfigObject(msgspec.Struct, frozen=True, rename="camel", kw_only=True, gc=False):
    """Base of every typed part of a configuration: immutable, camelCase on the wire.

    Field defaults match the API's defaults. A field is `| None` only if absent and empty differ.
    """
