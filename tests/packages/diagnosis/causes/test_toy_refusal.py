"""A new refusal with its cause and its fix is one class and one registration."""

import pytest

from kschedctl.control_plane.admission.rejection import RuleViolation
from kschedctl.control_plane.apiserver.plugin import AdmissionPlugin
from kschedctl.control_plane.apiserver.plugins import registry
from tests.support.blocked_questions import QUESTIONS, ask_about_web, named_settings

pytestmark = pytest.mark.usefixtures("in_tmp_path")
PATH = "/spec/template/metadata/labels/audited"


class RequireAudit(AdmissionPlugin):
    name = "RequireAudit"

    def validate(self, request):
        if request.pod.metadata.labels.get("audited") != "always":
            yield RuleViolation(
                "metadata.labels[audited]",
                "pods must be audited",
                required_values=(("/metadata/labels/audited", "always"),),
                next_step="Ask the auditors",
            )


@pytest.fixture(autouse=True)
def _registered():
    registry.PLUGINS.append(RequireAudit)
    yield
    registry.PLUGINS.remove(RequireAudit)


@pytest.mark.slow
@pytest.mark.parametrize("question", QUESTIONS)
def test_cause_and_verified_fix_are_in_every_report(question):
    report = ask_about_web(question, (), None, "-o", "json").report

    (entry,) = report["blocked"]
    fix = report["fixes"][0]
    assert (entry["stage"], entry["cause"]["type"]) == ("create", "AdmissionDenied")
    assert named_settings(entry) == {("Deployment", PATH)}
    assert (fix["proof"], fix["changes"][0]["patch"]) == ("passes", [{"op": "add", "path": PATH, "value": "always"}])


@pytest.mark.parametrize("question", QUESTIONS)
def test_terminal_shows_the_cause_and_then_the_fix(question):
    text = ask_about_web(question).text

    assert text.index("pods must be audited") < text.index("set audited: always")
