"""The keys of the ranking that only decide between otherwise similar fixes."""

import pytest
from msgspec.structs import replace

from kschedctl.control_plane.workloads import WorkloadKey
from kschedctl.diagnosis.advice.fix import Bearing, Fix, FixReach
from kschedctl.diagnosis.advice.search.ranking import ranked
from kschedctl.diagnosis.advice.search_limits import FULL_LIMITS
from kschedctl.diagnosis.causes.steps.candidate_fix import Verification, placed_on
from kschedctl.diagnosis.causes.steps.costs import COSTS
from kschedctl.diagnosis.causes.steps.kinds import FixKind, Harm, Risk
from kschedctl.diagnosis.causes.steps.step import ChangeStep
from kschedctl.diagnosis.causes.steps.suspect import SuspectField
from kschedctl.objects.reporting.loss import ChangeLoss, LossKind

OUTAGE = frozenset({ChangeLoss(LossKind.OUTAGE, "shop/web")})
EVIDENCE = (SuspectField(WorkloadKey("Deployment", "shop", "web"), "/spec/template/spec/nodeSelector/pool"),)


def fix(text, cost=1.0, **fields):
    return Fix((ChangeStep(FixKind.SETTING, text, **fields),), cost, placed_on(["a1"]), reach=FixReach.QUESTION)


UNDO = Fix((ChangeStep(FixKind.UNDO, "Undo"),), 1.0, placed_on(["a1"]), reach=FixReach.QUESTION)
EVICTION = replace(UNDO, steps=(ChangeStep(FixKind.EVICT, "Evict"),), cost=6.0)
DEEP_CUT = replace(UNDO, steps=(ChangeStep(FixKind.REQUEST, "Cut", risk=Risk.DISRUPTIVE),), cost=4.0)


@pytest.mark.parametrize(
    ("better", "worse"),
    [
        (fix("Edit", cost=2.0), fix("Restart", losses=OUTAGE)),
        (fix("Correct", evidence=EVIDENCE), fix("Guess")),
        (fix("Tolerate", harms=frozenset({Harm.RESERVED_NODES})), fix("Restart", losses=OUTAGE)),
        (replace(fix("Edit", cost=4.0), bearing=Bearing.REPAIR), replace(fix("Buy"), bearing=Bearing.STOPGAP)),
        (fix("Restart", losses=OUTAGE), replace(fix("Buy"), bearing=Bearing.STOPGAP)),
        (fix("Edit", cost=4.0), UNDO),
        (UNDO, fix("Restart", losses=OUTAGE)),
        (fix("Edit", cost=4.0), replace(fix("Evict"), verification=Verification("a1", (), stranded_victims=1))),
        (EVICTION, DEEP_CUT),
        (EVICTION, fix("Recreate", risk=Risk.DISRUPTIVE, losses=frozenset({ChangeLoss(LossKind.CLAIM, "shop/db")}))),
    ],
    ids=[
        "costlier without an outage",
        "with evidence",
        "side effect without an outage",
        "repair",
        "repair with an outage",
        "keeps the intent",
        "undo before harm",
        "victims run again",
        "eviction before a deep cut",
        "eviction before deleting a PVC",
    ],
)
def test_better_fix_leads_whatever_the_order_of_finding(better, worse):
    for fixes in ([better, worse], [worse, better]):
        assert ranked(fixes, FULL_LIMITS, COSTS)[0].steps == better.steps
