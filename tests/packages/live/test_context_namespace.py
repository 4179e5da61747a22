"""The context's namespace is a default, as in kubectl; unlike -n, it does not restrict manifests."""

import json
import os
from pathlib import Path

import pytest

from commands.main import run
from tests.support.builders import node, pod
from tests.support.live.server import items, status


@pytest.fixture
def cli(configure, server, tmp_path, monkeypatch, capsys):
    monkeypatch.chdir(tmp_path)
    monkeypatch.delenv("KSCHEDCTL_CLUSTER", raising=False)
    monkeypatch.setenv("KUBECONFIG", configure(context={"namespace": "shop"}))
    server.always("/api/v1/nodes", items("Node", node("n1")))
    server.always("/api/v1/pods", items("Pod", pod("web", namespace="shop"), pod("db", namespace="data")))
    files = {
        "bare.json": {**pod("new"), "metadata": {"name": "new"}},
        "other.json": pod("new", namespace="data"),
        "patch.json": {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "web", "labels": {"a": "b"}}},
        "nodes.json": node("n1"),
    }
    for name, content in files.items():
        Path(name).write_text(json.dumps(content))

    def output(arguments):
        with pytest.raises(SystemExit) as exit_:
            run([*arguments.split(), "-o", "json"])
        printed = capsys.readouterr()
        assert exit_.value.code == 0, printed.err
        return printed.out

    return output


@pytest.mark.parametrize(
    ("arguments", "namespaces"),
    [
        ("web", {"shop"}),
        ("web --patch patch.json", {"shop"}),
        ("db -n data", {"data"}),
        ("bare.json other.json", {"shop", "data"}),
        ("-l !absent", {"shop"}),
        ("", {"shop", "data"}),
        ("bare.json -c nodes.json", {"default"}),
    ],
)
def test_explain_defaults_to_context_namespace(cli, arguments, namespaces):
    report = json.loads(cli(f"explain {arguments}"))
    assert {item["pod"]["namespace"] for item in report.get("items", [report])} == namespaces


@pytest.mark.parametrize("arguments", ["simulate bare.json --delete pod/web", "capacity web --limit 1"])
def test_simulate_and_capacity_default_to_context_namespace(cli, arguments):
    assert "shop" in cli(arguments)


def test_falls_back_to_namespace_if_cluster_wide_list_is_forbidden(cli, server):
    server.always("/api/v1/pods", status(403, "Forbidden", "pods is forbidden"))
    server.always("/api/v1/namespaces/shop/pods", items("Pod", pod("web", namespace="shop")))
    assert "only namespace shop" in cli("explain web --allow-caveat namespace-only")


def test_kubeconfig_can_be_read_from_a_pipe(cli, kubeconfig):
    reader, writer = os.pipe()
    with open(writer, "wb") as pipe:
        pipe.write(kubeconfig.read_bytes())
    with open(reader, "rb"):
        assert "shop" in cli(f"explain web --kubeconfig /dev/fd/{reader}")
