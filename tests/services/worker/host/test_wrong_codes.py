"""Nobody can find the code of a job by trying."""

from contextlib import ExitStack

import pytest

from dispatcher.core.errors import Exhausted, NotFound, WrongState
from dispatcher.market.jobs.proofs import WRONG_CODE
from gig.v1 import pb
from services.worker.host.wrong_codes import MAX_WRONG_CODES_PER_MINUTE, WrongCodes


def with_code(job_id: str) -> pb.Progress:
    return pb.Progress(job_id=job_id, code="1234")


def try_wrong(codes: WrongCodes, job_id: str = "job") -> None:
    with pytest.raises(WrongState), codes.attempt("bo", with_code(job_id)):
        raise WrongState(WRONG_CODE, "wrong")


def test_after_too_many_wrong_codes_even_the_right_one_has_to_wait() -> None:
    now_s = [1000.0]
    codes = WrongCodes(lambda: now_s[0])
    for _ in range(MAX_WRONG_CODES_PER_MINUTE):
        try_wrong(codes)
        now_s[0] += 2
    with pytest.raises(Exhausted) as refused, codes.attempt("bo", with_code("job")):
        pass
    assert refused.value.retry_s == 60.0 - 2 * MAX_WRONG_CODES_PER_MINUTE
    with codes.attempt("bo", pb.Progress(job_id="job")):  # a report without a code
        pass
    for courier_id, job_id in (("bo", "another job"), ("di", "job")):
        with codes.attempt(courier_id, with_code(job_id)):
            pass
    now_s[0] += refused.value.retry_s
    with codes.attempt("bo", with_code("job")):
        pass


def test_only_wrong_codes_count() -> None:
    codes = WrongCodes()
    for _ in range(3 * MAX_WRONG_CODES_PER_MINUTE):
        with codes.attempt("bo", with_code("job")):
            pass
        with pytest.raises(NotFound), codes.attempt("bo", with_code("job")):
            raise NotFound("job", "job")


def test_attempts_at_the_same_time_do_not_exceed_the_limit() -> None:
    codes = WrongCodes()
    with ExitStack() as held:
        for _ in range(MAX_WRONG_CODES_PER_MINUTE):
            held.enter_context(codes.attempt("bo", with_code("job")))
        with pytest.raises(Exhausted), codes.attempt("bo", with_code("job")):
            pass
    with codes.attempt("bo", with_code("job")):
        pass
