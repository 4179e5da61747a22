"""The inputs of the stored screens."""

from tests.gallery import causes, doubts
from tests.support import block_cases, check_cases


def heaviest_check_cases():
    """Yield each check's first blocker, or else its first doubt."""
    for check_id, table in check_cases.CASES.items():
        cases = [case for weight in ("blocker", "unknown") for weights, case in table.values() if weight in weights]
        if cases:
            yield check_id, cases[0]


CASES = (
    dict(heaviest_check_cases())
    | {code: build_case(failing) for code, (build_case, _, failing) in block_cases.CASES.items()}
    | causes.CASES
    | doubts.CASES
)
"""By the code, check id or class name that the screen must show."""
