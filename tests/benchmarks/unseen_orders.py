"""Try the recommended plans for some clusters in orders of events that their search has not used.

    python -m tests.benchmarks.unseen_orders CATALOGUE POOL CLUSTER...

A run fails if the drains do, if the loss of any node does more harm than the plan allows, or if a restart breaks.
"""

import sys
from collections import Counter

from msgspec.structs import replace

from kschedctl import Cluster
from kschedctl.control_plane.autoscaling.settings import read_instance_types
from kschedctl.objects.nodes.node_pools import pool_or_instance_type
from kschedctl.operations.plan.api import PlanQuestion, plan
from kschedctl.operations.plan.shrink import ConsolidationQuestion, consolidate
from kschedctl.simulation.modes import FailMode
from kschedctl.simulation.order import EventOrder
from kschedctl.whatif.changes.replace_pool import ReplacePool
from kschedctl.whatif.disruption.drain import drain
from kschedctl.whatif.node_planning.present_safety import failing_elsewhere, present_safety
from kschedctl.whatif.node_planning.removal_check import without_nodes
from kschedctl.whatif.orders import options_for_order
from kschedctl.whatif.risks.loss_judge import fatal_failures
from kschedctl.whatif.risks.new_risks import PresentLosses, RestartCheck
from kschedctl.whatif.simulate import SimulationSpec, simulate

SEEDS = range(1001, 1011)


def failures(session, failing_pools, removed=(), change=None, seeds=SEEDS):
    """Yield what fails in each order. Workloads that only the plan's `failing_pools` can run do not count."""
    options = session.scheduler.options
    today = simulate(session, options, SimulationSpec()).simulator
    losses = PresentLosses(today, FailMode.GONE)
    others = [node.name for node in today.api_state.nodes if pool_or_instance_type(node) not in failing_pools]
    excused = frozenset().union(*failing_elsewhere(losses, others).values())
    tolerance = replace(present_safety(losses, excused).tolerance, elsewhere=excused)
    restarts = RestartCheck(today)
    for order in map(EventOrder, seeds):
        spec = SimulationSpec(order=order, ignore_pending=True, changes=[change] if change else [])
        if change:
            result = simulate(session, options_for_order(options, order), spec)
        else:
            result = drain(
                session, options_for_order(options, order), order.shuffled(removed, str), one_by_one=True, spec=spec
            )
        with without_nodes(result.simulator, removed) as after:
            if not result.succeeds:
                yield "the drains"
            elif failure := next(fatal_failures(after, tolerance), None):
                yield f"{failure.pending[0].workload.full_name} without {failure.failed[0]}"
            elif restart := restarts.first_broken(after):
                yield restart.text


def main(catalogue, pool, *paths):
    runs = Counter()
    failed = Counter()
    asked = {"catalogue": catalogue}
    for path in paths:
        cluster = Cluster.load(path)
        session = cluster.with_autoscaling(False, instance_types=read_instance_types(catalogue, None)).session
        shrunk = consolidate(cluster, ConsolidationQuestion(**asked))
        replaced = plan(cluster, PlanQuestion(changes=[ReplacePool(pool)], **asked))
        best = replaced.replacement.options[0]
        change = ReplacePool(pool, best.node_type, best.count)
        removed = [node.name for node in shrunk.nodes]
        for command, report, action in (
            ("--shrink", shrunk, {"removed": removed}),
            ("--replace-pool", replaced, {"change": change}),
        ):
            problems = list(failures(session, report.safety.failing_pools, **action)) if report.found else []
            runs[command] += len(SEEDS) * report.found
            failed[command] += len(problems)
            print(path, command, report.verdict, *action.values(), problems, flush=True)
    for command, count in runs.items():
        print(f"{command}: {failed[command]} of {count} runs fail")


if __name__ == "__main__":
    main(*sys.argv[1:])
