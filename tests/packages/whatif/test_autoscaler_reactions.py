"""Workload autoscalers react to a release."""

import json
import lzma
from copy import deepcopy
from pathlib import Path

import pytest

from tests.support import cli
from tests.support import manifests as m
from tests.support.cases import Case, patched
from tests.support.check_clusters import app, nodes, running
from tests.support.input_files import write_list
from tests.support.recommendations import open_findings, vpa

pytestmark = pytest.mark.usefixtures("in_tmp_path")

TARGET = {"apiVersion": "apps/v1", "kind": "Deployment", "name": "web"}


def hpa(utilization=60, container=None, **fields):
    def metrics(side, value):
        metric = {"name": "cpu", side: {"averageUtilization": value}}
        return [{"containerResource": metric | {"container": container}} if container else {"resource": metric}]

    spec = {"scaleTargetRef": TARGET, "maxReplicas": 10, "metrics": metrics("target", 60), **fields}
    status = {"currentMetrics": metrics("current", utilization) if utilization else None}
    return m.manifest("autoscaling/v2", "HorizontalPodAutoscaler", "web", m.NAMESPACE, spec=spec, status=status)


@pytest.mark.parametrize("is_applied", [False, True])
@pytest.mark.parametrize(
    ("autoscaler", "cpu", "replicas"),
    [
        (hpa(), 500, 4),
        (hpa(), 400, 5),
        (hpa(), 100, 10),
        (hpa(), 950, 2),
        (hpa(), 1500, 2),
        (hpa(20), 500, 2),
        (hpa(None), 500, 2),
        (hpa(container=m.pod_spec(1)["containers"][0]["name"]), 500, 4),
        (hpa(container="proxy"), 500, 2),
        (hpa(behavior={"scaleUp": {"selectPolicy": "Disabled"}}), 500, 2),
        (hpa(behavior={"scaleUp": {"tolerance": "10m"}}), 950, 3),
    ],
)
def test_lower_request_raises_the_replicas_at_the_same_load(autoscaler, cpu, replicas, is_applied):
    release = [m.deployment("web", 2, m.pod_spec(cpu)), *[patched(autoscaler, status=None)] * is_applied]
    report = Case("simulate", [*nodes(), *app("web", "a1", "b1", cpu=1000), autoscaler], release).report()

    assert len(report["pods"]) == replicas


@pytest.mark.parametrize(
    ("mode", "cpu", "verdict"),
    [("Recreate", "9", "unknown"), ("Recreate", "1", "yes"), ("Off", "9", "yes"), ("Initial", "9", "yes")],
)
def test_vpa_that_is_switched_on_may_resize_running_pods(mode, cpu, verdict):
    spec = {"targetRef": TARGET, "updatePolicy": {"updateMode": mode}}
    applied = m.manifest("autoscaling.k8s.io/v1", "VerticalPodAutoscaler", "web", m.NAMESPACE, spec=spec)
    entry = {"containerName": m.pod_spec(1)["containers"][0]["name"], "target": {"cpu": cpu}}
    status = {"recommendation": {"containerRecommendations": [entry]}}
    stored = patched(applied, spec={"updatePolicy": {"updateMode": "Off"}}, status=status)
    report = Case("simulate", [*nodes(), *app("web", "a1", "b1", cpu=1000), stored], [applied]).report()

    assert report["verdict"] == verdict


@pytest.mark.parametrize("build", [m.deployment, m.stateful_set])
@pytest.mark.parametrize(("utilization", "replicas", "verdict"), [(60, 12, "yes"), (90, 18, "no")])
def test_only_the_new_revision_is_scaled_up(build, utilization, replicas, verdict):
    old = build("web", 2, m.pod_spec(1800))
    autoscaler = hpa(utilization, maxReplicas=40, scaleTargetRef=TARGET | {"kind": old["kind"]})
    objects = [m.node("a1"), *running(old, "a1", "a1"), autoscaler]
    report = Case("simulate --no-fixes", objects, [build("web", 2, m.pod_spec(300))]).report()

    assert (len(report["pods"]), report["verdict"]) == (replicas, verdict)


