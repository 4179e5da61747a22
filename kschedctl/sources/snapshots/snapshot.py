"""The snapshot and its header."""

from __future__ import annotations

from collections.abc import Sequence
from typing import TYPE_CHECKING

import msgspec
from msgspec import Struct

from kschedctl.objects.meta import TopLevel
from kschedctl.objects.usage import NO_SAMPLES, UsageSamples

if TYPE_CHECKING:
    from kschedctl.sources.recorded.full_objects import FullObjects
else:
    FullObjects = object  # only clusters with admission policies import it

API_VERSION = "kschedctl.dev/v1alpha1"
KIND = "ClusterSnapshot"
LIST_HEADER_KEY = "kschedctl.dev/snapshot"
"""The key in a List's metadata under which `snapshot convert` preserves the header."""
NAMESPACE_ONLY = "namespace-only"
"""The note code for an input that covers only some namespaces."""

ServedKinds = dict[str, tuple[str, ...] | None]
"""The kinds of each served API version, such as `apps/v1`; None if the version exists but did not list its kinds."""


class _HeaderPart(msgspec.Struct, frozen=True, rename="camel", omit_defaults=True, kw_only=True):
    """The base class for the parts of a snapshot header."""


class RecordedOrigin(_HeaderPart, frozen=True):
    """Where the objects were read from: a cluster, or files that were converted."""

    server: str = ""
    context: str = ""
    files: tuple[str, ...] = ()

    def __str__(self) -> str:
        if self.server:
            return f"{self.server} (context {self.context})" if self.context else self.server
        return ", ".join(self.files)


class PolicyRule(_HeaderPart, frozen=True):
    """A rule of an RBAC role."""

    api_groups: tuple[str, ...]
    resources: tuple[str, ...]
    verbs: tuple[str, ...]
    resource_names: tuple[str, ...] = ()


class MissingKind(_HeaderPart, frozen=True):
    """A kind whose objects are not in the snapshot, although the cluster may have some."""

    resource: str
    """The resource as kubectl names it: `plural.group`."""
    reason: str
    """`Forbidden`, `NotServed`, `NotCollected`, `OtherVersion`, `TooMany` or `Unavailable`."""
    message: str = ""
    """The API server's error message."""
    weakens: str = ""
    """The effect on results; empty if the kind cannot exist in the cluster."""
    rule: PolicyRule | None = None
    """The RBAC rule that would grant access."""


class Note(_HeaderPart, frozen=True):
    """A note about how the objects were collected."""

    code: str
    text: str


class Header(_HeaderPart, frozen=True):
    """The origin of an input and what it is known to lack."""

    api_version: str = API_VERSION
    kind: str = KIND
    taken_at: str = ""
    """The time of the snapshot, in RFC 3339 format and UTC."""
    taken_by: str = ""
    """The name and version of the program that took the snapshot."""
    origin: RecordedOrigin = RecordedOrigin()
    kubernetes_version: str = ""
    """The API server's `gitVersion`, followed by `emulating 1.N` if it emulates another minor version."""
    redacted: tuple[str, ...] = ()
    """The redactions that were applied: `names`."""
    missing: tuple[MissingKind, ...] = ()
    notes: tuple[Note, ...] = ()
    resource_versions: dict[str, str] = {}
    """The resourceVersion of each list, by `plural.group`."""
    kept_annotations: tuple[str, ...] = ()
    """Patterns for the annotations kept in addition to those that kschedctl reads."""
    stored_kinds: tuple[str, ...] = ()
    """The kinds that were stored, as `plural.group`. If empty, they are those that the `taken_by` release stores."""
    latest_time: str = ""
    """Without `taken_at`: the latest time that the converted objects mentioned, if it was not stored with them."""
    policy_outcomes: dict[str, str] | None = None
    """What admission policies made of fields and parameters that are not stored, by a digest of the policy and the
    request: `Allowed`, `Denied`, `NoParameters` or `Unknown`. None if no policy was evaluated."""
    served_kinds: ServedKinds = {}
    """What API discovery listed; empty if it was not recorded."""

    @property
    def is_reduced(self) -> bool:
        """Whether kschedctl wrote the objects, and so removed the fields that it does not read."""
        return bool(self.taken_by)


class Snapshot(Struct, frozen=True):
    """The objects of a cluster at one time."""

    header: Header
    objects: Sequence[TopLevel]
    full_objects: FullObjects | None = None
    """What admission policies read beyond those objects. It is never written."""
    usage: UsageSamples = NO_SAMPLES


class PodRow(_HeaderPart, frozen=True, gc=False):
    """A pod, as a template reference and the fields that differ between replicas."""

    template: int
    """Index into `podTemplates`."""
    name: str
    uid: str = ""
    node_name: str = ""
    creation_timestamp: str | None = None
    start_time: str | None = None
    ready_time: str | None = None


def recorded_served_kinds(headers: Sequence[Header]) -> ServedKinds:
    """Return the served kinds of the newest snapshot that recorded them, or nothing if none did."""
    newest_first = sorted(headers, key=lambda header: header.taken_at, reverse=True)
    return next((header.served_kinds for header in newest_first if header.served_kinds), {})


def is_snapshot(api_version: str, kind: str) -> bool:
    """Return whether a document is a snapshot, in any format version."""
    return kind == KIND and api_version.partition("/")[0] == API_VERSION.partition("/")[0]
