"""Long cloud-provider node names stay distinguishable and unbroken in tables."""

import json
import re
from pathlib import Path

import pytest

from tests.support.builders import pod

ROOT = Path(__file__).parents[3]
STORED = Path(__file__).parents[2] / "gallery" / "commands"
POOL = "gke-prod-cluster-europe-west1-pool-highmem-1-3f2a9c1d"
NAMES = {
    "w1": "ip-10-0-12-34.eu-west-1.compute.internal",
    "w2": "ip-10-0-12-35.eu-west-1.compute.internal",
    "w3": "ip-10-0-12-134.eu-west-1.compute.internal",
    "w4": f"{POOL}-x7k2",
    "w5": f"{POOL}-x7k3",
    "w6": f"{POOL}-b9zq",
}
VERBS = {
    "explain": ("explain", "large.json"),
    "preempt": ("preempt", "large.json"),
    "simulate": ("simulate", "manifests"),
    "drain": ("drain", NAMES["w3"], NAMES["w4"]),
    "capacity": ("capacity", "deployment/web", "-n", "shop"),
}


@pytest.fixture(autouse=True)
def renamed(monkeypatch, tmp_path):
    shop = ROOT / "fixtures/release-shop"
    text = re.sub(r"\bw[1-6]\b", lambda match: NAMES[match[0]], (shop / "cluster.yaml").read_text())
    (tmp_path / "cluster.yaml").write_text(text)
    (tmp_path / "manifests").symlink_to(shop / "manifests")
    (tmp_path / "large.json").write_text(json.dumps(pod("reindex", namespace="shop", cpu="3900m", memory="15Gi")))
    monkeypatch.chdir(tmp_path)


@pytest.mark.parametrize("verb", VERBS)
def test_output_with_long_node_names_matches_golden_file(run, golden, verb):
    golden(STORED / f"long-names-{verb}.txt", run(*VERBS[verb], "-c", "cluster.yaml").out)


@pytest.mark.parametrize(
    ("name", "command"),
    [
        ("snapshot-info", "snapshot info cluster.yaml"),
        ("snapshot-diff", "snapshot diff cluster.yaml later.yaml"),
        ("versions", "simulate manifests -c cluster.yaml --kubernetes-version 1.34,1.37"),
    ],
)
def test_snapshot_and_version_reports_match_golden_files(run, golden, name, command):
    Path("later.yaml").write_text(Path("cluster.yaml").read_text().replace("12-34.", "12-99."))
    out = run(*command.split()).out
    assert out
    golden(STORED / f"long-names-{name}.txt", out)


@pytest.mark.slow
@pytest.mark.parametrize("width", [70, 80, 100, 120, 160])
@pytest.mark.parametrize("output", ["table", "wide"])
@pytest.mark.parametrize("verb", VERBS)
def test_node_names_are_whole_or_unambiguously_shortened(run, monkeypatch, verb, output, width):
    monkeypatch.setenv("COLUMNS", str(width))
    out = run(*VERBS[verb], "-c", "cluster.yaml", "-o", output, "--orders", "1").out

    assert max(map(len, out.splitlines())) <= (160 if (verb, output) == ("preempt", "wide") else width)
    joined = re.sub(r"(\(gke-\S+-)\n +(\S+-new-1\))", r"\1\2", out)  # too long for one line
    words = {
        word.partition(":")[0].removesuffix(".").removesuffix("-new-1")
        for word in re.findall(r"(?:gke|ip)-[^\s;,)]+", joined)
    }
    cut = {word for word in words if "…" in word}
    assert words - cut <= {*NAMES.values(), *(name.partition(".")[0] for name in NAMES.values())}
    for word in cut:
        head, _, tail = word.partition("…")
        matching = [
            name
            for name in NAMES.values()
            if name.startswith(head) and (name.endswith(tail) or name.partition(".")[0].endswith(tail))
        ]
        assert len(matching) == 1
