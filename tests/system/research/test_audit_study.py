"""The audit finds each shipped practice in a replay of the real market."""

import pytest

from examples.studies import audit


@pytest.mark.parametrize("market", audit.UNFAIR_MARKETS)
def test_a_short_day_reveals_the_planted_practices(market: str, monkeypatch: pytest.MonkeyPatch) -> None:
    practices = set(market.split(" + "))
    monkeypatch.setitem(audit.MARKETS, market, (*practices, "selective"))

    rows = audit.run(market, seed=101, jobs=380, couriers=50, hours=3)

    planted = {audit.PRACTICES[practice].test for practice in practices}
    implied = {"pay:courier"} if practices & {"pay_by_acceptance", "pay_by_group"} else set()
    assert {row["test"] for row in rows if row["verdict"] == "found"} == planted | implied
