"""Helm's errors and the reports on a chart show no value, wherever it comes from and however it is encoded."""

import base64
import json
from pathlib import Path

import pytest

from tests.support.charts import deployed, gate, live_gate, verdict, with_pod_fields, write_chart
from tests.support.gitops import CHART, config_map, helm_release, render, write_checkout

pytestmark = [pytest.mark.usefixtures("in_tmp_path"), pytest.mark.needs("helm")]

SECRET = "Swordfish_hunter2"
LOOKUP = '{{ $_ := lookup "v1" "Secret" "shop" "db" }}\n'
FAILS = '{{ fail (print "cannot use " .Values.password) }}'


def shows_secret(output):
    return any(word in str(output).lower() for word in ("swordfish", "hunter2"))


def error_of(report):
    return report.scenarios[0].error


@pytest.mark.parametrize("reuse_flag", ["", "--reuse-values", "--reset-then-reuse-values"])
def test_failed_dry_run_masks_the_values_of_the_release(reuse_flag):
    write_chart({"check": FAILS})
    report = live_gate(deployed(), deployed_values={"password": SECRET}, reuse_flag=reuse_flag)
    assert "cannot use ***" in error_of(report)
    assert not shows_secret(report)


def test_error_is_withheld_if_the_values_of_the_release_cannot_be_read():
    write_chart({"check": FAILS})
    report = live_gate(deployed(), found={"password": SECRET}, reuse_flag="--reuse-values")
    assert "helm upgrade api web --namespace=shop --dry-run=server --reuse-values" in error_of(report)
    assert not shows_secret(report)


@pytest.mark.parametrize("action", ["install", "upgrade"])
@pytest.mark.parametrize("prefix", ["", "error validating "])
def test_error_is_withheld_if_it_can_hold_the_result_of_a_lookup(action, prefix):
    write_chart({"check": LOOKUP + f'{{{{ with .Values.password }}}}{{{{ fail (print "{prefix}" .) }}}}{{{{ end }}}}'})
    report = live_gate(deployed_values={}, found={"password": "swordfish"}, action=action)
    assert not report.passed
    assert f"helm {action} api web --namespace=shop --dry-run=server" in str(report)
    assert not shows_secret(report)


def test_error_that_no_lookup_changes_is_quoted():
    write_chart({"check": LOOKUP + FAILS})
    assert "cannot use ***" in error_of(live_gate(deployed(), deployed_values={"password": SECRET}))


@pytest.mark.parametrize("field", ["hostname: {{ .Values.password }}", "nodeSelector: { {{ .Values.password }}!: a }"])
def test_rejected_result_of_a_lookup_is_masked(field):
    write_chart({"web": LOOKUP + with_pod_fields(field)})
    report = live_gate(deployed(), deployed_values={}, found={"password": SECRET})
    assert report.verdict == "no"
    assert not shows_secret(report)


@pytest.mark.parametrize("template", ["{{ fail (print VALUE) }}", with_pod_fields("hostname: _{{ VALUE }}")])
@pytest.mark.parametrize(
    ("value", "expression", "shown"),
    [
        (SECRET, '(print "a:" .Values.password | b64enc)', base64.b64encode(f"a:{SECRET}".encode()).decode()[4:12]),
        (SECRET, "(b32enc .Values.password)", base64.b32encode(SECRET.encode()).decode()[:8]),
        (SECRET, '(printf "%x" .Values.password)', SECRET.encode().hex()[:8]),
        (base64.b64encode(b"swordfish").decode(), "(b64dec .Values.password)", "swordfish"),
        (48151623, ".Values.password", "8151623"),
    ],
)
def test_recoded_value_is_masked(template, value, expression, shown):
    write_chart({"web": template.replace("VALUE", expression)})
    Path("prod.json").write_text(json.dumps({"password": value}))
    result = gate((), "--values", "prod.json", "--no-fixes")
    assert result.exit_code != 0
    assert shown not in result.stdout + result.stderr


@pytest.mark.parametrize("flag", ["--set=password={a,swordfish}", "--set-file=password={a,b}"])
def test_item_of_a_list_is_masked(flag):
    write_chart({"web": "{{ fail (last .Values.password) }}"})
    Path("a").write_text("a")
    Path("b").write_text("swordfish")
    result = gate((), flag)
    assert "***" in result.report["scenarios"][0]["error"]
    assert not shows_secret(result.stdout + result.stderr)


@pytest.mark.parametrize("text", ["a: &x 1\nb: &x 2", "a: !vault x"])
def test_file_that_only_go_parses_has_values(text):
    Path("prod.yaml").write_text(f"{text}\npassword: {SECRET}")
    write_chart()
    assert verdict(gate(deployed(), "--values", "prod.yaml")) == (0, [])
    write_chart({"web": with_pod_fields("hostname: {{ .Values.password }}")})
    assert not shows_secret(gate(deployed(), "--values", "prod.yaml", "--no-fixes").stdout)


def test_error_is_withheld_if_a_file_cannot_be_parsed():
    write_chart()
    Path("prod.yaml").write_text("a: 1\npassword: *swordfish\n")
    error = gate((), "--values", "prod.yaml").report["scenarios"][0]["error"]
    assert "prod.yaml cannot be parsed at line 2" in error
    assert "helm template web --values=prod.yaml" in error
    assert not shows_secret(error)


def test_render_masks_the_values_in_its_log():
    values = config_map("values", "shop", **{"values.yaml": f"password: {SECRET}"})
    release = helm_release(valuesFrom=[{"kind": "ConfigMap", "name": "values"}])
    template = next(path for path in CHART if "/templates/" in path)
    write_checkout("head", CHART | {"root/all.yaml": [release, values], template: FAILS})
    log = render()
    assert "cannot use ***" in log
    assert not shows_secret(log)
