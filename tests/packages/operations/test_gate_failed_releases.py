"""A failure of the base revision is not excused if the change retries it, or cannot be deployed past it."""

from pathlib import Path

import pytest

from tests.support import manifests as m
from tests.support.pull_requests import CONFIG_MAP, NODES, STUCK, SYSTEM, app, job, write
from tests.support.references import LISTED_KINDS, NEEDS, named

PRE_HOOK = {"helm.sh/hook": "pre-install,pre-upgrade"}
POST_HOOK = {"helm.sh/hook": "post-install,post-upgrade"}
BUMPED = app("web", image="app:2")


def with_metadata(obj, field, entries):
    return obj | {"metadata": obj["metadata"] | {field: obj["metadata"].get(field, {}) | entries}}


def chart(*objects, release="shop"):
    labels = {"app.kubernetes.io/managed-by": "Helm", "app.kubernetes.io/instance": release}
    return [with_metadata(obj, "labels", labels) for obj in objects]


def installed(*objects, release="shop"):
    annotations = {"meta.helm.sh/release-name": release}
    return [with_metadata(obj, "annotations", annotations) for obj in chart(*objects, release=release)]


@pytest.fixture
def verdict(gate):
    """Return the exit code of a gate, and the ids of the blockers and unknowns that checks found."""

    def run(base, head, running, existing=()):
        nodes = [*NODES, *SYSTEM, *(obj | {"metadata": obj["metadata"] | {"uid": "1"}} for obj in existing)]
        done, result = gate(base, head, "--no-fixes", running=running, nodes=nodes)
        caveats = result["simulation"]["cluster"]["caveats"]
        return done.code, {caveat["code"] for caveat in caveats if caveat["weight"] != "note"}

    return run


@pytest.mark.parametrize(
    ("head", "code"),
    [
        (app("big", 1, 8000), 1),
        (app("big", 1, 9000, tolerations=[{"operator": "Exists"}]), 1),
        (app("big", 1, 9000, image="app:2"), 1),
        (app("big", 1, 900), 0),
    ],
)
def test_repair_must_fit(verdict, head, code):
    assert verdict([STUCK], [head], [])[0] == code


@pytest.mark.parametrize("change", [[BUMPED, CONFIG_MAP], [app("web"), CONFIG_MAP | {"data": {}}], [app("web")]])
@pytest.mark.parametrize("events", [PRE_HOOK, POST_HOOK])
def test_hook_that_does_not_fit_stops_any_change_of_its_release(verdict, events, change):
    for cpu, code in ((9000, 1), (10, 0)):
        hook = job("migrate", m.pod_spec(cpu), **events)
        assert verdict(chart(app("web"), CONFIG_MAP, hook), chart(*change, hook), installed(app("web")))[0] == code


@pytest.mark.parametrize(("release", "expected"), [("shop", (1, {"service-account-missing"})), ("blog", (0, set()))])
def test_blocked_hook_stops_only_its_own_release(verdict, release, expected):
    expiring = PRE_HOOK | {"helm.sh/hook-delete-policy": "hook-succeeded"}
    account = with_metadata(m.manifest("v1", "ServiceAccount", "migrate", m.NAMESPACE), "annotations", expiring)
    hooks = chart(account, job("migrate", m.pod_spec(10, serviceAccountName="migrate"), **POST_HOOK), release=release)

    assert verdict(chart(app("web")) + hooks, chart(BUMPED) + hooks, installed(app("web"))) == expected


@pytest.mark.parametrize(("policy", "codes"), [("hook-succeeded", {"object-exists"}), ("before-hook-creation", set())])
def test_cluster_scoped_hook_belongs_to_the_release(verdict, policy, codes):
    hook = with_metadata(
        m.priority_class("early", 0), "annotations", PRE_HOOK | {"helm.sh/hook-delete-policy": policy}
    )
    running = [*installed(app("web")), m.priority_class("early", 0)]

    assert verdict(chart(app("web"), hook), chart(BUMPED, hook), running) == (2 * bool(codes), codes)


@pytest.mark.parametrize(
    ("release", "web", "codes"),
    [("shop", BUMPED, {"helm-wait-times-out"}), ("blog", BUMPED, set()), ("shop", app("web"), set())],
)
def test_helm_waits_for_the_unchanged_workloads_of_a_changed_release(verdict, release, web, codes):
    stuck = chart(STUCK, release=release)
    running = installed(app("web")) + installed(STUCK, release=release)

    assert verdict(chart(app("web")) + stuck, chart(web) + stuck, running) == (2 * bool(codes), codes)


