"""Completion of object names from files and from a live cluster."""

import shlex
from pathlib import Path

import pytest

from commands.main import run
from tests.support.builders import node, pod
from tests.support.check_clusters import app, write
from tests.support.live.server import Reply, status


@pytest.fixture
def complete(tmp_path, monkeypatch, capsys):
    """Return a function that completes the last word as kubectl asks for it."""
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("HOME", str(tmp_path))
    monkeypatch.setenv("KUBECONFIG", str(tmp_path / "kubeconfig"))
    monkeypatch.delenv("KSCHEDCTL_CLUSTER", raising=False)
    monkeypatch.setattr("sys.argv", ["/bin/kubectl_complete-whatif"])
    for limit in ("_REQUEST_SECONDS", "_TOTAL_SECONDS"):
        monkeypatch.setattr(f"commands.name_completion.{limit}", 600)
    nodes = map(node, ["n1", "n2", "n$(id)", "n`id`", "n *", "n\n:4", "-n"])
    write(Path("c.json"), *nodes, *app("web", "n1"), pod("db", namespace="shop"), pod("cart"))

    def offered(line):
        with pytest.raises(SystemExit) as exit_:
            run(shlex.split(line))
        printed = capsys.readouterr()
        assert (exit_.value.code or 0, printed.err) == (0, "")
        return printed.out.removesuffix(":0\n").split()

    return offered


@pytest.mark.parametrize(
    ("line", "names"),
    [
        ("drain -c c.json ''", "n1 n2"),
        ("-c ~/c.json drain n2", "n2"),
        ("explain -c=c.json --node=n", "n1 n2"),
        ("simulate -c c.json --cordon ''", "n1 n2"),
        ("check -c c.json -n ''", "default shop"),
        ("-c c.json -n s", "shop"),
        ("explain -c c.json d", ""),
        ("explain -c c.json nod", "node/-n node/n1 node/n2"),
        ("explain -c c.json no/n", "no/n1 no/n2"),
        ("explain -c c.json -n shop d", "db deployment/web"),
        ("capacity -c c.json -n shop deploy/", "deploy/web"),
        ("explain -c c.json shop/po/d", "shop/po/db"),
        ("simulate -c c.json -n shop --scale ''", "deployment/web"),
        ("explain -c c.json ca", "cart"),
        pytest.param("explain -c c.json c", "", id="a file matches"),
        ("drain -c missing.json ''", ""),
        ("drain -c - ''", ""),
        ("drain --force=maybe ''", ""),
        pytest.param("drain ''", "", id="no kubeconfig"),
    ],
)
def test_names_come_from_the_cluster_file(complete, line, names):
    assert complete(line) == names.split()


def test_words_that_bash_splits_are_joined(complete, monkeypatch):
    Path("c.json").rename("a:b@c.json")
    words = ["kschedctl", "explain", "--cluster", "=", "a", ":", "b", "@", "c.json", "--node", "=", "n"]
    monkeypatch.setattr("sys.argv", ["kschedctl"])
    monkeypatch.setenv("COLUMNS", "80")
    monkeypatch.setenv("_KSCHEDCTL_COMPLETE", "complete_bash")
    monkeypatch.setenv("COMP_WORDS", "\n".join(words))
    monkeypatch.setenv("COMP_CWORD", str(len(words) - 1))
    assert complete("") == ["n1", "n2"]


def test_live_names_follow_the_connection_options(complete, server, configure):
    Path(configure(context={"namespace": "shop"})).rename("other")
    for namespace in ("shop", "data", "default"):
        table = {"metadata": {}, "rows": [{"cells": [f"{namespace}-web"]}]}
        server.always(f"/apis/apps/v1/namespaces/{namespace}/deployments", Reply(200, table))
    assert complete("explain --kubeconfig other deploy/") == ["deploy/shop-web"]
    assert complete("explain --kubeconfig other -n data deploy/") == ["deploy/data-web"]
    assert complete("explain --kubeconfig other --context viewer de") == ["deployment/default-web"]
    assert {seen.method for seen in server.seen} == {"GET"}


def test_cluster_file_keeps_completion_offline(complete, server, kubeconfig):
    assert (complete("drain -c c.json ''"), server.seen) == (["n1", "n2"], [])


def test_refusing_or_silent_server_gives_no_names(complete, server, kubeconfig, monkeypatch):
    server.plan("/api/v1/nodes", status(403, "Forbidden", "no"))
    assert complete("drain ''") == []
    assert len(server.seen) == 1
    requested = server.hang("/api/v1/nodes")
    monkeypatch.setattr("commands.name_completion._TOTAL_SECONDS", 0.01)
    assert complete("drain ''") == []
    requested.wait()
