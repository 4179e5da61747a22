"""An answer about many things has a total, a table, sentences and one step, in every format."""

import pytest
from msgspec.structs import replace

from kschedctl.objects.reporting.report_object import NamedObject
from kschedctl.reports.diagnostic.build import with_diagnostic
from kschedctl.reports.diagnostic.subject import Answer, OverviewForm, ScreenSubject
from kschedctl.reports.fixes.model import FixReport
from kschedctl.reports.layout.diagnostic import CloserLook
from kschedctl.reports.layout.document import DocumentContext, ReportDocument
from kschedctl.reports.layout.node_names import NamedNode
from kschedctl.reports.layout.table import Column, Row, Table, TonedCell
from kschedctl.reports.layout.tone import Tone
from kschedctl.reports.model import Blocked, BlockedCause, Caveat, failure
from kschedctl.writers.formats import DisplayOptions
from kschedctl.writers.html.article import article
from kschedctl.writers.markdown import markdown_pieces
from kschedctl.writers.terminal.document import table_pieces, wide_pieces
from tests.support.screen_laws import assert_fits

WEB, DB, UNLISTED = (
    Blocked(
        workload=NamedObject(kind="Deployment", namespace="shop", name=name),
        stage="schedule",
        cause=BlockedCause(code=name, type=name, text=f"cause of {name}"),
    )
    for name in ("web", "db", "unlisted")
)
FIX = FixReport(text="Add a node", proof="partial", risk="safe", helps=[DB.workload], changes=[], removes_cause=True)
NO = Answer(simulated="no", blocked=[WEB, DB], fixes=[FIX])
DOUBT = Caveat(code="version-assumed", message="the version is a guess", weight="unknown")
BLOCKER = failure("rejected", "the release is rejected")
NODES = [NamedNode(f"ip-10-0-0-{index}.ec2.internal", "data", "a") for index in range(40)]
WRITERS = {
    "table": lambda document: "".join(table_pieces([document], DisplayOptions())),
    "wide": lambda document: "".join(wide_pieces([document], DisplayOptions())),
    "markdown": lambda document: "".join(markdown_pieces([document], DisplayOptions())),
    "html": lambda document: article(document, [], with_node_ids=False),
}
screen = WRITERS["table"]


def overview(answer, rows=2):
    form = OverviewForm(
        table=Table([Column("state")], [Row([TonedCell(f"{node.name} is full", Tone.NO)]) for node in NODES[:rows]]),
        listed=[entry.workload for entry in answer.blocked if entry is not UNLISTED],
        step_for=DB,
        step_scope="pool data",
        closer_look=CloserLook("kschedctl explain deploy/web"),
    )
    subject = ScreenSubject(result="The total", question="whether it fits", evidence=["A sentence."], overview=form)
    return with_diagnostic(ReportDocument(nodes=NODES, screen_blocks=()), subject, answer, DocumentContext())


@pytest.mark.parametrize("writer", WRITERS)
@pytest.mark.parametrize(
    "answer", [NO, Answer(simulated="yes", fixes=[FIX]), Answer(simulated="yes", fixes=[FIX], caveats=[DOUBT])]
)
def test_parts_have_one_order(writer, answer):
    text = WRITERS[writer](overview(answer))

    opening = ["Cannot tell", "is full", "The total"] if answer.caveats else ["The total", "is full"]
    parts = [*opening, "A sentence.", "Next step (tested for pool data)", "For another:"]
    assert sorted(parts, key=text.index) == parts


def test_screen_states_only_what_the_table_lacks():
    text = screen(overview(replace(NO, blocked=[WEB, DB, UNLISTED], caveats=[BLOCKER, DOUBT]), rows=40))

    assert all(part in text for part in ("cause of unlisted", BLOCKER.message, DOUBT.message))
    assert "cause of web" not in text
    assert "For another: kschedctl explain deploy/web" in text
    assert text.count("is full") == 15
    assert_fits(text)


def test_blocker_leads_if_the_total_is_a_yes():
    assert overview(Answer(simulated="yes", caveats=[BLOCKER])).verdict.text == "The release is rejected"


def test_undecided_answer_keeps_its_table():
    text = screen(overview(Answer(simulated="undecided", caveats=[DOUBT])))

    assert text.startswith("! Cannot tell")
    assert "is full" in text


def test_cell_has_its_color_and_a_short_node_name():
    assert "\x1b[31mip-10-0-0-1 is full" in "".join(table_pieces([overview(NO)], DisplayOptions(color=True)))
