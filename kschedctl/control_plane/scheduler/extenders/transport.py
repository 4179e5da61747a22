"""Extender requests and responses, and the transport interface."""

from __future__ import annotations

from collections.abc import Mapping
from enum import StrEnum
from typing import Any, Protocol

from msgspec import Struct

from kschedctl.control_plane.scheduler.framework.configuration import Extender


class ExtenderVerb(StrEnum):
    """The supported extender verbs. `bind` is never called, because it would modify the cluster."""

    FILTER = "filter"
    PRIORITIZE = "prioritize"
    PREEMPT = "preempt"

    def url_suffix(self, extender: Extender) -> str:
        """Return the configured URL suffix for this verb, or an empty string if the extender lacks it."""
        match self:
            case ExtenderVerb.FILTER:
                return extender.filter_verb
            case ExtenderVerb.PRIORITIZE:
                return extender.prioritize_verb
            case ExtenderVerb.PREEMPT:
                return extender.preempt_verb


class ExtenderCall(Struct, frozen=True):
    """One request to an extender, with a JSON-like body."""

    extender: Extender
    verb: ExtenderVerb
    request: Mapping[str, Any]

    @property
    def url_suffix(self) -> str:
        """The last part of the URL."""
        return self.verb.url_suffix(self.extender)

    @property
    def url(self) -> str:
        """The full request URL."""
        return f"{self.extender.url_prefix.rstrip('/')}/{self.url_suffix}"


class HttpReply(Struct, frozen=True):
    """An HTTP status code and response body."""

    code: int
    body: bytes


class ExtenderCallError(Exception):
    """An extender call failed. The message matches kube-scheduler's."""


class Transport(Protocol):
    """Delivers extender calls over HTTP, or answers them from a recording or a script."""

    def send(self, call: ExtenderCall) -> HttpReply:
        """Send a request and return the response, or raise CallError."""