def test_another_load_is_no_difference_between_snapshots():
    for utilization in (40, 60):
        write_list(f"{utilization}.json", [*nodes(), hpa(utilization)])

    assert cli.run("snapshot", "diff", "40.json", "60.json", "-o", "json").report["same"]


@pytest.mark.parametrize("version", ["v1", "v2"])
def test_replicas_match_the_real_controller(version):
    """kube-controller-manager 1.34.3 scaled these rollouts, with a stand-in metrics API and a constant total load."""
    lines = lzma.decompress(Path(__file__).with_name("recorded_hpas.jsonl.xz").read_bytes()).splitlines()
    records = {f"app{index:02}": json.loads(line) for index, line in enumerate(lines)}
    resources = {"cpu": "1000", "memory": "1Ti", "pods": "500"}
    objects = [patched(m.node("a1"), status={"allocatable": resources, "capacity": resources})]
    for name, record in records.items():
        objects += running(m.deployment(name, record["replicas"], record["old"]), *["a1"] * record["replicas"])
        autoscaler = record[version] | {"apiVersion": f"autoscaling/{version}", "kind": "HorizontalPodAutoscaler"}
        objects.append(patched(autoscaler, metadata={"name": name}, spec={"scaleTargetRef": {"name": name}}))
    release = [m.deployment(name, record["replicas"], record["new"]) for name, record in records.items()]
    pods = Case("simulate", objects, release).report()["pods"]
    excess = {name: sum(name in pod["name"] for pod in pods) - record["real"] for name, record in records.items()}

    # That one scaled halfway through its rollout, to 3, which is within the tolerance.
    assert {name: count for name, count in excess.items() if count} == {"app15": 1}


@pytest.mark.parametrize(
    ("autoscaler", "cpu", "options", "is_unknown"),
    [
        (hpa(None), 500, "", True),
        (hpa(None, metrics=[]), 500, "", True),
        (hpa(), 500, "", False),
        (hpa(None), 1000, "", False),
        (hpa(None), 1200, "", False),
        (hpa(None), 500, "--replicas max", False),
        (hpa(None, maxReplicas=2), 500, "", False),
        (hpa(None, metrics=[{"type": "External", "external": {}}]), 500, "", False),
        (hpa(None, metrics=[{"resource": {"name": "cpu", "target": {"averageValue": "1"}}}]), 500, "", False),
        (hpa(None, metrics=[{"resource": {"name": "memory", "target": {"averageUtilization": 60}}}]), 500, "", False),
    ],
)
def test_request_cut_is_unknown_without_the_load(autoscaler, cpu, options, is_unknown):
    release = [m.deployment("web", 2, m.pod_spec(cpu, image="example.com/app:2"))]
    report = Case(f"simulate {options}", [*nodes(), *app("web", "a1", "b1", cpu=1000), autoscaler], release).report()

    assert open_findings(report) == ["hpa-load-unknown"] * is_unknown


def test_first_request_starts_an_hpa_of_unknown_load():
    old = m.deployment("web", 2, {"containers": [{"name": "main", "image": "example.com/app:1"}]})
    objects = [*nodes(), *running(old, "a1", "b1"), hpa(None)]
    report = Case("simulate", objects, [m.deployment("web", 2, m.pod_spec(100))]).report()

    assert open_findings(report) == ["hpa-load-unknown"]


def component(name):
    return app(name, "b2", cpu=10, pod={"image": f"registry.k8s.io/autoscaling/{name}:1.8.1"})


