"""The costs from `--costs` apply to fixes that do not come from the search for one pod."""

import json

from tests.support import cli, karpenter
from tests.support.report_fixes import workload_fixes


def test_autoscaler_fix_has_the_cost_from_the_file(tmp_path):
    costs = tmp_path / "costs.json"
    costs.write_text(json.dumps({"autoscale": 77}))
    release = tmp_path / "web.json"
    release.write_text(json.dumps(karpenter.web(cpu="3")))
    inputs = ("-c", str(karpenter.FIXTURES / "karpenter.yaml"), "-f", str(release))

    report = cli.run("explain", *inputs, "--suggest", "--costs", str(costs), "-o", "json").report

    assert workload_fixes(report)[0]["placement"]["cost"] == 77
