"""The queries of a statement skip a courier's past, and still count every second and metre of their period."""

from collections import Counter
from itertools import accumulate
from uuid import uuid4

from hypothesis import given
from hypothesis import strategies as st

from dispatcher.core.times import SECOND, timestamp
from dispatcher.log import lookups
from dispatcher.log.store import LogStore, to_sql_time
from gig.v1 import pb

# Each change of phase: the seconds since the last report, by how many seconds its report is late, and the phase.
CHANGES = st.lists(st.tuples(st.integers(0, 9), st.integers(0, 20), st.integers(0, 4)), min_size=1, max_size=12)
START_S = 1_000


@given(changes=CHANGES, first_s=st.integers(START_S - 5, START_S + 60), length_s=st.integers(1, 40))
async def test_a_period_counts_as_by_hand_also_after_late_reports(pool, changes, first_s, length_s) -> None:
    reported_s = [START_S + seconds for seconds in accumulate(gap_s for gap_s, _, _ in changes)]
    rows = [(at_s - late_s, phase) for at_s, (_, late_s, phase) in zip(reported_s, changes, strict=True)]

    store = LogStore(pool, uuid4().hex)
    await store.acquire()
    await store.append([pb.Event(sequence=n, time=timestamp(at_s * SECOND)) for n, at_s in enumerate(reported_s, 1)])
    await pool.executemany(
        "INSERT INTO courier_phase VALUES ($1, 'bo', $2, $3, $4, 1)",
        [(store.market_id, n, to_sql_time(at_s * SECOND), phase) for n, (at_s, phase) in enumerate(rows, 1)],
    )

    period = range(first_s, first_s + length_s)
    seconds = Counter[int]()
    for second in period:
        phase = 0
        for began_s, next_phase in rows:
            if began_s > second:
                break
            phase = next_phase
        seconds[phase] += 1

    arguments = pool, store.market_id, "bo", period.start * SECOND, period.stop * SECOND
    periods = await lookups.fetch_phase_periods(*arguments)
    spent = {phase: time_us for phase in periods if (time_us := sum(end - start for start, end in periods[phase]))}
    assert spent == {phase - 1: count * SECOND for phase, count in seconds.items() if phase}
    assert (await lookups.fetch_engaged_metres(*arguments) or 0) == sum(began_s in period for began_s, _ in rows)
