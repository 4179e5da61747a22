"""A screen names the value at fault, and its step has an edit or a command."""

import pytest

from kschedctl.admission.refusal_wording import refusal_wording
from kschedctl.admission.rejection import AdmissionRejection, FieldProblem, LimitBreach
from kschedctl.causes.suspect import field_label
from tests.support import cli, kueue
from tests.support import manifests as m

pytestmark = pytest.mark.usefixtures("in_tmp_path")


def test_job_above_its_quota_and_the_nodes_gets_a_lower_parallelism():
    cluster = [m.node("a1"), kueue.flavor(), kueue.cluster_queue(), kueue.local_queue()]

    screen = cli.ask("gate", cluster, kueue.job(pods=3, cpu=2000)).text

    assert "3 pods together, and each requests 2 cpu" in screen
    assert "(tested): lower parallelism from 3 to 2" in screen


@pytest.mark.parametrize(
    ("error", "bound", "worst"),
    [
        ("cpu max limit to request ratio per Container is 1, but provided ratio is", "maxLimitRequestRatio", "c8"),
        ("maximum cpu usage per Container is 1, but limit is", "max", "c8"),
        ("minimum cpu usage per Container is 9, but request is", "min", "c2"),
    ],
)
def test_limit_range_refusal_leads_with_the_worst_container(error, bound, worst):
    amounts = (4, 8, 2)
    problems = tuple(
        FieldProblem(
            "",
            f"forbidden: {error} {amount}",
            breach=LimitBreach(f"container c{amount}", f"{bound}.cpu", "shop/sizes", "cpu"),
        )
        for amount in amounts
    )

    words = refusal_wording(str(AdmissionRejection(problems)), "shop", problems=problems)

    assert f" {worst[1]}" in words.reason
    assert f"container {worst}" in " ".join([words.reason, *words.evidence])


def test_label_key_is_set_apart_from_its_field():
    assert field_label(("scheduling", "nodeSelector", "example.com/disk")) == "nodeSelector example.com/disk"
