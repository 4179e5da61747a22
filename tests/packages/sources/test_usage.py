"""PodMetrics in files and snapshots."""

import json
from copy import deepcopy
from functools import partial
from pathlib import Path

import pytest
import yaml

from kschedctl.errors import InputError
from kschedctl.sources.load import load
from kschedctl.sources.snapshots.input_time import input_time
from tests.support import cli
from tests.support import manifests as m
from tests.support import usage as u
from tests.support.input_files import write_list

pytestmark = pytest.mark.usefixtures("in_tmp_path")

MI = 2**20
SIDECAR = u.container("proxy", restartPolicy="Always")
CLUSTER = [u.node("a1"), *u.app("billing", ["a1"], u.container("ledger"), initContainers=[SIDECAR, u.container("up")])]
POD = CLUSTER[-1]
SAMPLE = u.pod_metrics(POD, ledger=(120, 700), proxy=(8, 110))
MEMORY = {"ledger": 700 * MI, "proxy": 110 * MI}


def amounts(*paths, resource="memory"):
    loaded = load(paths)
    return [sample.amounts(resource) for _, sample in loaded.usage.matched(loaded.objects)]


def amounts_in(*objects, resource="memory"):
    return amounts(write_list("all.json", objects), resource=resource)


def with_usage(**usage):
    return SAMPLE | {"containers": [{"name": "ledger", "usage": usage}]}


def with_status(**status):
    return [*CLUSTER[:-1], POD | {"status": POD["status"] | status}]


UNTYPED = {key: value for key, value in SAMPLE.items() if key not in ("apiVersion", "kind")}
FORMS = {
    "kubectl": m.as_list([SAMPLE]),
    "one object": SAMPLE,
    "raw API": {"kind": "PodMetricsList", "apiVersion": "metrics.k8s.io/v1beta1", "items": [UNTYPED]},
    "v1": SAMPLE | {"apiVersion": "metrics.k8s.io/v1"},
    "nulls": SAMPLE | {"window": None, "metadata": SAMPLE["metadata"] | {"labels": None}},
}


@pytest.mark.parametrize("dump", [json.dumps, partial(json.dumps, indent=4, sort_keys=True), yaml.safe_dump])
@pytest.mark.parametrize("form", FORMS)
def test_every_form_is_read_before_or_after_the_pods(form, dump):
    Path("metrics").write_text(dump(FORMS[form]))
    cluster = write_list("cluster.json", CLUSTER)

    assert amounts(cluster, "metrics") == amounts("metrics", cluster) == [MEMORY]
    assert load([cluster, "metrics"]).objects == load([cluster]).objects


@pytest.mark.parametrize(
    ("resource", "quantity", "expected"),
    [
        ("cpu", "120399999n", 121),
        ("cpu", "120400u", 121),
        ("cpu", "400n", 1),
        ("cpu", "0", 0),
        ("cpu", 1.5, 1500),
        ("memory", "717056Ki", 717056 * 1024),
        ("memory", 1048680, 1048680),
        ("memory", "1.5Gi", 1536 * MI),
        ("memory", "2G", 2 * 10**9),
    ],
)
def test_units(resource, quantity, expected):
    assert amounts_in(*CLUSTER, with_usage(**{resource: quantity}), resource=resource) == [{"ledger": expected}]


def test_only_containers_that_keep_running_count():
    assert amounts_in(*CLUSTER, u.pod_metrics(POD, up=(1, 900), debugger=(1, 900), proxy=(8, 110))) == [
        {"proxy": 110 * MI}
    ]


@pytest.mark.parametrize(
    "status", [{"startTime": "2026-02-04T17:12:31Z"}, {"phase": "Pending"}, {"phase": "Succeeded"}], ids=str
)
def test_sample_of_an_earlier_pod_with_the_same_name_is_dropped(status):
    assert amounts_in(*with_status(**status), SAMPLE) == []


@pytest.mark.parametrize("dump", [json.dumps, yaml.safe_dump])
@pytest.mark.parametrize(("started", "names"), [("17:12:31", ["proxy"]), ("17:12:00", ["ledger", "proxy"])])
def test_sample_from_before_a_restart_is_dropped(started, names, dump):
    state = {"running": {"startedAt": f"2026-02-04T{started}Z"}}
    status = {"name": "ledger", "state": state, "lastState": {"terminated": {"exitCode": 1}}, "restartCount": 1}
    Path("all").write_text(dump(m.as_list([SAMPLE, *with_status(containerStatuses=[status])])))

    assert list(*amounts("all")) == names


