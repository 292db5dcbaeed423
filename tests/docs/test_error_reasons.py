"""The reference lists every error reason that the server can return."""

import pytest

from docs.site.errors import find_reasons, render_page, scan_module


def test_every_reason_has_a_row_with_its_status() -> None:
    reasons = find_reasons()
    page = render_page(reasons)
    assert [reason for reason in reasons if f"\n| `{reason}` | " not in page] == []
    assert "\n| `REQUEST_ID_REUSED` | `ALREADY_EXISTS` | " in page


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
