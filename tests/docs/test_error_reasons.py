"""The reference lists every error reason that the server can return."""

from __future__ import annotations

import pytest

from tests.docs.error_reasons import PAGE, find_reasons, render_page, scan_module


def test_the_page_is_current() -> None:
    assert PAGE.read_text("utf-8") == render_page(find_reasons()), "run `python -m tests.docs.error_reasons`"


def test_a_new_reason_must_be_classified() -> None:
    with pytest.raises(ValueError, match=r"can apps receive \['NEW'\]"):
        render_page({"NEW": {"NOT_FOUND"}})


def test_a_reason_cannot_disappear_unnoticed() -> None:
    with pytest.raises(ValueError, match=r"QUOTE_EXPIRED.* no longer raised"):
        render_page({})


@pytest.mark.parametrize(
    ("source", "reason", "status"),
    [
        ("errors.WrongState('NEW', text)", "NEW", "FAILED_PRECONDITION"),
        ("InvalidField(field, text)", "INVALID_FIELD", "INVALID_ARGUMENT"),
        ("InvalidField(field, text, reason='NEW')", "NEW", "INVALID_ARGUMENT"),
        ("NotFound('bus stop', name)", "BUS_STOP_NOT_FOUND", "NOT_FOUND"),
        ("partial(Exhausted, 'NEW', text)", "NEW", "RESOURCE_EXHAUSTED"),
        ("HttpRefusal(408, grpc.StatusCode.UNAVAILABLE, 'NEW', text)", "NEW", "UNAVAILABLE"),
    ],
)
def test_a_reason_is_found_with_its_status(source: str, reason: str, status: str) -> None:
    assert list(scan_module("example", source)) == [(reason, status)]


@pytest.mark.parametrize(
    "source",
    [
        "WrongState(f'JOB_{state}', text)",
        "NotFound(kind, name)",
        "def reject(reason): raise WrongState(reason, text)",
        "with_reason(code, 'NEW', text)",
        "ErrorInfo(reason='NEW')",
    ],
)
def test_an_unresolved_reason_or_status_is_reported(source: str) -> None:
    with pytest.raises(ValueError, match="example:1: cannot resolve"):
        list(scan_module("example", source))
