"""A small cluster and a signature check for the Python API of earlier releases."""

import inspect

import kschedctl
from kschedctl.scheduler.cycle.options import SchedulingOptions
from tests.support.whatif import node, objects, pod, replica

OPTIONS = SchedulingOptions()
OBJECTS = [node("a"), node("b", cpu="2"), replica("web", "a", cpu="2")]
URGENT = pod("urgent", cpu="4", priority=10)


def check_calls(function, old_parameters):
    """Bind the longest and the shortest call that the old signature allowed."""
    old = inspect.signature(eval(f"lambda {old_parameters.replace('=', '=0')}: 0")).parameters.values()
    named = [p for p in old if p.kind not in (p.VAR_POSITIONAL, p.VAR_KEYWORD)]
    for given in (named, [p for p in named if p.default is p.empty]):
        positional = [p for p in given if p.kind != p.KEYWORD_ONLY]
        bound = inspect.signature(function).bind(*positional, **{p.name: p for p in given if p not in positional})
        if any(bound.arguments.get(p.name) is not p for p in positional if p.kind != p.POSITIONAL_ONLY):
            raise TypeError(f"the parameters were ({old_parameters})")


def cluster_of(*more):
    return kschedctl.Cluster(objects(OBJECTS, *more), kschedctl.scheduler_of())
