"""Report what admission cannot decide about the requests of trials. A refusal fails the trial itself."""

from __future__ import annotations

from collections.abc import Iterator

from kschedctl.control_plane.apiserver.request import Undecided
from kschedctl.diagnosis.findings.checks.admission import write_findings
from kschedctl.diagnosis.findings.finding import Finding
from kschedctl.diagnosis.findings.registry import runs_on
from kschedctl.diagnosis.findings.subjects import Disruptions
from kschedctl.simulation.eviction.drain_requests import DrainRequests


@runs_on(Disruptions)
def undecided_requests(disruptions: Disruptions) -> Iterator[Finding]:
    """Ask about the drains here, because their forks are gone and a shortcut may have skipped them."""
    responses = list(disruptions.objections)
    if disruptions.drains:
        requests = DrainRequests(disruptions.result.api_state)
        selected = disruptions.restarted
        responses += (
            response
            for node in disruptions.drained_nodes
            for response in requests.objections(node.name)
            if selected is None or response.request.workload in selected or response.request.key.kind == "Node"
        )
    return write_findings(response for response in responses if isinstance(response, Undecided))
