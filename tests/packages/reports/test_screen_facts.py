"""A screen states what the reader must know, and offers nothing that only hides the result."""

import pytest

from kschedctl.objects.reporting.report_object import NamedObject, Setting
from kschedctl.objects.text.phrases import lower_first
from kschedctl.reports.cause_settings import setting_rows
from kschedctl.reports.model import Blocked, BlockedCause
from tests.support import cli
from tests.support import manifests as m
from tests.support import recorded_states as s
from tests.support.cases import Case, container, web
from tests.support.check_clusters import app

pytestmark = pytest.mark.usefixtures("in_tmp_path")

URGENT = m.pod("urgent", m.pod_spec(3000, priorityClassName="high"))
HIGH = m.priority_class("high", 1000)


def screen(command, cluster, release=(), **files):
    case = Case(command, cluster, release, **files)
    case.run()
    return " ".join(cli.run(*case.arguments).stdout.split())


@pytest.mark.parametrize("allowed", [0, 1])
def test_headline_of_preempt_names_a_violated_pdb(allowed):
    pdb = m.pdb("web", maxUnavailable=allowed) | {"status": {"disruptionsAllowed": allowed}}

    text = screen("preempt --dry-run", [m.node("a1"), HIGH, *app("web", "a1", cpu=3000), pdb], [URGENT])

    assert ("on a1, which violates PDB shop/web" in text) is not bool(allowed)


def test_preemption_policy_is_quoted_only_in_the_event():
    cluster = [m.node("a1"), HIGH | {"preemptionPolicy": "Never"}, *app("web", "a1", cpu=3000)]

    assert screen("preempt --dry-run -o wide", cluster, [URGENT]).count("not eligible") == 1


@pytest.mark.parametrize("is_bare", [True, False])
def test_gate_says_that_a_preempted_pod_is_lost(is_bare):
    victim = [s.pod("web", spec=m.pod_spec(3000))] if is_bare else app("web", "a1", cpu=3000)

    text = screen("gate", [m.node("a1"), HIGH, *victim], [URGENT])

    assert ("no controller" in text) is is_bare


@pytest.mark.parametrize("release", [[], [web()]], ids=["only pending pods", "with a release"])
def test_ignoring_pending_pods_is_offered_only_beside_another_request(release):
    text = screen("simulate", [m.node("a1"), m.pod("big", m.pod_spec(9000))], release)

    assert ("--ignore-pending" in text) is bool(release)


def test_gate_does_not_offer_to_accept_an_invalid_manifest():
    assert "--allow-caveat" not in screen("gate", [m.node("a1")], [web() | {"metadata": {"name": "Web_1"}}])


def test_result_of_since_is_no_caveat():
    earlier = [s.node("a1"), s.pod("other")]

    text = screen("gate --since old.json", [*earlier, *app("big", "a1", cpu=3800)], [web()], old=earlier)

    assert "was 0 in old.json" in text.partition("Next step")[0]


@pytest.mark.parametrize(("reason", "is_same"), [("Done", True), ("ProgressDeadlineExceeded", False)])
def test_order_of_conditions_is_no_difference(ask, reason, is_same):
    def conditions(reason):
        return [s.condition("Available", "False", "Down"), s.condition("Progressing", "False", reason)]

    old = list(s.deployment("web", conditions=conditions("Done")))
    new = list(s.deployment("web", conditions=conditions(reason)[::-1]))

    assert ask("snapshot diff old.json new.json", old=old, new=new)[1]["same"] is is_same


@pytest.mark.parametrize(
    ("text", "expected"),
    [("Add a node", "add a node"), ("A PV", "a PV"), ("PVC data", "PVC data"), ("NodePool gpu", "NodePool gpu")],
)
def test_continued_sentence_keeps_the_case_of_a_kind(text, expected):
    assert lower_first(text) == expected


def test_huge_cpu_request_has_one_unit():
    text = screen("explain", [m.node("a1")], [web(**container(resources={"requests": {"cpu": "600"}}))])

    assert "600 cpu" in text
    assert "600000m" not in text


@pytest.mark.parametrize(("value", "before", "verb"), [("present", "", "is new"), ("", "present", "was deleted")])
def test_whole_object_is_new_or_deleted(value, before, verb):
    pod = NamedObject(kind="Pod", name="big")
    setting = Setting(object=pod, path="", value=value, before=before, source="old.json")
    entry = Blocked(workload=pod, cause=BlockedCause(code="", text="", settings=[setting]))

    assert setting_rows([entry])[-1] == ("changed", f"Pod big {verb} since old.json")
