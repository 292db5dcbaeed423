"""A policy file can extend another file, but text that a server receives never makes it open one."""

import pytest
from hypothesis import given
from hypothesis import strategies as st
from markdown_it import MarkdownIt

from dispatcher import policy as policies
from dispatcher.core.errors import PolicyError
from dispatcher.explain.guarantees import describe_doubtful_rates
from dispatcher.explain.policy_document import format_policy_document
from dispatcher.policy.merging import export_policy

OWN_FLOOR = 'floors = [{ counts = "COUNTED_WORK_ENGAGED", settled = "SETTLED_BY_JOB", rates = [{ minimum = 700 }] }]'
CHANGES = [
    'name = "town"',
    'remove = ["surge", "nudges"]',
    'matching.batch_window = "30s"',
    'statute = "prop22"',
    "tax_millionths = 88750",
    "travel.straight_line.speeds_mps = [7]",
    OWN_FLOOR,
]


def write(path, *lines):
    path.parent.mkdir(exist_ok=True)
    path.write_text("\n".join(lines), "utf-8")
    return str(path)


@given(st.sampled_from(["plain", "rides"]), st.lists(st.sampled_from(CHANGES[:-1]), unique=True), st.integers(0, 6))
def test_two_files_give_the_policy_of_one_and_can_be_exported(tmp_path_factory, preset, changes, split) -> None:
    folder = tmp_path_factory.mktemp("policies")
    write(folder / "base" / "city.toml", f'extends = "{preset}"', *changes[:split])
    child = write(folder / "study" / "child.toml", 'extends = "../base/city.toml"', *changes[split:])

    expected = policies.parse("\n".join([f'extends = "{preset}"', *changes]), "one file")
    assert policies.load(child) == expected

    exported = policies.parse(export_policy(child), "exported")
    exported.version = expected.version
    assert exported == expected


@pytest.mark.parametrize("stated", ["", 'privacy.expire_after = "800d"', 'remove = ["privacy"]'])
def test_an_exported_file_leaves_a_market_the_retention_and_travel_model_that_the_original_did(
    tmp_path, stated
) -> None:
    own = 'privacy = { coarsen_after = "300d", expire_after = "730d" }\ntravel.straight_line.speeds_mps = [7.0]'
    running = policies.apply_changes(policies.preset("plain"), own)
    write(tmp_path / "base.toml", 'extends = "plain"', stated)
    child = write(tmp_path / "child.toml", 'extends = "base.toml"')

    exported, original = policies.parse(export_policy(child), "exported", running), policies.load(child, running)
    assert (exported.privacy, exported.travel) == (original.privacy, original.travel)


def test_a_statute_replaces_another_law_and_keeps_a_files_own_floor(tmp_path) -> None:
    path = write(tmp_path / "city.toml", 'extends = "plain"', 'statute = "prop22"', OWN_FLOOR)
    changed = policies.load_with_statute(path, "nyc-tlc")

    assert list(changed.floors) == [*policies.load("nyc-tlc").floors, policies.load(path).floors[-1]]
    assert not changed.HasField("pay_period")
    assert changed.pays == policies.load("plain").pays


@pytest.mark.parametrize(
    "rate",
    [
        'first_day = "2024-09-03", last_day = "2025-05-31", per_hour = 2088, '
        'source = "airdberlis.com, veritasmedia.net"',
        'first_day = "2024-12-01", last_day = "2026-12-31", per_mile_thousandths = 128000, '
        'per_minute_thousandths = 31000, source = "Department of Labor and Industry, dli.mn.gov/tnc", verified = true',
    ],
)
def test_a_statute_replaces_a_floor_that_an_earlier_release_copied(tmp_path, rate: str) -> None:
    path = write(tmp_path / "backup.toml", 'extends = "plain"', OWN_FLOOR.replace("minimum = 700", rate))
    assert policies.load_with_statute(path, "nyc-tlc").floors == policies.load("nyc-tlc").floors


def test_text_without_a_file_extends_only_presets(tmp_path) -> None:
    text = f"extends = {write(tmp_path / 'secret.toml', 'extends = ' + repr('plain'))!r}"
    with pytest.raises(PolicyError, match="there is no preset '"):
        policies.parse(text, "desk")
    with pytest.raises(PolicyError, match="there is no preset '"):
        policies.apply_changes(policies.load("plain"), text)


def test_files_that_extend_each_other_are_rejected(tmp_path) -> None:
    write(tmp_path / "b.toml", 'extends = "a.toml"')
    with pytest.raises(PolicyError, match="extends itself"):
        policies.load(write(tmp_path / "a.toml", 'extends = "b.toml"'))


@pytest.mark.parametrize(("encoding", "line"), [("cp1252", 2), ("utf-16", 1)])
def test_a_file_that_is_not_utf_8_names_the_line_and_the_remedy(tmp_path, encoding, line) -> None:
    (tmp_path / "a.toml").write_text('extends = "plain"\nname = "Köln"', encoding)
    with pytest.raises(PolicyError, match=f"line {line} is not UTF-8 text: save the file"):
        policies.load(str(tmp_path / "a.toml"))


def test_a_floor_that_is_not_yet_in_force_is_flagged() -> None:
    policy = policies.load("nyc-tlc")
    assert "not in force" in describe_doubtful_rates(policy, "2019-01-31")
    assert "not in force" not in describe_doubtful_rates(policy, "2019-02-01")


@given(st.text("ab1 *_`<>[]()!#|~&;\\-.", min_size=1, max_size=12).map(str.strip).filter(bool))
def test_the_document_shows_a_name_as_it_was_written(name) -> None:
    policy = policies.load("plain")
    policy.fares[0].name = name
    blocks = MarkdownIt().enable(["table", "strikethrough"]).parse(format_policy_document(policy))

    cells = [block.children for block in blocks if block.type == "inline"]
    value = cells[[cell[0].content if cell else "" for cell in cells].index("fares[0].name") + 1]
    assert [(token.type, token.content) for token in value] == [("text", name)]


def test_an_urgent_surcharge_without_a_delay_is_not_a_repeated_row() -> None:
    tariff = '{ kind = "JOB_KIND_RIDE", urgent = 100, urgent_within = "0s", zone_prices = [{ amount = 50 }] }'
    policy = policies.parse(f'extends = "plain"\nfares = [{tariff}]\npays = [{{ kind = "JOB_KIND_RIDE" }}]', "old")
    assert [extra.amount for extra in policy.fares[0].extras] == [50, 100]


@pytest.mark.parametrize("part", ["a", '"a b"', " 'a.' "])
def test_a_key_with_thousands_of_parts_is_refused_before_it_is_parsed(part) -> None:
    with pytest.raises(PolicyError, match="the key in line 2 has more than 32 parts"):
        policies.parse("\n" + ".".join([part] * 5000) + " = 1", "long")
