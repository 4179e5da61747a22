"""Applications and HelmReleases sync independently, although their manifests are in one input."""

import pytest

from tests.support import cli
from tests.support import manifests as m
from tests.support.cases import annotated, labeled
from tests.support.check_clusters import running
from tests.support.findings import BASE

pytestmark = pytest.mark.usefixtures("in_tmp_path")
FURTHER_NODES = [m.node(f"n{index}") for index in range(8)]
ON_A1 = {"nodeSelector": {m.HOSTNAME: "a1"}}
ARGO = "argocd.argoproj.io/"


def of_application(obj, name):
    return annotated(obj, {f"{ARGO}tracking-id": f"{name}:"})


def of_helm_release(obj, name):
    """With the post-render strategy nohooks, a hook lacks the labels of the controller."""
    labels = {"app.kubernetes.io/instance": name}
    if obj["kind"] != "Job":
        labels |= {"helm.toolkit.fluxcd.io/name": name, "helm.toolkit.fluxcd.io/namespace": m.NAMESPACE}
    return labeled(obj, labels)


def hook(cpu):
    template = {"spec": m.pod_spec(cpu, restartPolicy="Never", **ON_A1)}
    job = m.manifest("batch/v1", "Job", "migrate", m.NAMESPACE, spec={"template": template})
    return annotated(job, {"helm.sh/hook": "pre-install,pre-upgrade"})


def service(name, cpu, replicas=1):
    return m.deployment(name, replicas, m.pod_spec(cpu, **ON_A1))


def outcome(release, live=(), options="", **files):
    result = cli.ask_json(f"gate {options} --no-fixes", [*BASE, *live], release, exit_codes=cli.ANY_VERDICT, **files)
    return result.report["verdict"], {each["code"] for each in result.report["findings"] if each["weight"] != "note"}


PASSES = "yes", set()
IS_A_RACE = "unknown", {"order-dependent"}


@pytest.mark.parametrize("mark", [of_application, of_helm_release])
@pytest.mark.parametrize(
    ("owner", "hook_cpu", "expected"), [("other", 2000, IS_A_RACE), ("other", 500, PASSES), ("shop", 2000, PASSES)]
)
def test_hook_must_fit_after_another_application_has_grown(mark, owner, hook_cpu, expected):
    release = [mark(hook(hook_cpu), "shop"), mark(service("web", 100), "shop"), mark(service("api", 3000), owner)]

    assert outcome(release) == expected


@pytest.mark.parametrize(("dependency", "expected"), [("shop", PASSES), ("third", IS_A_RACE)])
def test_helm_release_comes_after_the_hooks_of_its_dependency(dependency, expected):
    spec = {"dependsOn": [{"name": dependency}]}
    release = [
        m.manifest("helm.toolkit.fluxcd.io/v2", "HelmRelease", "other", m.NAMESPACE, spec=spec),
        of_helm_release(hook(2000), "shop"),
        of_helm_release(service("web", 100), "shop"),
        of_helm_release(service("api", 3000), "other"),
    ]

    assert outcome(release) == expected


def test_race_is_found_although_the_other_pods_have_room_to_spare():
    spread = m.deployment("api", 30, m.pod_spec(100))
    release = [of_application(hook(3900), "shop"), of_application(spread, "other")]

    assert outcome(release, FURTHER_NODES) == IS_A_RACE


def test_application_does_not_wait_for_one_that_needs_its_capacity():
    old = of_application(service("web", 1500, 2), "shop")
    release = [
        of_application(hook(500), "shop"),
        of_application(service("web", 1500, 1), "shop"),
        of_application(service("api", 1500), "other"),
        annotated(of_application(service("ui", 100), "other"), {f"{ARGO}sync-wave": "1"}),
    ]

    assert outcome(release, running(old, "a1", "a1")) == PASSES


@pytest.mark.parametrize("namespace", [m.NAMESPACE, "default"])
@pytest.mark.parametrize(("owner", "expected"), [("shop", "no"), ("other", "yes")])
def test_paused_deployment_holds_back_its_own_application_in_any_namespace(namespace, owner, expected):
    paused = of_application(service("web", 100), "shop")
    paused["spec"]["paused"] = True
    later = annotated(of_application(service("api", 100), owner), {f"{ARGO}sync-wave": "1"})
    later["metadata"]["namespace"] = namespace
    live = [*running(paused, "a1"), m.manifest("v1", "Namespace", "default")]

    assert outcome([paused, later], live)[0] == expected


