import pytest

from kschedctl.gitops.programs import Programs
from tests.support.gitops import CHART, NEEDS_HELM, OVERSIZED, RenderedChange, config_map, helm_release, resource

pytestmark = pytest.mark.usefixtures("in_tmp_path")
VALUES = {"values.yaml": "cpu: 200m"}


def files(*objects, **spec):
    return CHART | {"root/all.yaml": [helm_release(**spec), *objects]}


@pytest.mark.parametrize(
    ("values", "code"),
    [
        (config_map("renamed", "shop", **VALUES), "reference-not-found"),
        (config_map("values", "shop", renamed="cpu: 200m"), "reference-not-found"),
        (config_map("values", "shop", **{"values.yaml": "cpu: ["}), "invalid-values"),
    ],
)
def test_release_that_loses_its_values_is_refused(values, code):
    references = [{"kind": "ConfigMap", "name": "values"}]
    base = files(config_map("values", "shop", **VALUES), valuesFrom=references)
    change = RenderedChange(base, files(values, valuesFrom=references))

    assert (change.outcome, change.gate()["verdict"]) == (code, "no")


@NEEDS_HELM
@pytest.mark.parametrize(
    ("kind", "is_optional", "verdict"),
    [("ConfigMap", False, "unknown"), ("ConfigMap", True, "yes"), ("Secret", False, "yes")],
)
def test_values_that_only_the_cluster_has(kind, is_optional, verdict):
    references = [{"kind": kind, "name": "values", "optional": is_optional}]
    base, head = (files(valuesFrom=references, values={"cpu": cpu}) for cpu in ("1m", "2m"))

    assert RenderedChange(base, head).gate()["verdict"] == verdict


@NEEDS_HELM
def test_upgrade_hook_runs_only_in_an_upgrade_that_allows_hooks():
    head = files(values={"hookCpu": OVERSIZED}, install={"disableHooks": True})

    assert RenderedChange(files(), head).cpu("Job/migrate") == OVERSIZED
    assert "Job/migrate" not in RenderedChange({}, files()).head
    assert "Job/migrate" not in RenderedChange(files(), files(upgrade={"disableHooks": True})).head


@NEEDS_HELM
def test_chart_that_repeats_a_key_is_refused():
    manifest = "apiVersion: v1\nkind: ConfigMap\nmetadata:\n  name: extra\n  labels:\n    app: a\n    app: a\n"
    change = RenderedChange(files(), files() | {"chart/templates/extra.yaml": manifest})

    assert (change.outcome, change.gate()["verdict"]) == ("build-failed", "no")


ARTIFACT = {"url": "oci://registry.example/charts/api", "ref": {"tag": "1.0.0"}}


@NEEDS_HELM
@pytest.mark.parametrize(("cpu", "verdict"), [("200m", "yes"), (OVERSIZED, "no")])
def test_chart_of_the_kind_oci_repository_is_rendered(cpu, verdict, monkeypatch):
    pulls = set()

    def pull(programs, *reference):
        pulls.add(reference)
        return next(iter(programs.trees)) / "chart"

    monkeypatch.setattr(Programs, "_pull", pull)
    chart = {"kind": "OCIRepository", "spec": ARTIFACT | {"secretRef": {"name": "registry"}}}

    change = RenderedChange(files(chart=chart), files(chart=chart, values={"cpu": cpu}))

    assert (change.outcome, change.gate()["verdict"]) == ("rendered", verdict)
    assert pulls == {(ARTIFACT["url"], "", "1.0.0")}


@pytest.mark.parametrize(
    ("chart", "flux", "outcome"),
    [
        ({"kind": "OCIRepository", "spec": ARTIFACT | {"version": "*"}}, "2.x", "uncertain"),  # for the download
        ({"kind": "OCIRepository", "spec": ARTIFACT}, "2.9.1", "invalid-spec"),
        ({"kind": "OCIRepository", "spec": ARTIFACT | {"version": "1.0.0"}}, "2.x", "invalid-spec"),
        ({"kind": "OCIRepository", "spec": {"ref": ARTIFACT["ref"]}}, "2.x", "invalid-spec"),
        ({"spec": ARTIFACT}, "2.x", "invalid-spec"),
    ],
)
def test_chart_has_the_fields_of_its_kind(chart, flux, outcome):
    instance = resource("fluxcd.controlplane.io/v1", "FluxInstance", "flux", distribution={"version": flux})

    assert RenderedChange({"root/all.yaml": [instance]}, files(instance, chart=chart)).outcome == outcome