@pytest.mark.parametrize(
    ("hook_cpu", "new_cpu", "codes"), [(9000, 3000, {"helm-history-unknown"}), (10, 3000, set()), (9000, 100, set())]
)
def test_objects_of_a_failed_revision_may_stay(verdict, hook_cpu, new_cpu, codes):
    old = app("old", 2, 3000)
    hook = job("check", m.pod_spec(hook_cpu), **POST_HOOK)

    assert verdict(chart(old, hook), chart(app("new", 2, new_cpu)), installed(old)) == (2 * bool(codes), codes)


@pytest.mark.parametrize(("release", "expected"), [("shop", (1, {"helm-history-unknown"})), ("blog", (1, set()))])
def test_workload_that_a_failed_revision_did_not_prune_may_go(verdict, release, expected):
    base = chart(app("web"), job("migrate", m.pod_spec(9000), **PRE_HOOK))
    running = installed(app("web")) + installed(app("old", 2, 2500), release=release)

    assert verdict(base, chart(app("web"), app("new", 2, 2500)), running) == expected


@pytest.mark.parametrize(
    ("cpu", "expected"), [(10, (0, set())), (3000, (2, {"hook-waits-for-job"})), (9000, (1, set()))]
)
def test_post_hook_can_use_what_a_job_frees(verdict, cpu, expected):
    jobs = [job(name, m.pod_spec(3000)) for name in ("index", "seed")]

    assert verdict([], chart(*jobs, job("check", m.pod_spec(cpu), **POST_HOOK)), []) == expected


@pytest.mark.parametrize(
    ("base_cpu", "backup_cpu", "codes"), [(9000, 9000, {"helm-history-unknown"}), (20, 9000, set()), (9000, 10, set())]
)
def test_release_after_a_failed_install_is_an_upgrade(verdict, base_cpu, backup_cpu, codes):
    backup = job("backup", m.pod_spec(backup_cpu), **{"helm.sh/hook": "pre-upgrade"})
    base, head = (chart(app("web"), backup, job("migrate", m.pod_spec(cpu), **PRE_HOOK)) for cpu in (base_cpu, 10))

    assert verdict(base, head, []) == (2 * bool(codes), codes)


@pytest.mark.parametrize(
    ("policy", "weight", "is_in_base", "codes"),
    [
        ("hook-failed", "-1", True, {"object-exists"}),
        ("hook-failed", "-1", False, set()),
        ("hook-succeeded", "-1", True, set()),
        ("hook-succeeded", "1", True, {"config-missing"}),
    ],
)
def test_delete_policy_shows_whether_a_hook_secret_exists(verdict, policy, weight, is_in_base, codes):
    annotations = PRE_HOOK | {"helm.sh/hook-delete-policy": policy, "helm.sh/hook-weight": weight}
    spec = m.pod_spec(10)
    spec["containers"][0]["envFrom"] = [{"secretRef": {"name": "token"}}]
    secret = with_metadata(m.manifest("v1", "Secret", "token", m.NAMESPACE), "annotations", annotations)
    hooks = [secret, job("migrate", spec, **PRE_HOOK)]
    base = chart(app("web"), *hooks * is_in_base)

    assert verdict(base, chart(BUMPED, *hooks), installed(app("web"))) == (2 * bool(codes), codes)


@pytest.mark.parametrize("kind", LISTED_KINDS)
@pytest.mark.parametrize(
    ("hook_cpu", "is_from_helm", "is_restored", "codes"),
    [
        (9000, True, False, {"helm-history-unknown"}),
        (9000, True, True, set()),
        (9000, False, False, set()),
        (10, True, False, set()),
    ],
)
def test_reference_that_a_failed_revision_dropped_may_go(verdict, kind, hook_cpu, is_from_helm, is_restored, codes):
    web = m.deployment("web", 1, NEEDS[kind])
    needed = [named(kind)]
    base, head = (chart(web, job("migrate", m.pod_spec(cpu), **PRE_HOOK)) for cpu in (hook_cpu, 20))
    existing = installed(*needed) if is_from_helm else needed

    assert verdict(base, head + chart(*needed) * is_restored, installed(web), existing) == (2 * bool(codes), codes)


@pytest.mark.parametrize("kind", LISTED_KINDS)
def test_helm_adopts_only_its_own_configuration(verdict, kind):
    revisions = chart(app("web")), chart(app("web"), named(kind)), installed(app("web"))

    assert verdict(*revisions, [named(kind)]) == (2, {"object-exists"})
    assert verdict(*revisions, installed(named(kind))) == verdict(*revisions) == (0, set())


def test_redaction_drops_the_names_that_helm_manages(run, in_tmp_path):
    (config,) = installed(named("ConfigMap", "payroll"))
    write("cluster.yaml", [*NODES, config | {"metadata": config["metadata"] | {"uid": "1"}}])

    run("snapshot", "convert", "cluster.yaml", "-o", "plain.json")
    run("snapshot", "convert", "plain.json", "--redact", "names", "-o", "shared.json")

    assert [Path(name).read_text().count("payroll") for name in ("plain.json", "shared.json")] == [3, 0]
