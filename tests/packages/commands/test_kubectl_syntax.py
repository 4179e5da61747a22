"""Options accept the same syntax as in kubectl."""

import pytest

POD = ("explain", "tests/fixtures/explain-tie/pod.yaml", "-c", "tests/fixtures/explain-tie/cluster.yaml")
EVICTION = ("preempt", "fixtures/quickstart/trainer.yaml", "-c", "fixtures/quickstart/cluster.yaml", "-q")

pytestmark = pytest.mark.usefixtures("in_the_root")


@pytest.mark.parametrize("spelt", [("-o=name",), ("-oname",), ("-o", "name"), ("--output=name",)])
def test_flag_value_may_be_attached_or_separate(run, spelt):
    assert run(*POD, *spelt) == run(*POD, "--output", "name")


@pytest.mark.parametrize(
    ("spelt", "plain"),
    [
        (("--quiet=true",), ("--quiet",)),
        (("-q=true",), ("--quiet",)),
        (("--quiet=false",), ()),
        (("-q", "--quiet=false"), ("-q",)),
    ],
)
def test_boolean_flags_accept_true_and_false(run, spelt, plain):
    assert run(*POD, *spelt) == run(*POD, *plain)


@pytest.mark.slow
@pytest.mark.parametrize("value", ["--preemption=false", "--no-preemption=true"])
def test_preemption_false_equals_no_preemption(run, value):
    simulation = ("simulate", "-c", "fixtures/release-shop/cluster.yaml", "-q")
    release = "fixtures/release-shop/manifests"
    assert run(*simulation, release, value) == run(*simulation, release, "--no-preemption")


@pytest.mark.parametrize("spelt", ["--dry-run", "--dry-run=client", "--dry-run=server", "--dry-run=true"])
def test_dry_run_client_and_server_change_nothing(run, spelt):
    assert run(*EVICTION, spelt) == run(*EVICTION)


@pytest.mark.parametrize(
    ("spelt", "message"),
    [
        pytest.param("--dry-run=none", "never modifies a cluster", id="a wet run"),
        pytest.param("--dry-run=sever", "accepts only client, server, true", id="a misspelt run"),
        pytest.param("--quiet=maybe", "--quiet accepts only true, false", id="no truth value"),
    ],
)
def test_invalid_boolean_or_dry_run_value_is_rejected(run, spelt, message):
    result = run(*EVICTION, spelt)
    assert (result.code, result.out) == (2, "")
    assert message in result.err


def test_arguments_after_double_dash_are_not_flags(run):
    result = run("explain", "-c", "tests/fixtures/explain-tie/cluster.yaml", "--", "-o=json")
    assert "-o=json: no such file or directory" in result.err


SHOP = ("-n", "shop", "-c", "fixtures/release-shop/cluster.yaml")


@pytest.mark.parametrize("verb", ["explain", "preempt", "capacity"])
@pytest.mark.parametrize("words", [("deploy", "web"), ("Deployments", "web"), ("deployment.apps", "web")])
def test_kind_and_name_may_be_separate_arguments(run, verb, words):
    assert run(verb, *words, *SHOP, "-q") == run(verb, "deployment/web", *SHOP, "-q")


@pytest.mark.parametrize("words", [("pods",), ("gadget", "web"), ("pod", "fixtures/quickstart/pod.yaml")])
def test_other_arguments_are_treated_as_files_or_pod_names(run, words):
    assert f"{words[0]}: no such file, and pod" in run("explain", *words, *SHOP).err


@pytest.mark.parametrize("option", ["-A", "--all-namespaces"])
@pytest.mark.parametrize("verb", ["explain", "preempt"])
def test_all_namespaces_flag_overrides_namespace_flag(run, tmp_path, monkeypatch, verb, option):
    monkeypatch.chdir(tmp_path)
    pods = "".join(
        f"---\napiVersion: v1\nkind: Pod\nmetadata: {{name: p, namespace: {namespace}}}\n"
        "spec: {containers: [{name: c, image: i}]}\n"
        for namespace in ("here", "there")
    )
    (tmp_path / "cluster.yaml").write_text(pods)
    assert run(verb, option, "-c", "cluster.yaml", "-o", "name") == run(verb, "-c", "cluster.yaml", "-o", "name")
    assert run(verb, "-n", "here", option, "-c", "cluster.yaml", "-o", "name").out.count("\n") == 2
    assert run(verb, "-n", "here", "-c", "cluster.yaml", "-o", "name").out.count("\n") == 1
