"""A gate calls a fix tested only if the same command then has no new doubt."""

import json
from pathlib import Path

import pytest

from tests.support import manifests as m
from tests.support.pull_requests import SYSTEM, app, job

NODES = [m.node("a1", "a"), m.node("a2", "a"), *SYSTEM]
MISTYPED = {"nodeSelector": {"kubernetes.io/os": "linx"}}


def chart(*objects, **annotations):
    labels = {"app.kubernetes.io/managed-by": "Helm", "app.kubernetes.io/instance": "shop"}
    for obj in objects:
        metadata = obj["metadata"]
        metadata["labels"] = metadata.get("labels", {}) | labels
        metadata["annotations"] = metadata.get("annotations", {}) | annotations
    return list(objects)


def installed(*objects):
    return chart(*objects, **{"meta.helm.sh/release-name": "shop"})


def outdated_base(has_doubt):
    base = [app("web", 1, 1000), app("api", 1, 1000)]
    return base, [app("web", 5, 1000, **MISTYPED), base[1]], [base[0], app("api", 4 if has_doubt else 1, 1000)]


def stuck_neighbor(has_doubt):
    def release(**spec):
        return [app("web", 1, 100, **spec), app("big", 1, 9000 if has_doubt else 100)]

    return chart(*release()), chart(*release(**MISTYPED)), installed(*release())


def failed_revision(has_doubt):
    hook = job("check", m.pod_spec(9000 if has_doubt else 10), **{"helm.sh/hook": "post-install,post-upgrade"})
    return chart(app("old", 2, 3000), hook), chart(app("new", 2, 3000, **MISTYPED)), installed(app("old", 2, 3000))


@pytest.mark.parametrize("has_doubt", [True, False])
@pytest.mark.parametrize(
    ("build", "code"),
    [
        (outdated_base, "base-outdated"),
        (stuck_neighbor, "helm-wait-times-out"),
        (failed_revision, "helm-history-unknown"),
    ],
)
@pytest.mark.usefixtures("certain_answers")
def test_first_fix_names_the_doubt_that_it_leads_to(gate, build, code, has_doubt):
    base, head, running = build(has_doubt)

    def ask(*flags):
        return gate(base, head, *flags, running=running, nodes=NODES)

    fix = ask()[1]["fixes"][0]
    Path("fix.json").write_text(json.dumps([change["entry"] for change in fix["changes"]]))
    done, after = ask("--no-fixes", "--changes", "fix.json")

    doubts = [caveat for caveat in after["simulation"]["cluster"]["caveats"] if caveat["weight"] != "note"]
    expected = (2, [code], "assumed") if has_doubt else (0, [], "passes")
    assert (done.code, [doubt["code"] for doubt in doubts], fix["proof"]) == expected
    assert fix.get("doubt", "") == "".join(doubt["reason"] for doubt in doubts)
