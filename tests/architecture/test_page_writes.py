"""Only the shared code of the pages chooses the request ID of a write, so that every form retries in the same way."""

from pathlib import Path

WEB = Path(__file__).parents[2] / "office" / "web"
# How many requests in each file have an ID of their own.
OWN_IDS = {
    "shared/writes.js": 1,
    "courier/outbox.js": 3,  # stored with their IDs
    "desk/action_dialog.js": 1,  # a preview
    "orders/edit.js": 1,  # a quote
    "orders/form.js": 1,  # a quote
    "orders/fields.js": 1,  # saves a new client under a fixed ID
    "orders/import.js": 1,  # job IDs are derived from the rows
}


def test_no_form_manages_its_own_request_id():
    counts = {
        path.relative_to(WEB).as_posix(): path.read_text("utf-8-sig").count("requestId:") for path in WEB.rglob("*.js")
    }

    assert {name: count for name, count in counts.items() if count} == OWN_IDS
