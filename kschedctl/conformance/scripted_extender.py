"""A fake extender transport that answers from a scenario's rules and logs the calls."""

from __future__ import annotations

import json
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager
from itertools import groupby
from operator import itemgetter
from typing import Any, Final

from kschedctl.control_plane.scheduler.extenders.transport import (
    ExtenderCall,
    ExtenderCallError,
    ExtenderVerb,
    HttpReply,
)
from kschedctl.control_plane.scheduler.framework.configuration import Extender
from kschedctl.objects.meta import TopLevel
from kschedctl.objects.node import Node
from kschedctl.objects.pod import Pod

Json = Mapping[str, Any]

_BIND: Final = "bind"
_EXTRA_SCORE: Final = 10
_MILLISECOND: Final = 10**6


class ScriptedExtender:
    """Answers all extender calls of a scenario from its `extenderReplies`.

    Args:
        reply_rules: The first rule that matches the URL, verb and pod is used.
        objects: The cluster, for node labels.
        pods: The candidates, for pod labels.

    Attributes:
        calls: The logged calls, in the golden format.
    """

    def __init__(self, reply_rules: Sequence[Json], objects: Sequence[TopLevel], pods: Sequence[Pod]) -> None:
        self._reply_rules = reply_rules
        self._node_labels = {node.name: node.metadata.labels for node in objects if isinstance(node, Node)}
        self._pod_labels = {pod.name: pod.metadata.labels for pod in pods}
        self._logged_verbs: frozenset[str] = frozenset()
        self.calls: list[dict[str, Any]] = []

    @contextmanager
    def logging_verbs(self, *verbs: ExtenderVerb) -> Iterator[None]:
        """Log only calls with these verbs inside the context."""
        previous_verbs = self._logged_verbs
        self._logged_verbs = frozenset(verbs)
        try:
            yield
        finally:
            self._logged_verbs = previous_verbs

    def told(self, url_order: Sequence[str]) -> list[dict[str, Any]]:
        """Return the logged calls. Upstream sends `prioritize` calls concurrently, so those sort by `url_order`."""
        ordered_calls: list[dict[str, Any]] = []
        for verb, calls in groupby(self.calls, itemgetter("verb")):
            same_verb_calls = list(calls)
            if verb == ExtenderVerb.PRIORITIZE:
                same_verb_calls.sort(key=lambda call: url_order.index(call["url"]))
            ordered_calls += same_verb_calls
        return ordered_calls

    def send(self, call: ExtenderCall) -> HttpReply:
        """Answer a call from the rules."""
        pod = call.request["Pod"]["metadata"]
        read_subject = _requested_victims if call.verb is ExtenderVerb.PREEMPT else _requested_nodes
        header = {"url": call.extender.url_prefix, "verb": str(call.verb), "pod": _full_name(call.request["Pod"])}
        logged_call: dict[str, Any] = header | read_subject(call.request)
        if call.verb in self._logged_verbs:
            self.calls.append(logged_call)
        reply_rule = self._find_rule(call.extender, call.verb, pod["name"], pod.get("labels") or {})
        if (reply := _fixed_reply(reply_rule, call.extender, call.url)) is not None:
            return reply
        match call.verb:
            case ExtenderVerb.FILTER:
                response: Any = self._filter(reply_rule, logged_call, call.request)
            case ExtenderVerb.PRIORITIZE:
                response = self._prioritize(reply_rule, logged_call["nodes"])
            case ExtenderVerb.PREEMPT:
                response = self._preempt(reply_rule, logged_call["victims"])
        return HttpReply(200, json.dumps(response).encode())

    def bind(self, extender: Extender, pod: str, node: str) -> str | None:
        """Simulate binding the pod `namespace/name`. Return the extender's error, or None on success."""
        self.calls.append({"url": extender.url_prefix, "verb": _BIND, "pod": pod, "node": node})
        pod_name = pod.split("/")[1]
        reply_rule = self._find_rule(extender, _BIND, pod_name, self._pod_labels.get(pod_name, {}))
        url = f"{extender.url_prefix.rstrip('/')}/{extender.bind_verb}"
        try:
            reply = _fixed_reply(reply_rule, extender, url)
        except ExtenderCallError as error:
            return str(error)
        if reply is None:
            return reply_rule.get("error")
        if reply.code != 200:
            return f"failed {extender.bind_verb} with extender at URL {url}, code {reply.code}"
        body = reply.body.decode()
        return None if body.startswith("{") else f"no ExtenderBindingResult: {body}"

    def _find_rule(self, extender: Extender, verb: str, pod: str, labels: Mapping[str, str]) -> Json:
        for reply_rule in self._reply_rules:
            is_for_call = (reply_rule["url"], reply_rule["verb"]) == (extender.url_prefix, verb)
            if is_for_call and _matches(reply_rule.get("pods"), pod, labels):
                return reply_rule
        return {}

    def _node_rule(self, reply_rule: Json, node_name: str) -> Json:
        """Return the rule's first entry that matches the node."""
        labels = self._node_labels.get(node_name, {})
        node_rules = reply_rule.get("nodes") or ()
        return next((node_rule for node_rule in node_rules if _matches(node_rule.get("match"), node_name, labels)), {})

    def _filter(self, reply_rule: Json, logged_call: Json, request: Json) -> Json:
        passed_nodes = []
        failed_nodes = {}
        unresolvable_nodes = {}
        for node_name in logged_call["nodes"]:
            node_rule = self._node_rule(reply_rule, node_name)
            if node_rule.get("fail"):
                failed_nodes[node_name] = node_rule["fail"]
            if node_rule.get("unresolvable"):
                unresolvable_nodes[node_name] = node_rule["unresolvable"]
            is_rejected = node_rule.get("fail") or node_rule.get("unresolvable") or node_rule.get("drop")
            if node_rule.get("keep") or not is_rejected:
                passed_nodes.append(node_name)
        passed_nodes += reply_rule.get("extra") or ()
        if reply_rule.get("order") == "reverse":
            passed_nodes.reverse()
        response_form = reply_rule.get("form") or logged_call["form"]
        nodes_by_name = {node["metadata"]["name"]: node for node in (request["Nodes"] or {}).get("items", ())}
        node_objects = [nodes_by_name.get(node_name, {"metadata": {"name": node_name}}) for node_name in passed_nodes]
        return {
            "Nodes": {"metadata": {}, "items": node_objects} if response_form == "nodes" else None,
            "NodeNames": passed_nodes if response_form == "names" else None,
            "FailedNodes": failed_nodes,
            "FailedAndUnresolvableNodes": unresolvable_nodes,
            "Error": reply_rule.get("error") or "",
        }

    def _prioritize(self, reply_rule: Json, nodes: Sequence[str]) -> list[Json]:
        # A node that is listed twice counts twice.
        node_rules = [(name, self._node_rule(reply_rule, name)) for name in nodes]
        scores = [{"Host": name, "Score": rule.get("score") or 0} for name, rule in node_rules if not rule.get("drop")]
        return scores + [{"Host": name, "Score": _EXTRA_SCORE} for name in reply_rule.get("extra") or ()]

    def _preempt(self, reply_rule: Json, victims: Mapping[str, Json]) -> Json:
        victims_by_node = {}
        for node_name in sorted(victims):
            node_rule = self._node_rule(reply_rule, node_name)
            if node_rule.get("drop"):
                continue
            pods: list[str] = victims[node_name]["pods"] or []
            victim_subsets = {"none": [], "first": pods[:1], "last": pods[-1:]}
            pods = victim_subsets.get(node_rule.get("victims") or "all", pods)
            pdb_violations = victims[node_name]["pdbViolations"] if node_rule.get("pdb") is None else node_rule["pdb"]
            victim_uids = [{"UID": pod} for pod in [*pods, *reply_rule.get("extra", ())]]
            victims_by_node[node_name] = {"Pods": victim_uids, "NumPDBViolations": pdb_violations}
        return {"NodeNameToMetaVictims": victims_by_node}


