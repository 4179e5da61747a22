"""A screen tells a fact at most twice. `-o wide` keeps the repeats, and what adds anything stays."""

import pytest

from kschedctl.objects.reporting.report_object import NamedObject, Setting
from kschedctl.reports.blocked_facts import QuotedRecord, RevisionDifference, WorkloadFacts
from kschedctl.reports.cause_settings import RUNNING_REVISION
from kschedctl.reports.diagnostic.repeats import quoting_sentences, telling_records, unstated_differences
from kschedctl.reports.model import Blocked, BlockedCause
from tests.support import cli
from tests.support import manifests as m
from tests.support.cases import Case, web
from tests.support.check_clusters import running

WEB = NamedObject(kind="Deployment", namespace="shop", name="web")
SPEC = "/spec/template/spec"
REFUSAL = "is invalid: must be less than or equal to cpu limit of 200m"
SELECTOR = RevisionDifference("nodeSelector", "pool=a", "pool=b", f"{SPEC}/nodeSelector")
NODE_AFFINITY = RevisionDifference("required node affinity", "", "a Exists", f"{SPEC}/affinity/nodeAffinity")
POD_AFFINITY = RevisionDifference("required pod affinity", "", "per zone", f"{SPEC}/affinity/podAffinity")


def record(reason, message):
    return QuotedRecord(object=WEB, gone=False, others=0, age_seconds=1, reason=reason, message=message)


def blocked(settings=(), **facts):
    cause = BlockedCause(code="NodeSelector", text="no node matches", settings=list(settings))
    return Blocked(workload=WEB, stage="schedule", cause=cause, facts=WorkloadFacts(**facts))


@pytest.mark.parametrize(
    ("path", "before", "differences", "shown"),
    [
        pytest.param("nodeSelector/pool", "a", [SELECTOR, NODE_AFFINITY], [NODE_AFFINITY], id="the same change"),
        pytest.param("affinity", "", [SELECTOR, NODE_AFFINITY], [SELECTOR], id="the same addition"),
        pytest.param("nodeSelector/pools", "", [SELECTOR], [SELECTOR], id="a renamed key"),
        pytest.param("affinity", "", [NODE_AFFINITY, POD_AFFINITY], [NODE_AFFINITY, POD_AFFINITY], id="two parts"),
        pytest.param("nodeSelector/pool", None, [SELECTOR], [SELECTOR], id="no sentence has the change"),
    ],
)
def test_difference_is_left_out_only_if_a_sentence_gives_it(path, before, differences, shown):
    changed = Setting(object=WEB, path=f"{SPEC}/{path}", value="b", before=before, source=RUNNING_REVISION)
    assert unstated_differences(blocked([changed], differences=differences)) == shown


@pytest.mark.parametrize(
    ("code", "evidence", "shown"),
    [
        pytest.param("limit-range-rejected", ["A default applies."], [2, 3], id="headline and evidence have it"),
        pytest.param("limit-range-rejected", [], [0, 2, 3], id="only the headline has it"),
        pytest.param("pod-security", ["It violates a level."], [0, 2, 3], id="the Event has more"),
    ],
)
def test_refusal_is_quoted_at_most_once_and_other_records_stay(code, evidence, shown):
    records = [
        record("FailedCreate", f'Pod "web-1" {REFUSAL}'),
        record("ReplicaFailure=True FailedCreate", f'Pod "web-2" {REFUSAL}'),
        record("FailedCreate", "a webhook denied the request"),
        record("FailedMount", REFUSAL),
    ]
    cause = BlockedCause(code=code, text=f"FailedCreate: {records[0].message}", evidence=evidence)
    assert telling_records(records, cause) == [records[index] for index in shown]


def test_later_sentence_that_quotes_the_first_record_is_a_repeat():
    entry = blocked(recorded=[record("Ready=Unknown", "Kubelet stopped."), record("Evicted", "Low on memory.")])
    first, second = "Its status says: Kubelet stopped.", "The kubelet says: Low on memory."
    assert quoting_sentences(entry, ["It is down.", first, second]) == [first]
    assert quoting_sentences(entry, [first, second]) == []


@pytest.mark.usefixtures("in_tmp_path")
def test_amounts_of_a_shortage_in_the_headline_are_left_to_the_table():
    case = Case("simulate", [m.node("a1"), *running(web(1, 2500), "a1")], [web(2, 2500)])
    (aside,) = case.run("--no-fixes").report["blocked"][0]["cause"]["asides"]
    screen, wide = (
        " ".join(cli.run(*case.arguments, "--no-fixes", *flags).text.split()) for flags in ([], ["-o", "wide"])
    )
    assert ("requests 2500m, 1500m free" in screen, aside in screen, aside in wide) == (True, False, True)


@pytest.mark.usefixtures("in_tmp_path")
def test_full_quota_is_compared_with_the_usage_of_today_and_with_that_of_all_new_pods():
    quota = m.manifest("v1", "ResourceQuota", "team", m.NAMESPACE, spec={"hard": {"requests.cpu": "300m"}})
    case = Case("simulate", [m.node("a1"), quota, *running(web(1, 100), "a1")], [web(5, 100)])
    assert case.run("--no-fixes").report["blocked"][0]["cause"]["reason"].endswith("from 100m to 500m")