@pytest.mark.parametrize(
    ("marks", "expected"),
    [({f"{ARGO}tracking-id": "shop:"}, "no"), ({"meta.helm.sh/release-name": "shop"}, "yes")],
)
def test_annotation_of_one_tool_does_not_protect_the_object_of_another(marks, expected):
    keep = {"helm.sh/resource-policy": "keep"}
    priority_class = annotated(m.manifest("scheduling.k8s.io/v1", "PriorityClass", "high", value=10), keep)
    other_class = m.manifest("scheduling.k8s.io/v1", "PriorityClass", "low", value=1)
    web = m.deployment("web", 1, m.pod_spec(100, priorityClassName="high"))
    live = [
        *running(annotated(web, {"meta.helm.sh/release-name": "web"}), "a1"),
        annotated(priority_class, marks),
        other_class,
    ]

    assert outcome([web], live, "--base old.json", old=[web, priority_class])[0] == expected


@pytest.mark.parametrize(
    ("wave", "has_script", "is_installed", "expected"),
    [(1, True, False, PASSES), (0, True, False, IS_A_RACE), (1, False, False, IS_A_RACE), (1, True, True, IS_A_RACE)],
)
def test_new_application_comes_after_an_earlier_wave_of_its_parent(wave, has_script, is_installed, expected):
    def child(name, wave):
        application = m.manifest("argoproj.io/v1alpha1", "Application", name, m.NAMESPACE)
        return annotated(of_application(application, "root"), {f"{ARGO}sync-wave": str(wave)})

    script = {"resource.customizations.health.argoproj.io_Application": "return hs"} if has_script else {}
    release = [
        of_application(m.manifest("v1", "ConfigMap", "argocd-cm", m.NAMESPACE, data=script), "root"),
        child("shop", 0),
        child("other", wave),
        of_application(hook(2000), "shop"),
        of_application(service("api", 3000), "other"),
    ]
    live = running(of_application(service("api", 100), "other"), "a1") if is_installed else []

    assert outcome(release, live) == expected


@pytest.mark.parametrize("is_chart", [True, False])
@pytest.mark.parametrize(("waits", "expected"), [(True, PASSES), (False, IS_A_RACE)])
def test_kustomization_comes_after_the_helm_release_that_its_dependency_awaits(is_chart, waits, expected):
    group = "kustomize.toolkit.fluxcd.io"

    def applied_by(obj, name):
        return labeled(obj, {f"{group}/name": name, f"{group}/namespace": m.NAMESPACE})

    def helm_release(name):
        return m.manifest("helm.toolkit.fluxcd.io/v2", "HelmRelease", name, m.NAMESPACE)

    api = service("api", 3000)
    chart = [applied_by(helm_release("other"), "second"), of_helm_release(api, "other")]
    release = [
        m.manifest(f"{group}/v1", "Kustomization", "first", m.NAMESPACE, spec={"wait": waits}),
        m.manifest(f"{group}/v1", "Kustomization", "second", m.NAMESPACE, spec={"dependsOn": [{"name": "first"}]}),
        applied_by(helm_release("shop"), "first"),
        of_helm_release(hook(2000), "shop"),
        of_helm_release(service("web", 100), "shop"),
        *(chart if is_chart else [applied_by(service("api", 3000), "second")]),
    ]

    assert outcome(release) == expected


@pytest.mark.parametrize(
    ("timeout", "wave", "expected"), [(120, 1, "unknown"), (0, 1, "yes"), (9000, 1, "yes"), (120, 0, "yes")]
)
def test_sync_timeout_limits_a_wave_that_a_later_one_waits_for(timeout, wave, expected):
    web = m.deployment("web", 2, m.pod_spec(100))
    web["spec"] |= {"minReadySeconds": 200, "strategy": {"rollingUpdate": {"maxSurge": 1, "maxUnavailable": 0}}}
    settings = {"controller.sync.timeout.seconds": str(timeout)}
    release = [
        m.manifest("v1", "ConfigMap", "argocd-cmd-params-cm", m.NAMESPACE, data=settings),
        of_application(web, "shop"),
        annotated(of_application(service("api", 100), "shop"), {f"{ARGO}sync-wave": str(wave)}),
    ]

    assert outcome(release, running(m.deployment("web", 2, m.pod_spec(50)), "a1", "a1"))[0] == expected


