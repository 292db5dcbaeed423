"""Whether ratings have more consequences for couriers than for clients."""

from collections import Counter
from dataclasses import dataclass, field

from dispatcher.measures.accumulators import on, ratio
from dispatcher.measures.catalogue.qualification.ratings import SIDES, Ratings
from dispatcher.measures.declaration import Family, Value, counter, measure
from dispatcher.measures.reading import Reading
from dispatcher.measures.records.records import Records
from dispatcher.measures.units import Part, Unit
from gig.v1 import pb

RATING_CAUSES = (pb.STANDING_CAUSE_SCORE_BELOW, pb.STANDING_CAUSE_SAFETY_REPORTS)


@dataclass(slots=True)
class RatingConsequences:
    """Counts of automatic standing changes triggered by ratings, by who was rated (client or courier)."""

    changes: Counter[str] = field(default_factory=Counter)

    @on("standing_changed")
    def add(self, body: pb.StandingChanged, records: Records) -> None:
        change = body.change
        if change.cause in RATING_CAUSES and change.after > change.before and not change.decided_by:
            side = "courier" if change.person_id in records.couriers else "client"
            self.changes[side] += 1


@measure(
    "rating_asymmetry",
    family=Family.QUALIFICATION,
    name="Rating asymmetry",
    unit=Unit.SHARE,
    parts={
        "couriers": "ratings that changed a courier's account status",
        "clients": "ratings that changed a client's account status",
        "quotient": Part("couriers compared with clients", Unit.FACTOR),
    },
    formula="standing changes per rating, for couriers and for clients; the courier rate divided by the client rate",
    source="Rosenblat et al., Discriminating Tastes, Policy and Internet 9 (2017)",
    accumulator=RatingConsequences,
    metrics=(
        counter(
            "gig_ratings_with_consequence",
            "Ratings that triggered an automatic standing change, by who was rated",
            lambda reading: {(side,): reading[RatingConsequences].changes[side] for side in SIDES},
            {"rated": "client, courier"},
        ),
    ),
)
def rating_asymmetry(reading: Reading) -> Value:
    """The share of ratings that triggered an automatic standing change for the person rated.

    Reported separately for couriers and clients, and as a ratio of the two. The ratio has no value until a rating has
    changed a client's standing.
    """
    changes = reading[RatingConsequences].changes
    ratings = reading[Ratings]
    courier_share = ratio(changes["courier"], sum(ratings.count_by_stars("client")))
    client_share = ratio(changes["client"], sum(ratings.count_by_stars("courier")))

    quotient = None
    if courier_share is not None and client_share:
        quotient = ratio(courier_share, client_share)
    return {"couriers": courier_share, "clients": client_share, "quotient": quotient}
