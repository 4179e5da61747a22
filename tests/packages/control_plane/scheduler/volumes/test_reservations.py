"""Reservations that incrementally follow the assumed bindings equal those rebuilt from scratch."""

from hypothesis import given
from hypothesis import strategies as st

from kschedctl.control_plane.scheduler.volumes.assumed_bindings import AssumedBindings, BindingPlan, ClaimReference
from kschedctl.control_plane.scheduler.volumes.claims import claim_key, claim_uid
from kschedctl.control_plane.scheduler.volumes.static_matching import Reservations
from tests.support.storage import claim, volume

CLAIMS = [claim(name) for name in "abc"]
VOLUMES = [
    volume("free"),
    volume("other"),
    volume("written", claimRef={"namespace": "default", "name": "a", "uid": ""}),
    volume("of an earlier a", claimRef={"namespace": "default", "name": "a", "uid": "gone"}),
]
NAMES = [*(made.name for made in VOLUMES), "of another class"]


def seen(reservations):
    names = [made.name for made in VOLUMES]
    return (
        dict(zip(names, reservations.claimed.tolist(), strict=True)),
        {made.name: [names[i] for i in reservations.reserved_for(made)] for made in CLAIMS},
    )


def test_claim_ref_reserves_a_pv_only_for_the_pvc_with_that_uid():
    claimed, of = seen(Reservations(VOLUMES, AssumedBindings()))
    assert claimed == {"free": False, "other": False, "written": True, "of an earlier a": True}
    assert of == {"a": ["written"], "b": [], "c": []}


def test_assumed_binding_reserves_a_pv_until_undone():
    assumed = AssumedBindings()
    reservations = Reservations(VOLUMES, assumed)
    before = seen(reservations)
    undo = assumed.commit(plan(("free", "b"), ("written", "c")))
    claimed, of = seen(reservations.sync())
    assert claimed["free"]
    assert of == {"a": [], "b": ["free"], "c": ["written"]}
    undo()
    assert seen(reservations.sync()) == before


def plan(*promised):
    by_name = {made.name: ClaimReference(claim_key(made), claim_uid(made)) for made in CLAIMS}
    return BindingPlan("n1", tuple((name, by_name[wanted]) for name, wanted in promised))


PROMISES = st.lists(st.tuples(st.sampled_from(NAMES), st.sampled_from("abc")), min_size=1, max_size=3)


@given(st.lists(st.one_of(st.none(), PROMISES), max_size=8), st.sets(st.integers(0, 8)))
def test_incremental_reservations_match_a_rebuild_after_any_changes(steps, looks):
    """A step of None undoes the latest bindings. Reads between steps must not affect later results."""
    assumed = AssumedBindings()
    reservations = Reservations(VOLUMES, assumed)
    undo = []
    for number, step in enumerate(steps):
        if step is not None:
            undo.append(assumed.commit(plan(*step)))
        elif undo:
            undo.pop()()
        if number in looks:
            reservations.sync()
    assert seen(reservations.sync()) == seen(Reservations(VOLUMES, assumed))
