"""How often couriers follow nudges about surge or where to wait, and what they earn afterwards."""

from collections import Counter
from dataclasses import dataclass, field

from dispatcher.core.messages import value_names
from dispatcher.core.times import SECOND
from dispatcher.measures.accumulators import declare_occasion, on, ratio
from dispatcher.measures.declaration import Family, Value, counter, measure, to_sample
from dispatcher.measures.reading import Reading
from dispatcher.measures.records.records import Records, Reminder
from dispatcher.measures.units import Part, Unit
from gig.v1 import pb

OUTCOMES = value_names(pb.NudgeOutcome)
COMPARED_OUTCOMES = ("followed", "not_followed")
# Earnings are compared over a window of this length after each nudge.
EARNING_TIME_US = 30 * 60 * SECOND
EARNING_TIME_OVER = declare_occasion("earning_time_after_nudge_over")


@dataclass(slots=True)
class Nudges:
    """Nudge counts, and what couriers earned in the 30 minutes after each nudge.

    Attributes:
        sent: The number of nudges sent.
        closed: The number of closed nudges, by outcome.
        compared: The number of nudges whose 30-minute window has ended, by outcome.
        earned: Earnings during those windows in minor units, by outcome.
    """

    sent: int = 0
    closed: Counter[str] = field(default_factory=Counter)
    compared: Counter[str] = field(default_factory=Counter)
    earned: Counter[str] = field(default_factory=Counter)

    @on("nudge_sent")
    def add_sent(self, _body: pb.NudgeSent, _records: Records) -> None:
        self.sent += 1

    @on("nudge_closed")
    def add_closed(self, body: pb.NudgeClosed, records: Records) -> None:
        outcome = OUTCOMES[body.outcome]
        courier_id = body.courier_id
        self.closed[outcome] += 1

        if outcome in COMPARED_OUTCOMES and not records.couriers[courier_id].is_hourly:
            earned = records.couriers[courier_id].earned
            due_us = records.now_us + EARNING_TIME_US
            records.remind(EARNING_TIME_OVER, Reminder(due_us, courier_id, group=outcome, number=earned))

    @on(EARNING_TIME_OVER)
    def add_earned(self, reminder: Reminder, records: Records) -> None:
        courier = records.couriers.get(reminder.courier_id)
        if courier is not None:
            self.compared[reminder.group] += 1
            # ``group`` is the nudge's outcome, and ``number`` is the courier's total earnings when the nudge closed.
            self.earned[reminder.group] += courier.earned - reminder.number


@measure(
    "nudges",
    family=Family.GOVERNMENTALITY,
    name="Nudges",
    unit=Unit.COUNT,
    parts={
        "sent": "sent",
        "followed share": Part("followed", Unit.SHARE),
        "earned after, followed": Part("earnings in the 30 min after following a nudge", Unit.MONEY),
        "earned after, not_followed": Part("earnings in the 30 min after ignoring a nudge", Unit.MONEY),
    },
    formula="nudges sent; nudges followed divided by nudges either followed or ignored; mean earnings over the next "
    "30 minutes, by outcome",
    source="Scheiber, How Uber Uses Psychological Tricks (2017); Kellogg, Valentine and Christin 2020: recommending",
    accumulator=Nudges,
    metrics=(
        counter(
            "gig_nudges_sent", "Nudges about surge or where to wait", lambda reading: to_sample(reading[Nudges].sent)
        ),
    ),
)
def nudges(reading: Reading) -> Value:
    """The number of nudges sent, and the share that couriers followed.

    Also compares what couriers earned in the 30 minutes after following or ignoring a nudge. Couriers who accepted a
    job on the way are excluded from both groups.
    """
    counts = reading[Nudges]
    followed = counts.closed["followed"]
    stayed = counts.closed["not_followed"]

    values: dict[str, float | None] = {"sent": counts.sent, "followed share": ratio(followed, followed + stayed)}
    for outcome in COMPARED_OUTCOMES:
        values[f"earned after, {outcome}"] = ratio(counts.earned[outcome], counts.compared[outcome])
    return values
