"""Deterministic substitutes for the names that the API server and controllers generate."""

from __future__ import annotations

import zlib
from collections.abc import Container, Iterator
from functools import lru_cache

import msgspec
from msgspec.structs import replace

from kschedctl.objects.manifest_spec import without_manifest
from kschedctl.objects.pod import Pod, PodTemplateSpec

ALPHABET = "bcdfghjklmnpqrstvwxz2456789"
"""Kubernetes' alphabet for generated names, which has no vowels or easily confused characters."""

_SUFFIX_LENGTH = 5
_SUFFIX_COUNT = len(ALPHABET) ** _SUFFIX_LENGTH
_STRIDE = 8_191_111  # coprime with the number of suffixes, so that every suffix occurs once
_PREFIX_LIMIT = 63 - _SUFFIX_LENGTH
NAME_LIMIT = 253

_encode = msgspec.msgpack.Encoder(order="deterministic").encode


def generated_names(prefix: str, taken: Container[str] = frozenset()) -> Iterator[str]:
    """Yield unique names made of a `generateName` prefix and five characters, skipping those in `taken`.

    Real suffixes are random. These depend only on the prefix and their position in the sequence.
    """
    start_offset = zlib.crc32(prefix.encode())
    truncated_prefix = prefix[:_PREFIX_LIMIT]
    for attempt in range(_SUFFIX_COUNT):
        name = truncated_prefix + _suffix((start_offset + attempt * _STRIDE) % _SUFFIX_COUNT)
        if name not in taken:
            yield name


def with_unused_name(pod: Pod, taken: Container[str]) -> Pod:
    """Generate another name if a pod's was taken after its controller planned it, as the API server would."""
    owner = pod.metadata.controller
    if (
        owner is None
        or owner.kind not in ("DaemonSet", "ReplicaSet", "ReplicationController")
        or pod.name not in taken
    ):
        return pod
    return replace(pod, metadata=replace(pod.metadata, name=next(generated_names(f"{owner.name}-", taken))))


def template_hash(template: PodTemplateSpec) -> str:
    """Return a stable substitute for `pod-template-hash`. The real value hashes a dump of Go structs."""
    spec = without_manifest(template.spec)
    # Leave out local storage and references, so that generated names stay the same across releases.
    spec = replace(spec, volumes=tuple(replace(v, empty_dir=None, host_path=None) for v in spec.volumes))
    template = replace(
        template,
        metadata=replace(template.metadata, kschedctl_stored_by=()),
        spec=replace(spec, service_account_name=""),
        kschedctl_references=(),
        kschedctl_security="",
        kschedctl_no_host_data=False,
    )
    checksum_digits = str(zlib.crc32(_encode(template)))
    return "".join(ALPHABET[ord(digit) % len(ALPHABET)] for digit in checksum_digits)


@lru_cache(4096)  # each trial draws the same names again
def _suffix(suffix_number: int) -> str:
    suffix_letters = []
    for _ in range(_SUFFIX_LENGTH):
        suffix_number, alphabet_index = divmod(suffix_number, len(ALPHABET))
        suffix_letters.append(ALPHABET[alphabet_index])
    return "".join(suffix_letters)
