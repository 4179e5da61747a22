"""`kschedctl config`: printing the effective configuration and validating one."""

import json

import pytest
import yaml

TWO = b"""\
apiVersion: kubescheduler.config.k8s.io/v1
kind: KubeSchedulerConfiguration
profiles:
  - schedulerName: default-scheduler
  - schedulerName: packed
    pluginConfig:
      - name: NodeResourcesFit
        args:
          scoringStrategy: {type: MostAllocated}
"""
HALF = b"""\
apiVersion: kubescheduler.config.k8s.io/v1
kind: KubeSchedulerConfiguration
profiles:
  - plugins:
      preFilter:
        disabled: [{name: NodePorts}]
"""
BAD = b"""\
apiVersion: kubescheduler.config.k8s.io/v1
kind: KubeSchedulerConfiguration
parallelism: 0
podInitialBackoffSeconds: -1
"""


def test_view_output_round_trips_as_scheduler_config(run):
    shown = run("config", "view", "-", stdin=TWO)
    again = run("config", "view", "-", stdin=shown.out.encode())
    assert shown.code == again.code == 0
    assert shown.out == again.out
    assert [p["schedulerName"] for p in yaml.safe_load(shown.out)["profiles"]] == [
        "default-scheduler",
        "packed",
    ]


def test_view_json_and_yaml_output_are_equal(run):
    assert json.loads(run("config", "view", "-o", "json").out) == yaml.safe_load(run("config", "view").out)


@pytest.mark.parametrize(("version", "score"), [("1.36", "DynamicResources x2"), ("1.34", "InterPodAffinity x2")])
def test_view_table_shows_version_profile_and_plugin_weights(run, version, score):
    text = run("config", "view", "-o", "table", "--kubernetes-version", version).out
    assert text.startswith(f"kube-scheduler {version}, configuration: defaults\n\nprofile default-scheduler\n")
    assert score in text
    assert max(map(len, text.splitlines())) <= 80


def test_view_table_lists_changed_feature_gates(run):
    text = run("config", "view", "-o", "table", "--feature-gates", "DRASchedulerFilterTimeout=false").out
    assert "feature gates: DRASchedulerFilterTimeout=false" in text


@pytest.mark.parametrize("stdin", [TWO, HALF])
def test_validate_accepts_valid_config(run, stdin):
    result = run("config", "validate", "-", stdin=stdin)
    assert result.code == 0
    assert result.out.startswith("✓ kube-scheduler 1.37 accepts")


def test_validate_warns_if_filter_is_enabled_without_prefilter(run):
    report = json.loads(run("config", "validate", "-", "-o", "json", stdin=HALF).out)
    assert report["valid"] is True
    [warning] = report["warnings"]
    assert warning.startswith("NodePorts is enabled at filter but not at preFilter")


def test_validate_lists_all_errors_and_exits_1(run):
    result = run("config", "validate", "-", stdin=BAD)
    assert result.code == 1
    assert "parallelism: Invalid value: 0: should be an integer value greater than zero" in result.out
    assert "podInitialBackoffSeconds: Invalid value: -1: must be greater than 0" in result.out


@pytest.mark.parametrize(
    ("arguments", "message"),
    [
        pytest.param(["view", "gone.yaml"], "gone.yaml", id="missing file"),
        pytest.param(["validate", "gone.yaml"], "gone.yaml", id="missing file to validate"),
        pytest.param(["view", "--kubernetes-version", "latest"], "1.34, 1.35, 1.36", id="version"),
        pytest.param(["view", "--feature-gates", "Nonsense=true"], "Nonsense", id="gate"),
        pytest.param(["frobnicate"], "frobnicate", id="verb"),
    ],
)
def test_invalid_arguments_exit_2_with_message(run, arguments, message):
    result = run("config", *arguments)
    assert result.code == 2
    assert message in result.err


def test_view_rejects_invalid_config(run):
    result = run("config", "view", "-", stdin=BAD)
    assert (result.code, result.out) == (2, "")


MISSPELT = TWO.replace(b"schedulerName: packed", b"schedulerNam: packed")


