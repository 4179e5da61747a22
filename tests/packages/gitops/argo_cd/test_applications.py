import pytest

from tests.support.gitops import CHART, NEEDS_HELM, NEEDS_KUSTOMIZE, RenderedChange, application, deployment, resource

pytestmark = pytest.mark.usefixtures("in_tmp_path")
APPS = {"apps/web.yaml": [deployment()]}


def added(root, files=APPS):
    return RenderedChange({}, {"root/all.yaml": [root]} | files)


def application_set(name, generator=(), **spec):
    generators = [{"list": {"elements": [{"team": "_My Shop.EU"}]} | dict(generator)}]
    template = {"metadata": {"name": name}, "spec": application()["spec"]}
    return resource("argoproj.io/v1alpha1", "ApplicationSet", "all", generators=generators, template=template, **spec)


@NEEDS_KUSTOMIZE
def test_kustomization_wins_over_a_chart():
    files = CHART | {"chart/kustomization.yaml": "resources: [web.yaml]", "chart/web.yaml": [deployment()]}

    assert set(added(application({"path": "chart"}), files).head) == {"Application/shop", "Deployment/web"}


@NEEDS_HELM
def test_chart_sees_build_variables_and_built_in_kinds():
    helm = {"valueFiles": ["$ARGOCD_APP_PROJECT_NAME-$ARGOCD_APP_REVISION_SHORT_8"], "ignoreMissingValueFiles": True}
    guard = '{{ if not (.Capabilities.APIVersions.Has "policy/v1/PodDisruptionBudget") }}{{ fail "old" }}{{ end }}'
    files = CHART | {"chart/retail-aaaaaaaa": "cpu: 300m", "chart/templates/guard.yaml": guard}

    assert added(application({"path": "chart", "helm": helm}), files).cpu("Deployment/api") == "300m"


def test_hydrator_is_named_as_unsupported():
    root = application(sourceHydrator={"drySource": {"path": "apps"}})
    del root["spec"]["source"]

    annotations = added(root).head["Application/shop"]["metadata"]["annotations"]
    assert annotations["kschedctl.dev/reason"] == "spec.sourceHydrator is not supported"


def test_source_with_two_tools_is_refused():
    assert added(application({"helm": {"releaseName": "a"}, "directory": {"recurse": True}})).outcome == "invalid-spec"


@pytest.mark.parametrize(
    ("respects", "scaled_name", "outcome"),
    [("true", "db", "uncertain"), ("true", "web", "rendered"), ("false", "db", "rendered")],
)
def test_live_replica_count_is_unknown_without_an_autoscaler(respects, scaled_name, outcome):
    rules = [{"group": "apps", "kind": "Deployment", "jsonPointers": ["/spec/replicas"]}]
    root = application(ignoreDifferences=rules, syncPolicy={"syncOptions": [f"RespectIgnoreDifferences={respects}"]})
    autoscaler = resource(
        "autoscaling/v2", "HorizontalPodAutoscaler", "a", "shop", scaleTargetRef={"name": scaled_name}
    )

    assert added(root, APPS | {"apps/hpa.yaml": [autoscaler]}).outcome == outcome


def test_empty_fields_of_a_generator_template_do_not_override():
    template = {"metadata": {}, "spec": {"project": "", "source": {"repoURL": "", "path": ""}}}

    assert added(application_set("shop", {"template": template})).cpu() == "100m"


@NEEDS_HELM
@pytest.mark.parametrize("options", [[], ["missingkey=error"]])
@pytest.mark.parametrize(
    ("text", "name"),
    [
        ("{{ normalize .team }}", "my-shop.eu"),
        ("{{ $.team | slugify }}", "my-shop-eu"),
        ('{{ cat .team ".normalize" | slugify 30 }}', "my-shop-eu-normalize"),
        ('{{ if hasKey . "a" }}{{ .a.b }}{{ else }}c{{ end }}', "c"),
    ],
)
def test_template_functions(options, text, name):
    assert f"Application/{name}" in added(application_set(text, goTemplate=True, goTemplateOptions=options)).head


@NEEDS_HELM
def test_missing_key_is_not_empty():
    strict = application_set("a{{ .taem }}", goTemplate=True, goTemplateOptions=["missingkey=error"])

    assert added(strict).outcome == "template-failed"
    assert "Application/a<no value>" in added(application_set("a{{ .taem }}", goTemplate=True)).head