def soaking(name, wave):
    """Return a Deployment whose one new pod must stay ready for 200 s."""
    workload = m.deployment(name, 1, m.pod_spec(100), minReadySeconds=200)
    return annotated(of_application(workload, "shop"), {f"{ARGO}sync-wave": str(wave)})


def sync_settings(**data):
    return m.manifest("v1", "ConfigMap", "argocd-cmd-params-cm", m.NAMESPACE, data=data)


def timeout_of(seconds):
    return sync_settings(**{"controller.sync.timeout.seconds": str(seconds)})


LAST_WAVE = annotated(of_application(service("api", 100), "shop"), {f"{ARGO}sync-wave": "9"})
SOAKED = [obj for name in ("web", "cart") for obj in running(m.deployment(name, 1, m.pod_spec(50)), "a1")]


@pytest.mark.parametrize(
    ("second", "timeout", "expected"),
    [
        (soaking("cart", 1), 300, "unknown"),
        (soaking("cart", 1), 500, "yes"),
        (soaking("cart", 0), 300, "yes"),
        (of_application(soaking("cart", 1), "other"), 300, "yes"),
    ],
    ids=["two waves", "enough time", "one wave", "another Application"],
)
def test_waves_share_the_sync_timeout(second, timeout, expected):
    assert outcome([timeout_of(timeout), soaking("web", 0), second, LAST_WAVE], SOAKED)[0] == expected


@pytest.mark.parametrize(
    ("live", "applied", "expected"),
    [(120, [], "unknown"), (300, [], "yes"), (120, [timeout_of(300)], "yes"), (120, [sync_settings()], "yes")],
)
def test_sync_timeout_is_read_from_an_export(live, applied, expected):
    assert outcome([*applied, soaking("web", 0), LAST_WAVE], [*SOAKED, timeout_of(live)])[0] == expected


VARIABLE = "ARGOCD_APPLICATION_CONTROLLER_SYNC_TIMEOUT"


@pytest.mark.parametrize(
    ("settings", "expected"),
    [
        ({"args": ["--sync-timeout", "120"]}, "unknown"),
        ({"env": [{"name": VARIABLE, "value": "120"}]}, "unknown"),
        ({"args": ["--sync-timeout=300"], "env": [{"name": VARIABLE, "value": "120"}]}, "yes"),
        ({}, "yes"),
    ],
)
def test_sync_timeout_is_read_from_the_controller(settings, expected):
    spec = m.pod_spec(1, image="quay.io/argoproj/argocd:v3.1.0")
    spec["containers"][0] |= {"name": "argocd-application-controller", **settings}
    controller = running(m.stateful_set("controller", 1, spec), "a1")

    assert outcome([soaking("web", 0), LAST_WAVE], [*SOAKED, *controller])[0] == expected


def live_application(**policy):
    return m.manifest("argoproj.io/v1alpha1", "Application", "shop", "argocd", spec={"syncPolicy": policy})


@pytest.mark.parametrize(("prunes", "expected"), [(True, PASSES), (False, ("unknown", {"not-pruned"}))])
def test_application_in_an_export_may_not_prune(prunes, expected):
    old, new = (of_application(service(name, 3000), "shop") for name in ("old", "new"))
    new = annotated(new, {f"{ARGO}sync-wave": "1"})
    live = [*running(old, "a1"), live_application(automated={"prune": prunes})]

    assert outcome([new], live, "--base base.json", base=[old]) == expected


@pytest.mark.parametrize(("option", "expected"), [("ServerSideApply=true", "no"), ("Replace=true", "yes")])
def test_application_in_an_export_chooses_the_kind_of_apply(option, expected):
    web = of_application(service("web", 100), "shop")
    web["spec"]["template"]["spec"]["containers"][0]["env"] = [{"name": "MODE", "value": "a"}] * 2

    assert outcome([web], [live_application(syncOptions=[option])])[0] == expected
