"""A fake extender transport that answers from a scenario's rules and logs the calls."""

from __future__ import annotations

import json
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager
from itertools import groupby
from operator import itemgetter
from typing import Any, Final

from kschedctl.objects.meta import TopLevel
from kschedctl.objects.node import Node
from kschedctl.objects.pod import Pod
from kschedctl.scheduler.extenders.transport import ExtenderCall, ExtenderCallError, ExtenderVerb, HttpReply
from kschedctl.scheduler.framework.configuration import Extender

Json = Mapping[str, Any]

_BIND: Final = "bind"
_EXTRA_SCORE: Final = 10
_MILLISECOND: Final = 10**6


class ScriptedExtender:
    """Answers all extender calls of a scenario from its `extenderReplies`.

    Args:
        rules: The first rule that matches the URL, verb and pod is used.
        objects: The cluster, for node labels.
        pods: The candidates, for pod labels.

    Attributes:
        calls: The logged calls, in the golden format.
    """

    def __init__(self, rules: Sequence[Json], objects: Sequence[TopLevel], pods: Sequence[Pod]) -> None:
        self._rules = rules
        self._node_labels = {node.name: node.metadata.labels for node in objects if isinstance(node, Node)}
        self._pod_labels = {pod.name: pod.metadata.labels for pod in pods}
        self._logged_verbs: frozenset[str] = frozenset()
        self.calls: list[dict[str, Any]] = []

    @contextmanager
    def logging_verbs(self, *verbs: ExtenderVerb) -> Iterator[None]:
        """Log only calls with these verbs inside the context."""
        before, self._logged_verbs = self._logged_verbs, frozenset(verbs)
        try:
            yield
        finally:
            self._logged_verbs = before

    def told(self, url_order: Sequence[str]) -> list[dict[str, Any]]:
        """Return the logged calls. Upstream sends `prioritize` calls concurrently, so those sort by `url_order`."""
        ordered: list[dict[str, Any]] = []
        for verb, calls in groupby(self.calls, itemgetter("verb")):
            batch = list(calls)
            if verb == ExtenderVerb.PRIORITIZE:
                batch.sort(key=lambda call: url_order.index(call["url"]))
            ordered += batch
        return ordered

    def send(self, call: ExtenderCall) -> HttpReply:
        """Answer a call from the rules."""
        pod = call.request["Pod"]["metadata"]
        logged_call: dict[str, Any] = {
            "url": call.extender.url_prefix,
            "verb": str(call.verb),
            "pod": f"{pod['namespace']}/{pod['name']}",
        }
        logged_call |= (
            _requested_victims(call.request)
            if call.verb is ExtenderVerb.PREEMPT
            else _requested_nodes(call.request)
        )
        if call.verb in self._logged_verbs:
            self.calls.append(logged_call)
        rule = self._find_rule(call.extender, call.verb, pod["name"], pod.get("labels") or {})
        if (reply := _fixed_reply(rule, call.extender, call.url)) is not None:
            return reply
        match call.verb:
            case ExtenderVerb.FILTER:
                response: Any = self._filter(rule, logged_call, call.request)
            case ExtenderVerb.PRIORITIZE:
                response = self._prioritize(rule, logged_call["nodes"])
            case ExtenderVerb.PREEMPT:
                response = self._preempt(rule, logged_call["victims"])
        return HttpReply(200, json.dumps(response).encode())

    def bind(self, extender: Extender, pod: str, node: str) -> str | None:
        """Simulate binding the pod `namespace/name`. Return the extender's error, or None on success."""
        self.calls.append({"url": extender.url_prefix, "verb": _BIND, "pod": pod, "node": node})
        name = pod.split("/")[1]
        rule = self._find_rule(extender, _BIND, name, self._pod_labels.get(name, {}))
        url = f"{extender.url_prefix.rstrip('/')}/{extender.bind_verb}"
        try:
            reply = _fixed_reply(rule, extender, url)
        except ExtenderCallError as error:
            return str(error)
        if reply is None:
            return rule.get("error")
        if reply.code != 200:
            return f"failed {extender.bind_verb} with extender at URL {url}, code {reply.code}"
        body = reply.body.decode()
        return None if body.startswith("{") else f"no ExtenderBindingResult: {body}"

    def _find_rule(self, extender: Extender, verb: str, pod: str, labels: Mapping[str, str]) -> Json:
        for rule in self._rules:
            is_for_call = (rule["url"], rule["verb"]) == (extender.url_prefix, verb)
            if is_for_call and _matches(rule.get("pods"), pod, labels):
                return rule
        return {}

    def _node_rule(self, rule: Json, name: str) -> Json:
        """Return the rule's first entry that matches the node."""
        labels = self._node_labels.get(name, {})
        node_rules = rule.get("nodes") or ()
        return next(
            (node_rule for node_rule in node_rules if _matches(node_rule.get("match"), name, labels)), {}
        )

    def _filter(self, rule: Json, logged_call: Json, request: Json) -> Json:
        passed, failed, unresolvable = [], {}, {}
        for name in logged_call["nodes"]:
            node_rule = self._node_rule(rule, name)
            if node_rule.get("fail"):
                failed[name] = node_rule["fail"]
            if node_rule.get("unresolvable"):
                unresolvable[name] = node_rule["unresolvable"]
            if node_rule.get("keep") or not (
                node_rule.get("fail") or node_rule.get("unresolvable") or node_rule.get("drop")
            ):
                passed.append(name)
        passed += rule.get("extra") or ()
        if rule.get("order") == "reverse":
            passed.reverse()
        form = rule.get("form") or logged_call["form"]
        nodes_by_name = {item["metadata"]["name"]: item for item in (request["Nodes"] or {}).get("items", ())}
        items = [nodes_by_name.get(name, {"metadata": {"name": name}}) for name in passed]
        return {
            "Nodes": {"metadata": {}, "items": items} if form == "nodes" else None,
            "NodeNames": passed if form == "names" else None,
            "FailedNodes": failed,
            "FailedAndUnresolvableNodes": unresolvable,
            "Error": rule.get("error") or "",
        }

    def _prioritize(self, rule: Json, nodes: Sequence[str]) -> list[Json]:
        node_rules = [
            (name, self._node_rule(rule, name)) for name in nodes
        ]  # a node that is listed twice counts twice
        scores = [
            {"Host": name, "Score": node_rule.get("score") or 0}
            for name, node_rule in node_rules
            if not node_rule.get("drop")
        ]
        return scores + [{"Host": name, "Score": _EXTRA_SCORE} for name in rule.get("extra") or ()]

    def _preempt(self, rule: Json, victims: Mapping[str, Json]) -> Json:
        victims_by_node = {}
        for name in sorted(victims):
            node_rule = self._node_rule(rule, name)
            if node_rule.get("drop"):
                continue
            pods: list[str] = victims[name]["pods"] or []
            subsets = {"none": [], "first": pods[:1], "last": pods[-1:]}
            pods = subsets.get(node_rule.get("victims") or "all", pods)
            violations = victims[name]["pdbViolations"] if node_rule.get("pdb") is None else node_rule["pdb"]
            uids = [{"UID": pod} for pod in [*pods, *rule.get("extra", ())]]
            victims_by_node[name] = {"Pods": uids, "NumPDBViolations": violations}
        return {"NodeNameToMetaVictims": victims_by_node}


