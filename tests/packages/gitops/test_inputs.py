"""`render` drops nothing silently, and keeps the limits of the other readers."""

from pathlib import Path

import pytest

from tests.support.gitops import URL, RenderedChange, application, deployment, file_contents, render, write_checkout

pytestmark = pytest.mark.usefixtures("in_tmp_path")
WITH_BASE = "root --base ../base"
HEADER = "apiVersion: v1\nkind: ConfigMap\nmetadata: {name: a}\n"
ALIASES = "x0: &a0 a\n" + "".join(f"x{i + 1}: &a{i + 1} [{f'*a{i}, ' * 10}]\n" for i in range(9))


def application_at(path):
    return application({"path": path}) | {"metadata": {"name": path, "namespace": "argocd"}}


LAYOUTS = {
    "one PATH": ({}, "root/a.yaml", "root/b.yaml"),
    "one application": ({"root/all.yaml": [application()]}, "apps/a.yaml", "apps/b.yaml"),
    "two applications": ({"root/all.yaml": [application_at("a"), application_at("b")]}, "a/a.yaml", "b/b.yaml"),
    "PATH and application": ({"root/all.yaml": [application()]}, "root/a.yaml", "apps/b.yaml"),
}


def copies(layout, first, second):
    files, first_name, second_name = LAYOUTS[layout]
    return files | {first_name: [first], second_name: [second]}


@pytest.mark.parametrize("layout", LAYOUTS)
def test_conflict_is_an_error_unless_the_base_has_it(layout):
    conflicting = copies(layout, deployment(cpu="9"), deployment())
    write_checkout("base", copies(layout, deployment(), deployment()))
    write_checkout("head", conflicting)
    messages = render(WITH_BASE, 2)

    assert all(f"{name}, line 1" in messages for name in LAYOUTS[layout][1:])
    write_checkout("base", conflicting)
    assert "the base has the same copies" in render(WITH_BASE)


@pytest.mark.parametrize("layout", LAYOUTS)
def test_identical_copies_count_once(layout):
    assert RenderedChange({}, copies(layout, deployment(), deployment())).gate()["verdict"] == "yes"


@pytest.mark.parametrize("layout", LAYOUTS)
def test_copy_that_remains_of_a_conflict_is_evaluated(layout):
    large = deployment(cpu="9")

    assert RenderedChange(copies(layout, deployment(), large), copies(layout, "", large)).gate()["verdict"] == "no"


def test_applications_with_one_name_conflict():
    write_checkout("head", copies("one PATH", application(), application({"path": "other"})))

    assert "Application argocd/shop is given twice" in render(exit_code=2)


def test_later_source_overrides_an_earlier_one():
    files = copies("two applications", deployment(cpu="9"), deployment())
    files["root/all.yaml"] = [application(sources=[{"repoURL": URL, "path": path} for path in "ab"])]

    assert RenderedChange({}, files).cpu() == "100m"


def test_shared_namespace_keeps_all_labels():
    first, second = (
        {"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": "shop", "labels": {key: "1"}}} for key in "ab"
    )
    change = RenderedChange({}, copies("two applications", first, second))

    assert change.head["Namespace/shop"]["metadata"]["labels"] == {"a": "1", "b": "1"}


def test_objects_with_a_generated_name_are_all_kept():
    job = {"apiVersion": "batch/v1", "kind": "Job", "metadata": {"generateName": "migrate-"}}
    write_checkout("head", copies("one application", job, job))
    render()

    assert "".join(file_contents().values()).count("kind: Job") == 2


def test_nested_base_and_output_are_no_part_of_the_change():
    root = application({"path": ".", "directory": {"recurse": True}})
    write_checkout("head", {"app.yaml": [root], "apps/web.yaml": [deployment(cpu="900m")]})
    write_checkout("head/main", {"app.yaml": [root], "apps/web.yaml": [deployment()]})
    for _ in range(2):
        render(". --base main --output out")
        assert "900m" in "".join(file_contents("head/out/head").values())


@pytest.mark.parametrize("name", ["values.yaml", "main.jsonnet", ".gitkeep"])
def test_path_needs_objects_in_one_revision(name):
    for side in ("base", "head"):
        write_checkout(side, {f"root/{name}": "{cpu: 1}", "other/web.yaml": [deployment()]})

    assert "root: has no Kubernetes objects" in render(f"other {WITH_BASE}", 2)
    render("root", 2)
    write_checkout("base", {"root/db.yaml": [deployment("db")]})
    render(WITH_BASE)


@pytest.mark.parametrize(
    ("text", "line"),
    [("a: b: c", 10), (ALIASES, 16), ("a: " + "[" * 100_000, 10), ("a: &a [*a]", 10)],
    ids=["syntax", "aliases", "depth", "cycle"],
)
@pytest.mark.parametrize("file", ["root/a.yaml", "apps/a.yaml"])
def test_bad_yaml_is_reported_at_its_own_line_unless_the_base_has_it(file, text, line):
    files = {
        "root/all.yaml": [application()],
        "apps/web.yaml": [deployment()],
        file: f"{HEADER}---\n\n\n{HEADER}{text}",
    }
    write_checkout("head", files)
    write_checkout("base", files)

    assert f"{file}, line {line}:" in render(exit_code=2)
    render(WITH_BASE)


@pytest.mark.parametrize("file", ["kustomization.yaml", "a.yaml", ".argocd-source.yaml"])
def test_aliases_are_limited_before_a_build(file):
    files = {"root/all.yaml": [application()], "apps/kustomization.yaml": "resources: [a.yaml]"}
    write_checkout("head", files | {f"apps/{file}": HEADER + ALIASES})

    assert "aliases expand" in render()


def test_link_loops_end():
    files = {"root/web.yaml": [deployment()], "root/a/up": Path(".."), "root/b/up": Path("..")}
    write_checkout("head", files)
    render()
    write_checkout("head", files | {"root/Chart.yaml": ""})

    assert "form a loop" in render(exit_code=2)


@pytest.mark.parametrize("target", ["absent", "db.yaml"])
def test_broken_link_is_an_error(target):
    write_checkout("head", {"root/web.yaml": [deployment()], "root/db.yaml": Path(target)})

    assert "root/db.yaml is not a regular file" in render(exit_code=2)
