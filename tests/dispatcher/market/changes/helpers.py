"""A picked-up delivery under a policy with a follow-up, and the cash that it books."""

from dispatcher import policy
from dispatcher.ledger.accounts import CASH_ON_DELIVERY
from gig.v1 import pb
from tests.support.kit import north
from tests.support.phones import PhoneBench
from tests.support.policies import steady_policy

DOOR = north(4000)
BETWEEN = north(2000, 1000)
CODE = pb.PROOF_KIND_CODE
ONE = pb.Load(parcels=1)
TWO = pb.Load(parcels=2)


def aboard(follow_up: str, preset: str = "plain", **more: object) -> PhoneBench:
    text = f'extends = "{preset}"\n[jobs.nobody_there]\nfollow_up = "FOLLOW_UP_KIND_{follow_up}"'
    harness = PhoneBench(policy.parse(text, "test", steady_policy()))
    harness.online()
    harness.accept(**{"kind": pb.JOB_KIND_DELIVERY, "dropoff": DOOR, **more})
    harness.progress("PICKED_UP")
    return harness


def cash_taken(harness: PhoneBench) -> int:
    postings = (getattr(getattr(event, event.WhichOneof("body")), "postings", None) for event in harness.log)
    transfers = (one for found in postings if found is not None for one in found.transfers)
    return sum(one.minor_units for one in transfers if one.line == CASH_ON_DELIVERY and one.holder_id == "ann")