INSTALLED = [*component("vpa-updater"), *component("vpa-admission-controller")]
HIGHER = vpa("web", "2", lowerBound={"cpu": "1500m"})
LOWER = vpa("web", "500m", upperBound={"cpu": "800m"})
ONLY_DOWN = [{"resources": ["cpu"], "changeRequirement": "TargetLowerThanRequests"}]
UPDATES = {
    "below the bounds": (HIGHER, {}, INSTALLED, 4, "yes"),
    "above the bounds": (LOWER, {}, INSTALLED, 4, "yes"),
    "within the bounds": (vpa("web", "2", lowerBound={"cpu": "1"}), {}, INSTALLED, 0, "yes"),
    "stops at half": (vpa("web", "9", lowerBound={"cpu": "8"}), {}, INSTALLED, 2, "no"),
    "slowed by a PDB": (HIGHER, {}, [*INSTALLED, m.pdb("web", maxUnavailable=1)], 4, "yes"),
    "held by a PDB": (HIGHER, {}, [*INSTALLED, m.pdb("web", maxUnavailable=0)], 0, "unknown"),
    "too few replicas": (HIGHER, {"minReplicas": 5}, INSTALLED, 0, "unknown"),
    "in place": (HIGHER, {"updateMode": "InPlaceOrRecreate"}, INSTALLED, 0, "unknown"),
    "eviction requirements": (HIGHER, {"evictionRequirements": ONLY_DOWN}, INSTALLED, 0, "unknown"),
    "initial": (HIGHER, {"updateMode": "Initial"}, INSTALLED, 0, "yes"),
    "no webhook": (HIGHER, {}, component("vpa-updater"), 0, "unknown"),
    "the HPA follows": (LOWER, {}, [*INSTALLED, hpa()], 8, "yes"),
    "the HPA may follow": (LOWER, {}, [hpa()], 0, "unknown"),
    "the HPA has slack": (LOWER, {}, [hpa(20)], 0, "yes"),
}


@pytest.mark.parametrize(("stored", "policy", "others", "new_pods", "verdict"), UPDATES.values(), ids=UPDATES)
def test_updater_resizes_pods_only_if_the_input_proves_it(stored, policy, others, new_pods, verdict):
    applied = patched(stored, spec={"updatePolicy": {"updateMode": "Recreate", **policy}}, status=None)
    objects = [*nodes(8000), *app("web", "a1", "a2", "b1", "b2", cpu=1000), stored, *others]
    report = Case("simulate", objects, [applied]).report()

    assert (len(report["pods"]), report["verdict"]) == (new_pods, verdict)


@pytest.mark.parametrize(("cpu", "hour", "new_pods"), [("1200m", 13, 2), ("1200m", 11, 0), ("1050m", 13, 0)])
def test_updater_acts_within_the_bounds_after_twelve_hours(cpu, hour, new_pods):
    stored = vpa("web", cpu, lowerBound={"cpu": "500m"})
    web = app("web", "a1", "b1", cpu=1000)
    web[2:] = [patched(pod, status={"startTime": "2026-01-01T00:00:00Z"}) for pod in web[2:]]
    case = Case("simulate", [], [patched(stored, spec={"updatePolicy": {"updateMode": "Recreate"}})])
    header = {
        "apiVersion": "kschedctl.dev/v1alpha1",
        "kind": "ClusterSnapshot",
        "takenAt": f"2026-01-01T{hour}:00:00Z",
    }
    case.files["cluster"] = header | {"items": [*nodes(), *web, stored, *INSTALLED]}

    assert len(case.report()["pods"]) == new_pods


@pytest.mark.parametrize("options", ["", "--base base.json"])
@pytest.mark.parametrize(("cpu", "verdict"), [("1500m", "yes"), ("9", "no")])
def test_gate_answers_for_the_pods_that_its_vpa_evicts(options, cpu, verdict):
    stored = vpa("web", cpu, lowerBound={"cpu": "1200m"})
    base = patched(stored, status=None)
    objects = [*nodes(), *app("web", "a1", "b1", cpu=1000), stored, *INSTALLED]
    release = [patched(base, spec={"updatePolicy": {"updateMode": "Recreate"}})]

    assert Case(f"gate {options}", objects, release, base=[base]).report()["verdict"] == verdict


