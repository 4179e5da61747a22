"""An admission plugin in one file. Listing it in `PLUGINS` is all that it needs."""

from kschedctl.control_plane.admission.rejection import RuleViolation
from kschedctl.control_plane.apiserver.plugin import AdmissionPlugin

MESSAGE = "closed for the holidays"


class NoNewPods(AdmissionPlugin):
    name = "NoNewPods"

    def validate(self, request):
        yield RuleViolation("", MESSAGE)


class NoWrites(NoNewPods):
    name = "NoWrites"

    def handles(self, request):
        return True
