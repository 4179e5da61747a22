"""The values of a chart: where each is set, how one is changed, and which are masked."""

import pytest

from kschedctl.gitops.charts.options import HelmOptions
from kschedctl.gitops.charts.package import default_values, file_of_template, pack, unpack
from kschedctl.gitops.charts.secrecy import ValueMask
from kschedctl.gitops.charts.values import Assignment, UserValues, ValueChange, ValuesFile

FILE = ValuesFile("prod.yaml", b"replicas: 2\nworkers:\n- {cpu: 1}\nselector: {disk: ssd}\n")


def values(*texts):
    settings = UserValues.read(HelmOptions(settings=[("--set", text) for text in texts]), None).settings
    return UserValues((FILE,), settings)


@pytest.mark.parametrize(
    ("key", "value", "text"),
    [
        (("a", "b"), 4, "--set a.b=4"),
        (("a",), "4", "--set-string a=4"),
        (("selector", "example.com/disk"), "a,b", r"--set 'selector.example\.com/disk=a\,b'"),
        (("workers", 0, "cpu"), None, "--set 'workers[0].cpu=null'"),
        (("tolerations",), [{"key": "a"}], """--set-json 'tolerations=[{"key":"a"}]'"""),
    ],
)
def test_setting_is_written_as_helm_reads_it(key, value, text):
    setting = Assignment.of(key, value)
    assert (str(setting), setting.key) == (text, key)


def test_flags_outrank_files():
    user = values("hosts={a,b},replicas=3")
    assert user.origin_of(("replicas",)) == Assignment("--set", "replicas=3")
    assert user.origin_of(("workers", 0, "cpu")) is FILE
    assert user.origin_of(("workers", 1)) is None


def test_change_is_made_where_the_key_is_set():
    changed = values("replicas=3")
    for change in (ValueChange(("replicas",), 1), ValueChange(("selector", "disk"), is_removal=True)):
        changed = changed.with_change(change)
    assert changed.settings == (Assignment("--set", "replicas=1"),)
    assert changed.files[0].data == {"replicas": 2, "workers": [{"cpu": 1}], "selector": {}}


def test_packaged_subchart_has_its_values_and_templates_under_its_alias():
    subchart = pack({"Chart.yaml": b"name: db", "values.yaml": b"cpu: 1\nsize: 2", "templates/a.yaml": b""})
    parent = {"Chart.yaml": b"dependencies: [{name: db, alias: orders}]", "values.yaml": b"orders: {cpu: 3}"}
    files = unpack(pack(parent | {"charts/db-1.0.0.tgz": subchart}), "web")
    assert default_values(files) == {"orders": {"cpu": 3, "size": 2}}
    assert file_of_template(files, "web/charts/orders/templates/a.yaml") == "charts/db-1.0.0/templates/a.yaml"


def test_only_names_and_scheduling_settings_stay_in_a_report():
    mask = ValueMask(values("account=orders-api,pool=gpu-large,url=db:5432/x,mode=blocker,password=secret"))
    spec = {"serviceAccountName": "orders-api", "nodeSelector": {"pool": "gpu-large"}, "hostname": "db:5432/x"}
    mask.add_manifests([{"kind": "Pod", "metadata": {}, "spec": spec}])
    texts = ["orders-api", "pool=gpu-large", 'got "db:5432/x"', "blocker", 'got "blocker"', "secret", "a secret name"]
    assert mask.masked(texts) == [
        "orders-api",
        "pool=gpu-large",
        'got "***"',
        "blocker",
        'got "***"',
        "***",
        "a secret name",
    ]


@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig", "utf-16"])
@pytest.mark.parametrize("newline", ["\n", "\r\n"])
def test_key_is_found_in_the_last_document_that_has_it(encoding, newline):
    file = ValuesFile("a.yaml", "---\ncpu: 1\n---\n# prod\ncpu: 2\n".replace("\n", newline).encode(encoding))
    assert (file.data, file.line_of(("cpu",))) == ({"cpu": 2}, 5)


@pytest.mark.parametrize(("key", "is_edited"), [("web", False), ("api", False), ("job", False), ("own", True)])
def test_value_that_an_anchor_shares_is_changed_with_a_flag(key, is_edited):
    file = ValuesFile("a.yaml", b"web: &size\n  cpu: 1\napi: *size\njob:\n  <<: *size\nown:\n  cpu: 1\n")
    assert (UserValues((file,)).file_to_edit((key, "cpu")) is file) == is_edited


@pytest.mark.parametrize(
    "text", ["a: &x 1\nb: &x 2\ncpu: *x", "a: !vault x\ncpu: 2", "cpu: 1\ncpu: 2", "a: 2001-13-45\ncpu: 2"]
)
def test_file_is_read_as_helm_reads_it(text):
    file = ValuesFile("a.yaml", text.encode())
    assert (file.data["cpu"], file.unparsed_line) == (2, None)


@pytest.mark.parametrize(("text", "line"), [("a: *x", 1), ("{}\n---\na: 1\n b: 2", 4), ("# list\n- a", 2)])
def test_file_that_cannot_be_parsed_is_not_empty(text, line):
    user = UserValues((FILE, ValuesFile("a.yaml", text.encode())))
    assert user.files[1].unparsed_line == line
    assert not UserValues(user.files[1:]).is_empty
    assert user.file_to_edit(("replicas",)) is None


def test_weak_password_is_masked_in_an_error_although_the_chart_has_that_word():
    mask = ValueMask(values("password=postgres"))
    mask.add_chart_text(["templates/postgres.yaml"])
    assert mask.masked_error("postgres.yaml: 'postgres' is too short") == "postgres.yaml: '***' is too short"


def test_secret_key_is_found_in_a_text_with_many_blank_lines():
    """Quadratic backtracking would need over 10^11 steps, so the watchdog would fail the test."""
    mask = ValueMask(UserValues())
    mask.add_values({"apiTokens": "\n" * 500_000 + "# no key\n  hunter2: owner\n"})
    assert mask.masked(["unknown field hunter2"]) == ["unknown field ***"]


def test_rendered_text_made_of_names_stays_in_a_report():
    mask = ValueMask(UserValues())
    mask.add_defaults({"restartPolicy": "OnFailure"})
    annotations = {"owner": "shop/web", "policy": "OnFailure", "found": "hunter2"}
    mask.add_manifests([{"kind": "Pod", "metadata": {"name": "web", "namespace": "shop", "annotations": annotations}}])
    assert mask.masked(list(annotations.values())) == ["shop/web", "OnFailure", "***"]
