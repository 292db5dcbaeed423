"""Policy files accept durations in any unit, and the API keeps its seconds."""

import pytest
from hypothesis import given
from hypothesis import strategies as st

from dispatcher.core.errors import PolicyError
from dispatcher.core.formatting import format_long_duration
from dispatcher.policy.durations import parse_seconds, to_file_duration
from dispatcher.policy.loading import apply_changes, parse, preset
from dispatcher.policy.merging import format_policy, write_changes


def with_memory(value: str):
    return parse(f'extends = "plain"\njobs.memory = {value}', "mine.toml")


@pytest.mark.parametrize(
    ("text", "seconds"),
    [("2d", 172_800), ("2h", 7200), ("90min", 5400), ("1.5h", 5400), ("1 d 12 h", 129_600), ("1h30min", 5400)],
)
def test_a_duration_gives_the_same_policy_as_its_seconds(text: str, seconds: int) -> None:
    policy = with_memory(f'"{text}"')
    assert (policy.jobs.memory.seconds, policy) == (seconds, with_memory(f'"{seconds}s"'))


@pytest.mark.parametrize("value", ['"6m"', '"2w"', '"2"', "2", '""', '"h"', '"30min 1h"', '"1,5h"', '["2h"]'])
def test_an_unclear_duration_is_rejected_with_examples(value: str) -> None:
    with pytest.raises(PolicyError, match=r'jobs.memory: must be a duration such as "20s", "30min"'):
        with_memory(value)


def test_a_limit_is_shown_in_the_largest_unit() -> None:
    with pytest.raises(PolicyError, match=r"jobs.memory: must be from 60s to 7d$"):
        with_memory('"8d"')


def test_rows_and_camel_case_names_are_converted_but_text_is_not() -> None:
    rows = [{"kind": "JOB_KIND_RIDE", "base": 1, "waitingFree": "3min"}]
    changes = {"name": "2h", "fares": rows, "pays": rows}
    policy = apply_changes(preset("rides"), changes)
    assert (policy.name, policy.pays[0].waiting_free.seconds) == ("2h", 180)


def test_an_inherited_coarsening_is_cut_to_an_expiry_in_days() -> None:
    privacy = parse('extends = "plain"\nprivacy.expire_after = "190d"', "mine.toml").privacy
    assert (privacy.coarsen_after.seconds, privacy.expire_after.seconds) == (16_416_000, 16_416_000)


@given(st.integers(0, 10**6), st.sampled_from([1, 1000, 60_000, 3_600_000, 86_400_000]))
def test_what_is_shown_or_written_is_read_back_exactly(count: int, unit_ms: int) -> None:
    milliseconds = count * unit_ms
    written = to_file_duration(f"{milliseconds // 1000}.{milliseconds % 1000:03}s")
    shown = format_long_duration(milliseconds * 1000)
    assert (parse_seconds(written) * 1000, parse_seconds(shown) * 1000) == (milliseconds, milliseconds)


def test_files_are_written_with_readable_durations() -> None:
    assert 'coarsen_after = "194d"' in format_policy(preset("plain"))
    assert 'memory = "2h"' in write_changes('extends = "plain"\n', preset("plain"), with_memory('"7200s"'))