def test_view_reports_misspelled_field_with_line_and_suggestion(run):
    result = run("config", "view", "-", stdin=MISSPELT)
    assert ', line 5: strict decoding error: unknown field "profiles[1].schedulerNam"' in result.err
    assert 'hint: did you mean "schedulerName"?' in result.err


def test_validate_reports_misspelled_field_with_line_and_suggestion(run):
    text = run("config", "validate", "-", stdin=MISSPELT).out
    assert ", line 5\n" in text
    assert 'hint: did you mean "schedulerName"?' in text
    report = json.loads(run("config", "validate", "-", "-o", "json", stdin=MISSPELT).out)
    assert (report["line"], report["hint"]) == (5, 'did you mean "schedulerName"?')


OLD = ("fixtures/old-configurations/policy.yaml", "fixtures/old-configurations/v1beta1.yaml")


@pytest.mark.parametrize(("path", "code"), [(OLD[0], 1), (OLD[1], 0)])
def test_translated_legacy_config_passes_validation(run, path, code):
    result = run("config", "translate", path)
    assert (result.code, result.err) == (code, "")
    assert max(map(len, result.out.splitlines())) <= 80
    assert run("config", "validate", "-", stdin=result.out.encode()).code == 0


@pytest.mark.parametrize("path", OLD)
def test_legacy_config_is_rejected_with_translate_hint(run, path):
    result = run(
        "explain",
        "fixtures/quickstart/pod.yaml",
        "-c",
        "fixtures/quickstart/cluster.yaml",
        "--scheduler-config",
        path,
    )
    assert result.code == 2
    assert "is registered for version" in result.err
    assert "kschedctl config translate to convert it to kubescheduler.config.k8s.io/v1" in result.err


def test_translate_reads_policy_from_configmap(run):
    policy = {
        "kind": "Policy",
        "apiVersion": "v1",
        "priorities": [{"name": "ImageLocalityPriority", "weight": 5}],
    }
    held = {"kind": "ConfigMap", "apiVersion": "v1", "data": {"policy.cfg": json.dumps(policy)}}
    result = run("config", "translate", "-", "-o", "json", stdin=json.dumps(held).encode())
    assert result.code == 0
    sets = json.loads(result.out)["profiles"][0]["plugins"]
    assert sets["multiPoint"]["enabled"] == [{"name": "ImageLocality", "weight": 5}]


def test_translate_json_reports_untranslatable_settings_on_stderr(run):
    result = run("config", "translate", OLD[0], "-o", "json")
    assert result.code == 1
    assert result.err.startswith("no equivalent: priorities[1] NodePreferAvoidPodsPriority: taint the node")


@pytest.mark.parametrize(
    ("text", "message"),
    [
        pytest.param(
            b"kind: Policy\napiVersion: v1\npriorities:\n- name: Best\n  weight: 1\n",
            'stdin, line 4: priorities[0].name: unknown priority "Best"',
            id="name",
        ),
        pytest.param(
            b"kind: Policy\napiVersion: v1\nextenders:\n- urlPrefix: http://x.example\n  prioritizeVerb: p\n",
            "stdin, line 4: extenders[0].weight: Invalid value: 0: must have a positive weight applied to it",
            id="what becomes of it is refused",
        ),
        pytest.param(
            b"kind: ConfigMap\napiVersion: v1\ndata:\n"
            b"  policy.cfg: '{kind: Policy, apiVersion: v1, predicates: [{name: X}]}'\n",
            'stdin, line 3: predicates[0].name: unknown predicate "X"',
            id="in a ConfigMap",
        ),
        pytest.param(
            b"kind: ConfigMap\napiVersion: v1\ndata: {}\n",
            "stdin, line 1: cannot translate kind ConfigMap of v1 to kubescheduler.config.k8s.io/v1",
            id="no Policy",
        ),
    ],
)
def test_translate_rejects_invalid_legacy_config_with_line_number(run, text, message):
    result = run("config", "translate", "-", stdin=text)
    assert result.code == 2
    assert message in result.err
