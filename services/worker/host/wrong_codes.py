"""Limit how many incorrect codes a courier can enter for a job, to prevent brute-force guessing."""

from collections import deque
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from time import monotonic

from dispatcher.core.errors import Exhausted, WrongState
from dispatcher.market.jobs.proofs import WRONG_CODE
from gig.v1 import pb

MAX_WRONG_CODES_PER_MINUTE = 5
MINUTE_S = 60.0


class WrongCodes:
    """Counts incorrect codes per courier and job, so that one courier cannot lock out another.

    The counts are reset when another process takes over. ``clock`` returns monotonic time in seconds.
    """

    def __init__(self, clock: Callable[[], float] = monotonic) -> None:
        self._clock = clock
        # (time, courier ID, job ID) for each failed or in-flight attempt in the last minute, oldest first.
        self._attempts: deque[tuple[float, str, str]] = deque()

    @contextmanager
    def attempt(self, courier_id: str, progress: pb.Progress) -> Iterator[None]:
        """Rate-limit a block that submits a progress report, if the report contains a code.

        Raises Exhausted after too many incorrect codes. In-flight attempts count as incorrect, so that concurrent
        attempts cannot exceed the limit.
        """
        if not progress.code:
            yield
            return

        job_id = progress.job_id
        now_s = self._clock()
        while self._attempts and self._attempts[0][0] <= now_s - MINUTE_S:
            self._attempts.popleft()

        earlier_s = [tried_s for tried_s, *other in self._attempts if other == [courier_id, job_id]]
        if len(earlier_s) >= MAX_WRONG_CODES_PER_MINUTE:
            text = (
                f"{MAX_WRONG_CODES_PER_MINUTE} wrong codes within a minute: "
                f"ask for the code again, and wait before retrying"
            )
            raise Exhausted("TOO_MANY_CODES", text, earlier_s[0] + MINUTE_S - now_s)

        attempt = now_s, courier_id, job_id
        self._attempts.append(attempt)
        was_wrong = False
        try:
            yield
        except WrongState as error:
            was_wrong = error.reason == WRONG_CODE
            raise
        finally:
            if not was_wrong and attempt in self._attempts:
                self._attempts.remove(attempt)
