"""A call reports whose data a privileged caller reads, so that the log can record it."""

import pytest
from google.protobuf.empty_pb2 import Empty

from dispatcher.core.errors import NotAllowed
from gig.v1 import pb
from services.calls.call import EVERYBODY, Call
from services.calls.caller import Caller

OLU = Caller("operator", "olu")


def call(method: str, caller: Caller, request: object = None) -> Call:
    return Call(method, caller, request or Empty())


def test_an_answer_about_the_person_whom_the_request_names_is_an_access_to_their_data() -> None:
    asked = call("CourierService/GetCourier", OLU, pb.GetCourierRequest(courier_id="bo"))
    assert asked.take_accesses() == ["bo"]
    assert asked.take_accesses() == [], "it is recorded once"


def test_an_answer_about_a_person_whom_the_method_looks_up_is_an_access_to_their_data() -> None:
    asked = call("JobService/GetJob", OLU, pb.GetJobRequest(job_id="job"))
    asked.authorize("ann")
    asked.authorize("ann")
    assert asked.take_accesses() == ["ann"]


def test_each_person_in_a_later_answer_of_a_stream_is_recorded() -> None:
    watch = call("JobService/WatchJob", OLU, pb.WatchJobRequest(job_id="job"))
    watch.authorize("ann")
    assert watch.take_accesses() == ["ann"]
    assert watch.take_accesses() == []
    watch.report("cy")
    assert watch.take_accesses() == ["cy"]


def test_an_answer_that_names_nobody_counts_as_access_to_everybody() -> None:
    """This also covers methods that do not report whom they looked up."""
    assert call("JobService/GetJob", OLU).take_accesses() == [EVERYBODY]
    assert call("PageService/WatchOverview", OLU).take_accesses() == [EVERYBODY]


def test_an_answer_is_an_access_to_the_data_of_everybody_whom_it_names() -> None:
    asked = call("CourierService/GetCourier", OLU, pb.GetCourierRequest(courier_id="bo"))
    answer = pb.GetCourierResponse(jobs=[pb.Job(client_id="ann"), pb.Job(client_id="cy")])
    answer.offer.reason.alternatives.add(courier_id="another courier (1)")
    assert asked.take_accesses(answer) == ["bo", "ann", "cy"]
    reviews = call("OversightService/ListReviews", Caller("reviewer", "rae"))
    page = pb.ListReviewsResponse()
    page.reviews.add(subject_id="bo", claimed_by="rae").rating.rater_id = "ann"
    assert reviews.take_accesses(page) == ["bo", "ann"]
    assert call("OversightService/ListReviews", OLU).take_accesses(pb.ListReviewsResponse()) == []


def test_people_read_their_own_data_without_a_record() -> None:
    own = call("JobService/GetJob", Caller("client", "ann"))
    own.authorize("ann")
    assert own.take_accesses() == []
    assert call("PageService/WatchPublicOverview", OLU).take_accesses() == [], "it has only counts"


def test_a_person_cannot_read_what_belongs_to_another_one() -> None:
    with pytest.raises(NotAllowed) as refused:
        call("JobService/GetJob", Caller("client", "eve")).authorize("ann")
    assert refused.value.reason == "NOT_YOURS"
