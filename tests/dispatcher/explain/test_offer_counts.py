"""An offer's explanation does not depend on how many couriers the matcher compares or records."""

from hypothesis import given
from hypothesis import strategies as st

from dispatcher.explain.sentences import explain_offer
from dispatcher.languages import ENGLISH
from gig.v1 import pb


def explain(suitable: int, better: int, shortlist: int, recorded: int, matcher: str) -> str:
    compared = min(suitable, shortlist)
    reason = pb.OfferReason(cost=9, couriers_considered=suitable + 3, couriers_eligible=compared, matcher=matcher)
    reason.gates.add(gate=pb.ELIGIBILITY_FILTER_REACH, removed=3)
    reason.gates.add(gate=pb.ELIGIBILITY_FILTER_NEAREST, removed=suitable - compared)
    reason.alternatives.extend([pb.Alternative(cost=1)] * min(better, recorded))
    return explain_offer(pb.Offer(reason=reason, jobs=[pb.OfferedJob()]), ENGLISH)


@given(st.integers(1, 300), st.integers(0, 9), st.integers(1, 20), st.integers(1, 3), st.sampled_from(["", "mine"]))
def test_limits_of_the_matcher_never_show(
    suitable: int, better: int, shortlist: int, recorded: int, matcher: str
) -> None:
    better = min(better, suitable - 1, shortlist - 1)
    assert explain(suitable, better, shortlist, recorded, matcher) == explain(suitable, better, 999, 999, matcher)
