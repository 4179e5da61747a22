"""An admission plugin in one file. Listing it in `PLUGINS` is all that it needs."""

from kschedctl.admission.rejection import RuleViolation
from kschedctl.apiserver.plugin import AdmissionPlugin

MESSAGE = "closed for the holidays"


class NoNewPods(AdmissionPlugin):
    name = "NoNewPods"

    def validate(self, request):
        yield RuleViolation("", MESSAGE)


class NoWrites(NoNewPods):
    name = "NoWrites"

    def handles(self, request):
        return True