def _fixed_reply(rule: Json, extender: Extender, url: str) -> HttpReply | None:
    """Return a rule's fixed response, if it has one. Raise CallError if its delay exceeds the timeout."""
    if (rule.get("delayMs") or 0) * _MILLISECOND > extender.http_timeout:
        reason = "context deadline exceeded (Client.Timeout exceeded while awaiting headers)"
        raise ExtenderCallError(f'Post "{url}": {reason}')
    if rule.get("status"):
        return HttpReply(rule["status"], b"")
    body = rule.get("body")
    return None if body is None else HttpReply(200, body.encode())


def _matches(match: Json | None, name: str, labels: Mapping[str, str]) -> bool:
    if match is None:
        return True
    if match.get("names") and name not in match["names"]:
        return False
    if not name.startswith(match.get("prefix") or ""):
        return False
    if not (match.get("labels") or {}).items() <= labels.items():
        return False
    return match.get("not") is None or not _matches(match["not"], name, labels)


def _requested_nodes(request: Json) -> dict[str, Any]:
    if request["NodeNames"] is not None:
        return {"form": "names", "nodes": list(request["NodeNames"])}
    return {"form": "nodes", "nodes": [item["metadata"]["name"] for item in request["Nodes"]["items"]]}


def _requested_victims(request: Json) -> dict[str, Any]:
    by_uid = request["NodeNameToMetaVictims"]
    victims = {
        node: {
            "pods": [pod["UID"] if by_uid is not None else _full_name(pod) for pod in part["Pods"]] or None,
            "pdbViolations": part["NumPDBViolations"],
        }
        for node, part in (request["NodeNameToVictims"] if by_uid is None else by_uid).items()
    }
    return {"form": "pods" if by_uid is None else "meta", "victims": victims}


def _full_name(pod: Json) -> str:
    return f"{pod['metadata']['namespace']}/{pod['metadata']['name']}"
