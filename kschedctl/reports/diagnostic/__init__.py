"""The top of every screen, comment and page: what is wrong and why, the evidence, and the next step.

The words come from a report's `blocked`, `fixes` and `findings`. A command adds only its subject and its tables:

    subject = ScreenSubject(result="n3 can be drained", question="whether n3 can be drained")
    return with_diagnostic(document, subject, Answer.of(report), context)
"""
