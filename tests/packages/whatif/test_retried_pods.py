"""A rejected bare pod is history once a newer bare pod with its labels runs. Ages are minutes."""

import pytest

from tests.support import cli
from tests.support import recorded_states as s
from tests.support.cases import patched

TASK = {"dag": "nightly", "task": "load"}
WEB, WEB_SET = s.deployment("web")


def attempt(name, labels, age, phase="Running", namespace="shop", **fields):
    pod = s.pod(name, age=age, phase=phase, ready=phase == "Running", **fields)
    return pod | {"metadata": pod["metadata"] | {"labels": labels, "namespace": namespace}}


RETRIES = {
    "runs": (TASK, attempt("retry", TASK, 15), True),
    "has succeeded": (TASK, attempt("retry", TASK, 15, "Succeeded"), True),
    "has a further label": (TASK, attempt("retry", TASK | {"worker": "2"}, 15), True),
    "counts its tries": (TASK | {"try_number": "1"}, attempt("retry", TASK | {"try_number": "2"}, 15), True),
    "is older": (TASK, attempt("retry", TASK, 25), False),
    "has failed": (TASK, attempt("retry", TASK, 15, "Failed"), False),
    "is another task": (TASK, attempt("retry", TASK | {"task": "clean"}, 15), False),
    "is in another namespace": (TASK, attempt("retry", TASK, 15, namespace="other"), False),
    "has a controller": (TASK, attempt("retry", TASK, 15, owner=WEB_SET), False),
    "shares no label": ({}, attempt("retry", {}, 15), False),
}


@pytest.mark.parametrize("name", RETRIES)
def test_rejection_ends_only_with_a_retry(in_tmp_path, name):
    labels, retry, is_history = RETRIES[name]
    rejected = patched(attempt("first", labels, 20, "Failed"), status={"reason": "OutOfmemory"})

    report = cli.ask_json("explain --no-fixes", [s.node("a1"), rejected, retry]).report

    assert ("first" not in {entry["workload"]["name"] for entry in report["blocked"]}) == is_history
