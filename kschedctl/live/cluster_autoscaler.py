"""Get Cluster Autoscaler's ConfigMaps by name. ConfigMaps can hold secrets, so they are never listed."""

from __future__ import annotations

from collections.abc import Iterable

import msgspec

from kschedctl.live.decoders import UNREADABLE
from kschedctl.live.listing import Listing
from kschedctl.live.patience import PatientReader
from kschedctl.live.trouble import Unavailable, status_of
from kschedctl.objects.apps import Deployment
from kschedctl.objects.autoscaler_flags import AutoscalerFlags
from kschedctl.objects.cluster_autoscaler import PRIORITY_CONFIG_MAP
from kschedctl.objects.kinds import AUTOSCALER_CONFIG_MAPS
from kschedctl.objects.meta import TopLevel
from kschedctl.sources import access
from kschedctl.sources.auxiliary import decode_auxiliary, malformed_note
from kschedctl.sources.reduction import reduced
from kschedctl.sources.shape import ShapeError
from kschedctl.sources.snapshot import MissingKind


def get_config_maps(reader: PatientReader, objects: Iterable[TopLevel]) -> tuple[Listing, MissingKind | None]:
    """Return the ConfigMaps that the autoscaler among `objects`, or a managed one, uses, and why any is missing."""
    kind, listing, missing = AUTOSCALER_CONFIG_MAPS, Listing(), None
    for path in _paths(objects):
        try:
            response = reader.get(path, {}, optional=True)
            data = msgspec.json.decode(response.body) if response.status == 200 else None
        except (Unavailable, *UNREADABLE) as error:
            return listing, access.unavailable(kind, str(error))
        if response.status == 403:
            missing = access.forbidden(kind, status_of(response.body).message)
        elif isinstance(data, dict) and (data.get("apiVersion"), data.get("kind")) == ("v1", kind.kind):
            try:
                listing.objects.append(reduced(decode_auxiliary(data, kind)))
            except ShapeError as error:
                listing.notes.append(malformed_note(data, kind, error))
        elif response.status != 404:
            missing = access.unavailable(kind, f"unexpected response with status {response.status}")
    return listing, missing


def _paths(objects: Iterable[TopLevel]) -> list[str]:
    commands = [obj.kschedctl_autoscaler for obj in objects if isinstance(obj, Deployment)]
    default = AutoscalerFlags()
    return sorted(
        {
            f"/api/v1/namespaces/{flags.namespace}/configmaps/{name}"
            for flags in [default.with_flags(command.flags)[0] for command in commands if command]
            or [default]
            for name in (flags.status_config_map_name, PRIORITY_CONFIG_MAP)
        }
    )
