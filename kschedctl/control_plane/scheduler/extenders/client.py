"""The client for one extender, which encodes requests and decodes responses."""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from typing import Final

from msgspec import Struct

from kschedctl.control_plane.admission.admitted_pod import AdmittedPod
from kschedctl.control_plane.scheduler.extenders.replies import (
    FilterReply,
    MetaVictims,
    decode_filter_reply,
    decode_preemption_reply,
    decode_priorities,
)
from kschedctl.control_plane.scheduler.extenders.requests import Json, nodes_request, pod_json, preemption_request
from kschedctl.control_plane.scheduler.extenders.transport import (
    ExtenderCall,
    ExtenderCallError,
    ExtenderVerb,
    Transport,
)
from kschedctl.control_plane.scheduler.framework.configuration import Extender
from kschedctl.objects.node import Node

_HTTP_OK: Final = 200


class ExtenderClient(Struct, frozen=True):
    """A configured extender and its transport."""

    extender: Extender
    transport: Transport

    def supports(self, verb: ExtenderVerb) -> bool:
        """Return whether the extender is configured for this verb."""
        return bool(verb.url_suffix(self.extender))

    def is_interested(self, pod: AdmittedPod) -> bool:
        """Return whether the pod uses one of the extender's `managedResources`, or it lists none."""
        managed_resources = {resource.name for resource in self.extender.managed_resources}
        if not managed_resources:
            return True
        spec = pod.spec
        return any(
            not managed_resources.isdisjoint(container.resources.requests)
            or not managed_resources.isdisjoint(container.resources.limits)
            for container in spec.all_containers
        )

    def filter(self, pod: AdmittedPod, nodes: Sequence[Node]) -> FilterReply:
        """Call `filter`. Raise CallError on failure."""
        return decode_filter_reply(self._send(ExtenderVerb.FILTER, self._nodes_request(pod, nodes)))

    def prioritize(self, pod: AdmittedPod, nodes: Sequence[Node]) -> list[tuple[str, int]]:
        """Call `prioritize` and return `(host, score)` pairs, or zeros if the verb is not configured.

        Raises:
            CallError: The call failed.
        """
        if not self.supports(ExtenderVerb.PRIORITIZE):
            return [(node.name, 0) for node in nodes]
        return decode_priorities(self._send(ExtenderVerb.PRIORITIZE, self._nodes_request(pod, nodes)))

    def preempt(
        self, pod: AdmittedPod, victims: Mapping[str, tuple[Iterable[AdmittedPod], int]]
    ) -> dict[str, MetaVictims]:
        """Call `preempt` with each node's victims and PDB violation count. Raise CallError on failure."""
        request = preemption_request(pod_json(pod), victims, by_uid=self.extender.node_cache_capable)
        return decode_preemption_reply(self._send(ExtenderVerb.PREEMPT, request))

    def _nodes_request(self, pod: AdmittedPod, nodes: Sequence[Node]) -> Json:
        return nodes_request(pod_json(pod), nodes, by_name=self.extender.node_cache_capable)

    def _send(self, verb: ExtenderVerb, request: Json) -> bytes:
        extender_call = ExtenderCall(self.extender, verb, request)
        http_reply = self.transport.send(extender_call)
        if http_reply.code != _HTTP_OK:
            raise ExtenderCallError(
                f"failed {extender_call.url_suffix} with extender at URL {extender_call.url}, code {http_reply.code}"
            )
        return http_reply.body
