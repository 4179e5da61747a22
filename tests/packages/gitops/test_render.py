import contextlib
import json

import pytest
import yaml

from kschedctl.gitops.documents import parse
from kschedctl.gitops.fields import unsupported_fields
from kschedctl.products.sync_errors import NEXT_STEPS, SyncErrorCode
from tests.support import cli
from tests.support.gitops import RenderedChange, application, deployment, helm_release, kustomization, write_checkout

pytestmark = pytest.mark.usefixtures("in_tmp_path")


def files(cpu="100m", other_cpu="100m", **spec):
    return {"root/all.yaml": [application(**spec), deployment("db", other_cpu)], "apps/a.yaml": [deployment(cpu=cpu)]}


@pytest.mark.parametrize(
    ("resource", "paths"),
    [
        (kustomization(postBuild={"substitutes": {"a": "b"}}), ["spec.postBuild.substitutes"]),
        (kustomization(patches=[{"patch": "", "target": {"new": 1}}]), ["spec.patches[0].target.new"]),
        (helm_release(upgrade={"preserveValues": True}), ["spec.upgrade.preserveValues"]),
        (helm_release(postRenderStrategy="new"), ["spec.postRenderStrategy:"]),
        (helm_release(upgrade={"preserveValues": False}, values={"anything": 1}), []),
        (application({"helm": {"valuesFiles": ["a"]}}), ["spec.source.helm.valuesFiles"]),
    ],
)
def test_new_and_unsupported_fields_are_named(resource, paths):
    assert [text.split()[0] for text in unsupported_fields(resource)] == paths


@pytest.mark.parametrize(
    ("head", "verdict"),
    [
        (files(cpu="200m", new=1), "unknown"),
        (files(new=2), "unknown"),
        (files(other_cpu="200m", new=1), "yes"),
        (files(revisionHistoryLimit=3, new=1), "yes"),
        (files(cpu="200m"), "yes"),
    ],
)
def test_unknown_field_matters_only_if_the_change_touches_its_application(head, verdict):
    assert RenderedChange(files(new=1), head).gate()["verdict"] == verdict


@pytest.mark.parametrize("spec", [None, "text", [1], {"sourceRef": 1, "source": [], "chart": "a", "dependsOn": 1}])
@pytest.mark.parametrize("resource", [application(), kustomization(), helm_release()], ids=lambda obj: obj["kind"])
def test_malformed_resource_never_renders(resource, spec):
    assert RenderedChange({}, {"root/all.yaml": [resource | {"spec": spec}]}).outcome in ("uncertain", "invalid-spec")


@pytest.mark.parametrize("encoding", ["utf-8-sig", "utf-16"])
def test_files_from_windows_are_read(encoding):
    texts = {name: yaml.safe_dump_all(objects, line_break="\r\n") for name, objects in files().items()}

    assert RenderedChange({}, {name: text.encode(encoding) for name, text in texts.items()}).cpu() == "100m"


@pytest.mark.parametrize(
    ("line", "hint"),
    [
        ("absent --output ../out", "relative to the root"),
        ("apps --output ../out --base .", "git worktree add"),
        ("apps --output apps/a.yaml", "writable directory"),
        ("apps --output ../out --destination a", "Omit --destination"),
        ("root --output ../out", "--repo"),
        ("@absent", "@FILE"),
    ],
)
def test_usage_error_has_a_fix(line, hint):
    with contextlib.chdir(write_checkout("head", files())):
        assert hint in cli.run("render", "--offline", *line.split(), exit_codes=(2,)).stderr


def test_every_sync_error_has_a_next_step():
    assert set(NEXT_STEPS) == set(SyncErrorCode)


def test_json_manifest_is_never_dropped():
    manifest = deployment(args=["\N{ROCKET}"])
    text = json.dumps(manifest)

    assert list(parse(text, is_manifest=False)) == [manifest]
    assert list(parse(text[:-1], is_manifest=False)) == [text[:-1]]


@pytest.mark.parametrize("name", ["Shop", "é", "a" * 300])
def test_invalid_name_is_refused(name):
    head = files() | {"root/all.yaml": [application() | {"metadata": {"name": name}}]}

    assert RenderedChange(files(), head).outcome == "invalid-spec"