def _fixed_reply(reply_rule: Json, extender: Extender, url: str) -> HttpReply | None:
    """Return a rule's fixed response, if it has one. Raise CallError if its delay exceeds the timeout."""
    if (reply_rule.get("delayMs") or 0) * _MILLISECOND > extender.http_timeout:
        reason = "context deadline exceeded (Client.Timeout exceeded while awaiting headers)"
        raise ExtenderCallError(f'Post "{url}": {reason}')
    if reply_rule.get("status"):
        return HttpReply(reply_rule["status"], b"")
    body = reply_rule.get("body")
    return None if body is None else HttpReply(200, body.encode())


def _matches(match_rule: Json | None, object_name: str, labels: Mapping[str, str]) -> bool:
    if match_rule is None:
        return True
    if match_rule.get("names") and object_name not in match_rule["names"]:
        return False
    if not object_name.startswith(match_rule.get("prefix") or ""):
        return False
    if not (match_rule.get("labels") or {}).items() <= labels.items():
        return False
    return match_rule.get("not") is None or not _matches(match_rule["not"], object_name, labels)


def _requested_nodes(request: Json) -> dict[str, Any]:
    if request["NodeNames"] is not None:
        return {"form": "names", "nodes": list(request["NodeNames"])}
    return {"form": "nodes", "nodes": [node_object["metadata"]["name"] for node_object in request["Nodes"]["items"]]}


def _requested_victims(request: Json) -> dict[str, Any]:
    meta_victims = request["NodeNameToMetaVictims"]
    victims = {}
    for node, entry in (request["NodeNameToVictims"] if meta_victims is None else meta_victims).items():
        pods = [_full_name(pod) if meta_victims is None else pod["UID"] for pod in entry["Pods"]]
        victims[node] = {"pods": pods or None, "pdbViolations": entry["NumPDBViolations"]}
    return {"form": "pods" if meta_victims is None else "meta", "victims": victims}


def _full_name(pod: Json) -> str:
    return f"{pod['metadata']['namespace']}/{pod['metadata']['name']}"
