"""Account standing, and how often rules and humans change it."""

from collections import Counter
from dataclasses import dataclass, field

from dispatcher.core.messages import value_names
from dispatcher.measures.accumulators import on
from dispatcher.measures.declaration import Family, Value, gauge, measure, to_samples
from dispatcher.measures.reading import Reading
from dispatcher.measures.records.records import Records
from dispatcher.measures.units import Unit, label_plainly
from gig.v1 import pb

LEVELS = {level: name for level, name in value_names(pb.StandingLevel).items() if level}
CAUSES = value_names(pb.StandingCause)


@dataclass(slots=True)
class Standing:
    """Current account standings, and counts of standing changes.

    Attributes:
        levels: The level of each account that is not in good standing, keyed by person ID.
        changes: Counts by new level, cause and decision maker, such as "watch/score_below/rule".
    """

    levels: dict[str, int] = field(default_factory=dict)
    changes: Counter[str] = field(default_factory=Counter)

    @on("standing_changed", keeps_state=True)
    def add(self, body: pb.StandingChanged, records: Records) -> None:
        change = body.change
        if change.decided_by:
            cause = "human"
            decider = "human"
        else:
            cause = CAUSES[change.cause]
            decider = "rule"
        if records.is_in_window:
            self.changes[f"{LEVELS[change.after]}/{cause}/{decider}"] += 1

        if change.after == pb.STANDING_LEVEL_GOOD:
            self.levels.pop(change.person_id, None)
        else:
            self.levels[change.person_id] = change.after

    def rename(self, person_id: str, pseudonym: str) -> None:
        self.levels = {pseudonym if name == person_id else name: level for name, level in self.levels.items()}


def count_accounts(reading: Reading) -> dict[str, float]:
    """Return the number of accounts by level. The count for good standing includes only recently active couriers."""
    levels = reading[Standing].levels
    couriers = reading.records.couriers

    counts = dict.fromkeys(LEVELS.values(), 0.0)
    for level in levels.values():
        counts[LEVELS[level]] += 1
    counts["good"] = len(couriers) - sum(person_id in couriers for person_id in levels)
    return counts


@measure(
    "standing",
    family=Family.GOVERNMENTALITY,
    name="Standing",
    unit=Unit.COUNT,
    parts=label_plainly(*LEVELS.values())
    | {
        "watch": "on watch",
        "ended": "closed",
        "changes by rule": "automatic changes",
        "changes by human": "manual changes",
    },
    formula="number of accounts, by standing; number of changes, by decision maker",
    source="Kellogg, Valentine and Christin 2020: replacing; Directive (EU) 2024/2831, article 10",
    accumulator=Standing,
    metrics=(
        gauge(
            "gig_accounts",
            "Accounts by standing; good standing only counts couriers who were online in the last five weeks",
            lambda reading: to_samples(count_accounts(reading)),
            {"standing": ", ".join(LEVELS.values())},
        ),
    ),
)
def standing(reading: Reading) -> Value:
    """The number of accounts in each standing, and how many changes were made by humans and by rules.

    A rule can only flag a problem and request a review. It takes a human to restrict or end an account.
    """
    values: dict[str, float | None] = dict(count_accounts(reading))
    for decider in ("rule", "human"):
        changes = reading[Standing].changes.items()
        values[f"changes by {decider}"] = sum(count for name, count in changes if name.endswith(f"/{decider}"))
    return values
