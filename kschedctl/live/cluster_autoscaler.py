"""Get Cluster Autoscaler's ConfigMaps by name. ConfigMaps can hold secrets, so they are never listed."""

from __future__ import annotations

from collections.abc import Iterable

import msgspec

from kschedctl.live.decoders import DECODE_ERRORS
from kschedctl.live.errors import Unavailable, decode_status
from kschedctl.live.listing import Listing
from kschedctl.live.retry import RetryingReader
from kschedctl.objects.apps import Deployment
from kschedctl.objects.autoscaler_flags import AutoscalerFlags
from kschedctl.objects.cluster_autoscaler import PRIORITY_CONFIG_MAP
from kschedctl.objects.kinds import AUTOSCALER_CONFIG_MAPS
from kschedctl.objects.meta import TopLevel
from kschedctl.sources import missing_kinds
from kschedctl.sources.auxiliary_objects import decode_auxiliary, malformed_note
from kschedctl.sources.reduction import reduce_object
from kschedctl.sources.snapshot import MissingKind
from kschedctl.sources.typed_decoding import SchemaMismatchError


def get_config_maps(reader: RetryingReader, objects: Iterable[TopLevel]) -> tuple[Listing, MissingKind | None]:
    """Return the ConfigMaps that the autoscaler among `objects`, or a managed one, uses, and why any is missing."""
    kind, listing, missing_kind = AUTOSCALER_CONFIG_MAPS, Listing(), None
    for path in _config_map_paths(objects):
        try:
            response = reader.get(path, {}, optional=True)
            raw_config_map = msgspec.json.decode(response.body) if response.status == 200 else None
        except (Unavailable, *DECODE_ERRORS) as error:
            return listing, missing_kinds.unavailable(kind, str(error))
        if response.status == 403:
            missing_kind = missing_kinds.forbidden(kind, decode_status(response.body).message)
        elif isinstance(raw_config_map, dict) and (raw_config_map.get("apiVersion"), raw_config_map.get("kind")) == (
            "v1",
            kind.kind,
        ):
            try:
                listing.objects.append(reduce_object(decode_auxiliary(raw_config_map, kind)))
            except SchemaMismatchError as error:
                listing.notes.append(malformed_note(raw_config_map, kind, error))
        elif response.status != 404:
            missing_kind = missing_kinds.unavailable(kind, f"unexpected response with status {response.status}")
    return listing, missing_kind


def _config_map_paths(objects: Iterable[TopLevel]) -> list[str]:
    autoscaler_commands = [obj.kschedctl_autoscaler for obj in objects if isinstance(obj, Deployment)]
    default_flags = AutoscalerFlags()
    return sorted(
        {
            f"/api/v1/namespaces/{flags.namespace}/configmaps/{config_map_name}"
            for flags in [default_flags.with_flags(command.flags)[0] for command in autoscaler_commands if command]
            or [default_flags]
            for config_map_name in (flags.status_config_map_name, PRIORITY_CONFIG_MAP)
        }
    )