def test_growth_multiplies_the_replicas_that_a_lower_request_needs():
    objects = [*nodes(), *app("web", "a1", "b1", cpu=1000), hpa()]
    release = [m.deployment("web", 2, m.pod_spec(500))]

    today, doubled = (Case(f"simulate --grow {percent}%", objects, release).report() for percent in (0, 100))

    assert len(doubled["pods"]) == 2 * len(today["pods"]) > 4


@pytest.mark.parametrize(("maximum", "codes"), [(3, ["hpa-maximum-reached"]), (20, [])])
def test_right_sizing_does_not_rely_on_the_maximum_of_an_hpa(maximum, codes):
    objects = [*nodes(), *app("web", "a1", "b1", cpu=1000), hpa(maxReplicas=maximum), LOWER]

    assert open_findings(Case("simulate --right-size vpa", objects).report()) == codes


@pytest.mark.parametrize(
    ("command", "maximum", "weights"),
    [
        ("simulate --right-size vpa", 4, ["unknown"]),
        ("plan --shrink --right-size vpa", 4, ["unknown"]),
        ("simulate --right-size vpa", 5, []),
        ("simulate --grow 100%", 4, []),
        ("simulate", 4, ["note"]),
    ],
)
def test_lower_request_that_uses_up_an_hpa_is_reported(command, maximum, weights):
    objects = [*nodes(), *app("web", "a1", "b1", cpu=1000), hpa(maxReplicas=maximum), LOWER]
    release = [m.deployment("web", 2, m.pod_spec(500))] if command == "simulate" else []

    findings = Case(command, objects, release).report()["findings"]

    assert [finding["weight"] for finding in findings if finding["code"] == "hpa-at-maximum"] == weights


@pytest.mark.parametrize(("release", "verdict"), [("0.7.0", "unknown"), ("0.8.0", "no")])
def test_vpa_field_that_the_snapshot_did_not_store_evicts_nothing(release, verdict):
    stored = patched(vpa("web", "9", lowerBound={"cpu": "8"}), spec={"updatePolicy": {"updateMode": "Recreate"}})
    applied = patched(stored, spec={"updatePolicy": {"updateMode": "Recreate", "minReplicas": 1}}, status=None)
    case = Case("simulate --no-fixes", [], [applied])
    header = {"apiVersion": "kschedctl.dev/v1alpha1", "kind": "ClusterSnapshot", "takenBy": f"kschedctl {release}"}
    case.files["cluster"] = header | {"items": [*nodes(), *app("web", "a1", "b1", cpu=1000), stored, *INSTALLED]}

    assert case.report()["verdict"] == verdict


@pytest.mark.parametrize(
    ("flags", "node_names", "expected"),
    [
        (["--min-replicas=1"], ["a1"], 1),
        ([], ["a1"], 0),
        (["--eviction-tolerance", "1"], ["a1", "a2", "b1", "b2"], 4),
        (["--eviction-tolerance", "0.1"], ["a1", "a2", "b1", "b2"], 1),
    ],
)
def test_updater_follows_its_flags(flags, node_names, expected):
    stored = vpa("web", "9", lowerBound={"cpu": "8"})
    applied = patched(stored, spec={"updatePolicy": {"updateMode": "Recreate"}}, status=None)
    updater, *others = deepcopy(INSTALLED)
    updater["spec"]["template"]["spec"]["containers"][0]["args"] = flags
    write_list("export.json", [*nodes(8000), *app("web", *node_names, cpu=1000), stored, updater, *others])
    cli.run("snapshot", "convert", "export.json", "-o", "snapshot.json")
    command = f"simulate -c snapshot.json -f {write_list('vpa.json', [applied])} --no-fixes -o json"

    assert len(cli.run(*command.split(), exit_codes=cli.ANY_VERDICT).report["pods"]) == expected
