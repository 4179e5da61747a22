"""A RuntimeClass may be a sandbox, so no first step gives it up to save its overhead."""

import pytest

from tests.support import manifests as m
from tests.support.cases import Case, web
from tests.support.check_clusters import app

pytestmark = pytest.mark.usefixtures("in_tmp_path")
LOSS = "At the cost of any sandbox"


def fix_texts(command, class_name="kata", **class_fields):
    kata = m.manifest("node.k8s.io/v1", "RuntimeClass", "kata", handler="kata", **class_fields)
    cluster = [m.node("a1"), kata, *app("web", "a1", cpu=1900)]
    report = Case(command, cluster, [web(1, 1900, runtimeClassName=class_name)]).run().report
    assert report["verdict"] == "no"
    return [fix["text"] for part in (report, *report.get("items", ())) for fix in part.get("fixes", ())]


@pytest.mark.parametrize("command", ["gate", "simulate", "explain"])
@pytest.mark.parametrize("overhead", ["250m", "3900m"])
def test_runtime_class_is_not_dropped_first_to_save_overhead(command, overhead):
    texts = fix_texts(command, overhead={"podFixed": {"cpu": overhead}})
    assert not any("runtimeClassName" in text for text in texts[:1])
    assert all(text.startswith(LOSS) for text in texts if "runtimeClassName" in text)


def test_dropping_a_runtime_class_without_nodes_states_the_loss():
    texts = fix_texts("gate", scheduling={"nodeSelector": {"isolation": "strong"}})
    (removal,) = (text for text in texts if "runtimeClassName" in text)
    assert removal.startswith(LOSS)


def test_correcting_a_misspelled_runtime_class_loses_nothing():
    assert not fix_texts("gate", "katta")[0].startswith(LOSS)
