"""The results of server-side dry runs, and the rejections that only the dry run itself causes.

A dry run stores nothing, so the server judges each object without the rest of its release.
"""

from __future__ import annotations

import re
from collections.abc import Collection, Mapping
from enum import Enum, auto
from typing import Final, NamedTuple

from msgspec import Struct

from kschedctl.errors import Place
from kschedctl.objects.kinds import object_key
from kschedctl.objects.meta import TopLevel


class ObjectName(NamedTuple):
    """An object of any kind. The namespace is empty if it is cluster-scoped."""

    kind: str
    namespace: str
    name: str


class DryRunOutcome(Enum):
    """What became of one request."""

    ACCEPTED = auto()
    REJECTED = auto()
    NO_NAMESPACE = auto()
    """Its namespace is in neither the cluster nor the release."""
    SKIPPED = auto()
    """The server cannot evaluate it before the release is applied, or not for this user."""
    FAILED = auto()
    """The server gave no answer."""

    @property
    def is_decisive(self) -> bool:
        """Whether it replaces the offline checks."""
        return self in (DryRunOutcome.ACCEPTED, DryRunOutcome.REJECTED)


class DryRunAnswer(Struct, frozen=True):
    """The result for a manifest, or for one pod of it.

    Attributes:
        outcome: What happened.
        message: The server's words, why the request was skipped, or the unknown fields of an accepted manifest.
        place: The manifest's location, if there is a message.
    """

    outcome: DryRunOutcome
    message: str = ""
    place: Place | None = None


class DryRunResults(Struct, frozen=True):
    """The answers for a release: one for each manifest, and one for the pods of each workload."""

    manifests: Mapping[ObjectName, DryRunAnswer] = {}
    pods: Mapping[ObjectName, DryRunAnswer] = {}
    changed: tuple[ObjectName, ...] = ()
    """The objects that the release creates or changes."""

    def outcome(self, obj: TopLevel, *, of_pods: bool = False) -> DryRunOutcome:
        """Return what the server said about a manifest, or about its pods."""
        answers = self.pods if of_pods or obj.kind == "Pod" else self.manifests
        answer = answers.get(ObjectName(obj.kind, *object_key(obj)))
        return DryRunOutcome.SKIPPED if answer is None else answer.outcome


_DEPENDENCIES: Final = (
    ("PriorityClass", r"no PriorityClass with name (\S+) was found"),
    ("ResourceQuota", r"(?:exceeded|failed|unknown for) quota: ([^\s,:]+)"),
    ("LimitRange", r"(?:minimum|maximum) storage usage per PersistentVolumeClaim()"),
    ("StorageClass", r"the storageclass that provisions the pvc must support resize()"),
    ("ValidatingAdmissionPolicy", r"ValidatingAdmissionPolicy '([^']+)'"),
    ("ValidatingAdmissionPolicyBinding", r"with binding '([^']+)'"),
    ("webhook", r'webhook "([^"]+)"'),
)
"""For each kind, how a rejection names the object that causes it. An empty group matches any name."""
_NOT_FOUND: Final = r'([A-Za-z]+)[\w.]* "([^"]+)" not found'
_NO_PERMISSION: Final = r'User "[^"]*" cannot \w+ resource|is attempting to grant RBAC permissions'


def artifact_reason(message: str, namespace: str, changed: Collection[ObjectName], *, is_pod: bool) -> str:
    """Return why a rejection says nothing about the real release, or "" if it stands.

    Args:
        message: The server's message.
        namespace: The namespace of the rejected object.
        changed: The objects that the release creates or changes. A webhook counts as an object of kind `webhook`.
        is_pod: Whether a pod was rejected.
    """
    if re.search(_NO_PERMISSION, message):
        return "you lack the permission to write it"
    if "does not support dry run" in message:
        return message
    if "status unknown for quota" in message or (is_pod and "exceeded quota:" in message):
        return "its quota is full now, but the release may free some"
    missing = re.findall(_NOT_FOUND, message)
    causes = [(kind, name) for kind, pattern in _DEPENDENCIES for name in re.findall(pattern, message)]
    for kind, object_namespace, name in changed:
        # The server writes a kind in any case, and often as a plural.
        stem = kind.lower().removesuffix("y")
        if object_namespace in ("", namespace) and (
            any(name == missing_name and word.lower().startswith(stem) for word, missing_name in missing)
            or {(kind, name), (kind, "")}.intersection(causes)
        ):
            return depends_on(kind, name)
    return ""


def depends_on(kind: str, name: str) -> str:
    """Return the reason for skipping an object whose result depends on another one in the release."""
    return f"the release creates or changes {kind} {name}"
