"""A process serves one market, several, or those of a file. Errors name the market and the key."""

import json
from pathlib import Path

import pytest
from hypothesis import given
from hypothesis import strategies as st
from typer.testing import CliRunner

from services.cli.main import app
from services.runtime.market_settings import resolve_market_settings
from services.runtime.settings import SettingsError, resolve

IDS = st.lists(st.from_regex(r"[A-Za-z0-9._-]{1,64}", fullmatch=True), min_size=1, unique=True)


def write(folder: Path, text: str) -> Path:
    file = folder / "markets.toml"
    file.write_text(text, "utf-8")
    return file


@given(IDS)
def test_repeated_options_and_commas_name_the_same_markets(names: list[str]) -> None:
    assert resolve({"market": names}).market == resolve({"market": ",".join(names)}).market == tuple(names)


@given(IDS)
def test_a_market_named_twice_is_refused(names: list[str]) -> None:
    with pytest.raises(SettingsError, match="occurs more than once"):
        resolve({"market": [*names, names[0]]})


def test_markets_come_from_the_environment_and_the_settings_file(tmp_path, monkeypatch) -> None:
    assert resolve({}, write(tmp_path, 'market = ["paris", "lyon"]')).market == ("paris", "lyon")
    monkeypatch.setenv("GIG_MARKET", "nice, lille")
    assert [*resolve_market_settings(resolve({}))] == ["nice", "lille"]


def test_a_table_overrides_the_general_settings_for_its_market(tmp_path) -> None:
    file = write(tmp_path, '[paris]\npolicy = "city"\n\n[lyon]\nzones = "lyon.geojson"\n')
    found = resolve_market_settings(resolve({"markets": file, "policy": "greedy"}))
    assert {name: (one.policy, one.zones) for name, one in found.items()} == {
        "paris": ("city", None),
        "lyon": ("greedy", Path("lyon.geojson")),
    }
    assert [*resolve_market_settings(resolve({"markets": file, "market": "lyon"}))] == ["lyon"]


def test_each_market_names_its_roads_by_a_path_or_by_the_url_of_a_router(tmp_path) -> None:
    tables = (
        '[a]\nroads = "maps/a"\n[b]\nroads = "http://b:5000"\n[c]\nroads = "c"\nrouter = "https://{profile}.c"\n[d]'
    )
    found = resolve_market_settings(resolve({"markets": write(tmp_path, tables), "roads": "http://all"}))
    assert [(one.roads_path, one.router_url) for one in found.values()] == [
        (Path("maps/a"), ""),
        (None, "http://b:5000"),
        (Path("c"), "https://{profile}.c"),
        (None, "http://all"),
    ]


@pytest.mark.parametrize("name", ["roads", "router"])
@pytest.mark.parametrize("url", ["ftp://me:secret@host", "http://me:secret@", "http://me:secret@host:port"])
def test_an_invalid_url_of_a_router_is_refused_without_its_password(name: str, url: str) -> None:
    with pytest.raises(SettingsError, match=rf"{name} \(flag\): must be the http:// or https:// URL") as refused:
        resolve({name: url})
    assert "secret" not in str(refused.value)


@pytest.mark.parametrize(
    ("text", "message"),
    [
        ("[paris]\npolcy = 1", r"\[paris\] polcy: a market has no such setting; use policy, zones, roads"),
        ("[paris]\npolicy = 1", r"\[paris\] policy: must be a valid string"),
        ("['a b']", r"\[a b\]: a market ID must be 1 to 64 letters"),
        ("['a,b']", r"\[a,b\]: a market ID must be 1 to 64 letters"),
        ("paris = 1", "paris must be a table"),
        ("", "the file does not define any markets"),
        ("[paris", "cannot read the markets file"),
        ("[paris]\n[paris]", "cannot read the markets file"),
    ],
)
def test_faults_in_the_file_name_the_market_and_the_key(text, message, tmp_path) -> None:
    with pytest.raises(SettingsError, match=message):
        resolve_market_settings(resolve({"markets": write(tmp_path, text)}))


def test_a_selected_market_must_be_in_the_file(tmp_path) -> None:
    with pytest.raises(SettingsError, match="there is no table for market nice"):
        resolve_market_settings(resolve({"markets": write(tmp_path, "[paris]"), "market": "nice"}))


@pytest.mark.parametrize("options", [["--market", "paris", "--market", "lyon"], ["--market", "paris,lyon"]])
def test_a_command_on_a_stored_log_needs_one_market(options, tmp_path) -> None:
    refused = CliRunner().invoke(app(), ["log", "check", "--data-dir", str(tmp_path), *options], env={"COLUMNS": "200"})
    assert refused.exit_code == 2
    assert "this command takes a single market, but got paris, lyon: set --market" in refused.stderr


def test_the_command_config_shows_all_markets() -> None:
    printed = CliRunner().invoke(app(), ["config", "--market", "paris", "--market", "lyon", "--json"])
    assert json.loads(printed.stdout)["market"] == {"value": "paris,lyon", "origin": "flag"}
