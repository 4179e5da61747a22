"""Released functions of node planning that it no longer uses."""

from __future__ import annotations

from typing import Any

from kschedctl.errors import InputError, KschedError, UsageError
from kschedctl.simulation.api_state import ApiState
from kschedctl.simulation.session import Session
from kschedctl.simulation.simulator import Simulator
from kschedctl.sources.document import raise_all
from kschedctl.whatif.changes.targets import find_nodes
from kschedctl.whatif.node_planning.node_type_catalog import NodeTypeCatalog
from kschedctl.whatif.node_planning.removal_search import RemovalSearch


def check_models(catalogue: NodeTypeCatalog, world: ApiState) -> None:
    """Check that every node named by a `like` field exists.

    Raises:
        InputError: One node was not found.
        InputErrors: Several were not found.
    """
    problems = list[KschedError]()
    for shape, place in zip(catalogue.shapes, catalogue.places, strict=True):
        try:
            if shape.like:
                find_nodes(world, shape.like)
        except UsageError as error:
            problems.append(InputError(error.message, place=place, hint=error.hint))
    raise_all(problems)


def init_removal_search(self: RemovalSearch, session: Session, workload_of: object, *args: Any, **kwargs: Any) -> None:
    """Search in a simulation of the session."""
    RemovalSearch.__init__(self, Simulator.attach(session), *args, **kwargs)
