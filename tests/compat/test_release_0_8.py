"""Command lines and JSON values of 0.8.0."""

import pytest

from tests.support import recorded_states as s
from tests.support.cases import Case, patched
from tests.support.check_clusters import app

pytestmark = pytest.mark.usefixtures("in_tmp_path")


def reports(arguments, objects):
    report = Case(f"explain {arguments}", [s.node("a1"), *objects]).report()
    return report.get("items", [report])


@pytest.mark.parametrize("namespace", ["no", "node", "nodes"])
@pytest.mark.parametrize(
    ("arguments", "kinds"),
    [
        ("{0}/web", ["Explanation"]),
        ("{0}/web --node a1", ["Explanation"]),
        ("{0}/web {0}/pod/a1", ["Explanation", "Explanation"]),
        ("{0}/a1", ["NodeExplanation"]),
    ],
)
def test_namespace_named_like_the_node_type(namespace, arguments, kinds):
    pods = [patched(s.pod(name), metadata={"namespace": namespace}) for name in ("web", "a1")]

    assert [report["kind"] for report in reports(arguments.format(namespace), pods)] == kinds


def test_surprises_count_the_ready_pods():
    objects = app("web", "a1", "a1")
    (report,) = reports(f"deploy/web -n {objects[0]['metadata']['namespace']}", objects)

    assert report["surprises"] == ["2/2 pods are ready now"]
