"""Faults injected into a real control plane: the cause names the faulty setting, and the first fix changes it."""

from collections import Counter
from functools import cache

import pytest

from tests.accuracy.consistency import removals
from tests.accuracy.faults import questions, records, score
from tests.support import cli

KINDS = [
    "cpu-unit",
    "node-label-removed",
    "pdb-overlap",
    "daemonset-grew",
    "pod-affinity-namespace",
    "priority-class",
    "quota-lowered",
    "service-account",
    "storage-class",
    "toleration-dropped",
    "topology-key",
    "default-storage-class-unset",
    "local-volume-short-hostname",
    "pdb-selector-empty",
    "quota-requires-cpu-limits",
    "runtime-overhead-unit",
    "toleration-effect-mismatch",
    "capacity-tracking-without-reports",
    "claim-access-mode",
    "storage-class-other-region",
    "sidecar-without-requests",
]


@cache
def records_by_kind():
    return {record["kind"]: record for record in records.read()}


@pytest.mark.slow
@pytest.mark.parametrize("kind", KINDS)
def test_cause_and_first_fix_have_the_faulty_setting(in_tmp_path, kind):
    record = records_by_kind()[kind]
    (fault,) = record["faults"]
    arguments = questions.write_inputs(record, in_tmp_path)
    for question in score.diagnosing_questions(record):
        report = cli.run(*arguments[question], "-o", "json").report
        assert len(score.causes(fault, report)) == 1
        assert score.names_setting(fault, report)
        assert score.corrects_setting(fault, report, record)


@pytest.mark.parametrize("kind", ["priority-class", "daemonset-grew", "storage-class"])
def test_export_that_shows_what_it_lacks_never_turns_a_no_into_a_yes(in_tmp_path, kind):
    counts = Counter()
    assert not list(removals.check(records_by_kind()[kind], counts))
    assert counts.total() > 5
