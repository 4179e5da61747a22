"""Stub extenders with scripted responses, and scheduler configurations that use them."""

import json
from collections.abc import Mapping
from typing import Any

from kschedctl.control_plane.scheduler.extenders.transport import ExtenderCall, ExtenderCallError, HttpReply

Data = dict[str, Any]
URL = "http://x.example/sched"
CONFIGURATION: Data = {
    "apiVersion": "kubescheduler.config.k8s.io/v1",
    "kind": "KubeSchedulerConfiguration",
}


def extender(url: str = URL, **fields: Any) -> Data:
    """Build a nodeCacheCapable extender with all three verbs. Keyword arguments override its fields."""
    verbs = {"filterVerb": "filter", "prioritizeVerb": "prioritize", "preemptVerb": "preempt", "weight": 1}
    return {"urlPrefix": url, "nodeCacheCapable": True} | verbs | fields


def with_extenders(*extenders: Data) -> Data:
    """Return the default configuration with these extenders."""
    return CONFIGURATION | {"extenders": list(extenders)}


def names(*left: str, **parts: Any) -> Data:
    """Build a `filter` response that lists node names."""
    return {"NodeNames": list(left)} | parts


class Answers:
    """A stub transport with responses keyed by verb, or by URL prefix and verb.

    Values are sent as JSON, bytes are sent verbatim, and exceptions are raised. By default, `filter` keeps
    all nodes, scores are 0, and victims are unchanged.
    """

    def __init__(self, answers: Mapping[str, Any]) -> None:
        self.answers = answers
        self.calls: list[ExtenderCall] = []

    def send(self, call: ExtenderCall) -> HttpReply:
        self.calls.append(call)
        answer = self.answers.get(f"{call.extender.url_prefix} {call.verb}", self.answers.get(call.verb))
        if isinstance(answer, ExtenderCallError):
            raise answer
        if isinstance(answer, HttpReply):
            return answer
        if answer is None:
            answer = _default(call)
        return HttpReply(200, answer if isinstance(answer, bytes) else json.dumps(answer).encode())


def _default(call: ExtenderCall) -> Any:
    match call.verb:
        case "filter":
            return {"Nodes": call.request["Nodes"], "NodeNames": call.request["NodeNames"]}
        case "prioritize":
            return []
        case _:
            return {"NodeNameToMetaVictims": call.request["NodeNameToMetaVictims"]}