def test_latest_sample_wins_in_any_order():
    earlier = u.pod_metrics(POD, "2026-02-04T17:00:00Z", ledger=(1, 1))
    cli.run("snapshot", "convert", write_list("old.json", [*CLUSTER, earlier]), "-o", "snapshot.json")

    assert amounts_in(*CLUSTER, SAMPLE, earlier) == amounts_in(*CLUSTER, earlier, SAMPLE) == [MEMORY]
    assert amounts(write_list("new.json", [SAMPLE]), "snapshot.json") == [MEMORY]


@pytest.mark.parametrize(("pod", "warns"), [(POD, False), (m.pod("elsewhere", {}), True)])
def test_samples_of_another_cluster_get_a_warning(pod, warns):
    result = cli.ask("simulate", [*CLUSTER, u.pod_metrics(pod, ledger=(1, 1))])

    assert ("PodMetrics" in result.stderr) is warns


def test_sample_does_not_date_the_input():
    recent = deepcopy(SAMPLE)
    recent["metadata"]["creationTimestamp"] = recent["timestamp"] = "2026-12-01T00:00:00Z"

    assert input_time(load([write_list("with.json", [*CLUSTER, recent])]).objects) == input_time(
        load([write_list("without.json", CLUSTER)]).objects
    )


@pytest.mark.parametrize(
    ("sample", "field"),
    [
        (with_usage(memory="700MB"), "containers[0].usage.memory"),
        (with_usage(cpu="-1m"), "containers[0].usage.cpu"),
        (with_usage(memory="9e99"), "containers[0].usage.memory"),
        (SAMPLE | {"timestamp": "yesterday"}, "timestamp"),
        (SAMPLE | {"containers": "ledger"}, "containers"),
    ],
)
def test_malformed_sample_is_ignored_with_a_note_that_locates_it(sample, field):
    Path("metrics.yaml").write_text(yaml.safe_dump(m.as_list([SAMPLE, sample])))
    paths = [write_list("cluster.json", CLUSTER), "metrics.yaml"]

    (note,) = (note for header in load(paths).headers for note in header.notes if note.code == "object-malformed")
    assert "metrics.yaml, line " in note.text
    assert f"items[1].{field}" in note.text
    assert amounts(*paths) == [MEMORY]


@pytest.mark.parametrize(("form", "output"), [("snapshot", "out.json.gz"), ("list", "out.json"), ("directory", "out")])
def test_conversion_keeps_the_samples(form, output):
    cli.run("snapshot", "convert", write_list("all.json", [*CLUSTER, SAMPLE]), "--to", form, "-o", output)

    assert amounts(output) == [MEMORY]
    assert amounts(output, resource="cpu") == [{"ledger": 120, "proxy": 8}]


@pytest.mark.parametrize("form", ["snapshot", "list"])
def test_redaction_keeps_the_amounts_and_no_name(form):
    stray = u.pod_metrics(m.pod("merger", {}, "finance"), takeover=(1, 1))
    sample = u.pod_metrics(POD, ledger=(120, 700), proxy=(8, 110), debugger=(1, 1))
    path = write_list("all.json", [*CLUSTER, sample, stray])

    cli.run("snapshot", "convert", path, "--redact", "names", "--to", form, "-o", "out.json")

    text = Path("out.json").read_text()
    names = ("shop", "billing", "ledger", "proxy", "debugger", "merger", "finance", "takeover")
    assert [name for name in names if name in text] == []
    assert [list(by_name.values()) for by_name in amounts("out.json")] == [list(MEMORY.values())]


def test_damaged_usage_of_a_snapshot_is_located():
    cli.run("snapshot", "convert", write_list("all.json", [*CLUSTER, SAMPLE]), "-o", "out.json")
    Path("out.json").write_text(Path("out.json").read_text().replace(str(700 * MI), '"a lot"'))

    with pytest.raises(InputError, match=r"out\.json, line \d+: usage\.shop"):
        load(["out.json"])


def test_info_counts_the_samples_and_diff_ignores_them():
    cli.run("snapshot", "convert", write_list("all.json", [*CLUSTER, SAMPLE]), "-o", "with.json")
    cli.run("snapshot", "convert", write_list("all.json", CLUSTER), "-o", "without.json")

    usage = [cli.run("snapshot", "info", path, "-o", "json").report["usage"] for path in ("with.json", "without.json")]
    assert usage == [{"pods": 1, "sampledAt": u.SAMPLE_TIME}, None]
    assert cli.run("snapshot", "diff", "with.json", "without.json").passed
