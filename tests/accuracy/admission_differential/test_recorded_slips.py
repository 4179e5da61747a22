"""Replay the recorded answers to slips in ordinary manifests."""

from kschedctl.control_plane.admission.validation.omissions import creation_problems, omission_problems
from kschedctl.control_plane.admission.validation.other_kinds import other_kind_problems
from tests.accuracy.admission_differential import slips
from tests.accuracy.admission_differential.comparison import read_cases
from tests.support.builders import admission_gates

CASES = read_cases(slips.RECORDING)
GATES = admission_gates()
_KINDS_WITH_OTHER_CHECKS = ("CronJob", "Job", "PersistentVolumeClaim", "Pod", "PodDisruptionBudget", "Secret")


def breaks_a_rule(manifest):
    return any((*other_kind_problems(manifest, GATES), *omission_problems(manifest), *creation_problems(manifest)))


def is_missed(case, directory):
    return slips.our_answer(case, directory)[0] == "accept"


def test_rules_refuse_the_same_new_objects_as_the_server(tmp_path):
    cases = [case for case in CASES if not (case["live"] or case["manifest"]["kind"] in _KINDS_WITH_OTHER_CHECKS)]
    differences = [case for case in cases if breaks_a_rule(case["manifest"]) != bool(case["error"])]

    # The input reader and the CEL library find the rest, which takes a whole command.
    assert [case["slip"] for case in differences if not case["error"] or is_missed(case, tmp_path)] == []


def test_gate_agrees_on_a_sample(tmp_path):
    answers = [(case, slips.our_answer(case, tmp_path, as_snapshot=True)[0]) for case in CASES[::60]]

    assert [case["slip"] for case, ours in answers if ours == ("accept" if case["error"] else "reject")] == []
