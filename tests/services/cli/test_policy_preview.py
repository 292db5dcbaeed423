"""The printed policy preview uses couriers' names and the market's time zone."""

from zoneinfo import ZoneInfo

from gig.v1 import pb
from services.cli.policy_preview import print_preview


def test_the_preview_shows_names_and_local_time(capsys) -> None:
    preview = pb.PolicyPreview(
        currency_code="EUR", couriers=[{"courier_id": "c7", "pay": {"before": 900, "after": 800}}]
    )
    preview.start_time.FromJsonString("2026-07-01T10:00:00Z")
    preview.end_time.FromJsonString("2026-07-01T22:30:00Z")
    print_preview(preview, "", ZoneInfo("Europe/Paris"), {"c7": "Amina"}.__getitem__)

    output = capsys.readouterr().out
    assert "2026-07-01 12:00 to 2026-07-02 00:30 Europe/Paris" in output
    assert "Amina" in output
    assert "c7" not in output
