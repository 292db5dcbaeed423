"""Settings come from flag, environment, file or default, in that order, and errors name the origin."""

from pathlib import Path

import pytest
from typer.testing import CliRunner

from services.cli.main import app
from services.runtime.settings import OTHER_VARIABLES, Settings, SettingsError, find_unknown_variables, resolve


def test_flags_win_over_environment_over_file_over_default(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    file = tmp_path / "gig.toml"
    file.write_text('market = "filed"\npolicy = "greedy"\nclock_speed = 2.0\n', "utf-8")
    monkeypatch.setenv("GIG_MARKET", "env")
    monkeypatch.setenv("GIG_POLICY", "plain")
    found = resolve({"market": "flagged", "policy": None}, file)
    assert (found.market, found.origin("market")) == (("flagged",), "flag")
    assert (found.policy, found.origin("policy")) == ("plain", "environment GIG_POLICY")
    assert (found.clock_speed, found.origin("clock_speed")) == (2.0, f"file {file}")
    assert (found.grpc_address, found.origin("grpc_address")) == ("127.0.0.1:50051", "default")


@pytest.mark.parametrize(
    ("flags", "environment", "message"),
    [
        ({"grpc_address": "x"}, {}, r"grpc_address \(flag\): must be host:port"),
        ({"grpc_address": "127.0.0.1:65536"}, {}, r"grpc_address \(flag\): port 65536 must be at most 65535"),
        ({}, {"GIG_HTTP_ADDRESS": "[::1]:99999"}, r"http_address \(environment .*\): port 99999 must be at most"),
        ({}, {"GIG_CLOCK_SPEED": "fast"}, r"clock_speed \(environment GIG_CLOCK_SPEED\): must be a valid number"),
        (
            {},
            {"GIG_WITHOUT_TOKEN": "live, people"},
            r"without_token \(environment GIG_WITHOUT_TOKEN\): must be 'health'",
        ),
        ({"web_origins": "https://App.example.com"}, {}, r"web_origins \(flag\): .* must be an origin in lower case"),
        ({"web_origins": "https://a.example, app.example.com"}, {}, r"'app.example.com' must be an origin"),
        ({"web_origins": "https://a.example/"}, {}, r"'https://a.example/' must be an origin"),
        ({"web_origins": "https://a.example:443"}, {}, r"'https://a.example:443' must not include the default port"),
        ({"clock_start": "2026-03-31T23:50"}, {}, r"clock_start \(flag\): must have timezone info"),
        ({"market": "a b"}, {}, r"market \(flag\): must be 1 to 64 letters"),
    ],
)
def test_a_wrong_setting_names_itself_and_its_origin(flags, environment, message, monkeypatch) -> None:
    for name, value in environment.items():
        monkeypatch.setenv(name, value)
    with pytest.raises(SettingsError, match=message):
        resolve(flags)


def test_several_origins_of_browser_apps_can_be_set() -> None:
    origins = ("https://app.example.com", "http://localhost:5173", "http://[::1]:8080", "capacitor://localhost")
    assert resolve({"web_origins": ",".join(origins)}).web_origins == origins
    assert resolve({"web_origins": "*"}).web_origins == ("*",)


URLS = {
    "": True,
    "postgresql://": True,
    "postgres:///gig?host=/run/postgresql": True,
    "postgresql://u:p%2Fw@db.example:5432/gig?sslmode=require": True,
    "postgresql://u:p@[::1]:5432/gig": True,
    "postgresql://one:5432,two:5433/gig": True,
    "hunter2": False,
    "host=db password=hunter2": False,
    "http://u:hunter2@db/gig": False,
    "postgresql://db:hunter2/gig": False,
    "postgresql://u:hunter2/3@db:5432/gig": False,
    "postgresql://u:hunter2@[::1/gig": False,
}


@pytest.mark.parametrize(("url", "right"), URLS.items())
def test_a_database_url_of_a_wrong_form_is_refused_and_not_repeated(url: str, right: bool) -> None:
    if right:
        assert resolve({"database_url": url}).database_url == url
        return
    with pytest.raises(SettingsError, match=r"database_url \(flag\): must be a URL such as postgresql://") as refused:
        resolve({"database_url": url})
    assert "hunter2" not in str(refused.value)


def test_every_wrong_setting_is_reported_at_once() -> None:
    with pytest.raises(SettingsError, match=r"clock_speed .* greater than 0; capacity .* or equal to 1"):
        resolve({"capacity": 0, "clock_speed": 0})


def test_a_certificate_without_its_key_is_refused(tmp_path: Path) -> None:
    with pytest.raises(SettingsError, match=r"^set both tls_certificate and tls_key, or neither$"):
        resolve({"tls_certificate": tmp_path})


def test_an_unknown_key_in_the_file_is_refused(tmp_path: Path) -> None:
    file = tmp_path / "gig.toml"
    file.write_text("grpc_adress = 1\n", "utf-8")
    with pytest.raises(SettingsError, match=r"grpc_adress .*there is no such setting"):
        resolve({}, file)


def test_a_file_with_a_number_too_long_to_read_is_refused(tmp_path: Path) -> None:
    file = tmp_path / "gig.toml"
    file.write_text(f"capacity = {'9' * 5000}\n", "utf-8")
    with pytest.raises(SettingsError, match=r"gig\.toml"):
        resolve({}, file)


KNOWN = [f"GIG_{name.upper()}" for name in Settings.model_fields]


@pytest.mark.parametrize("variable", KNOWN)
def test_a_misspelt_variable_is_reported_with_the_nearest_name(variable: str) -> None:
    """One letter is missing. Some names are so similar that another name may be nearer."""
    wrong = variable[:-2] + variable[-1]
    (message,) = find_unknown_variables({wrong: "1", "HOME": "/root"})
    assert f"variable {wrong} is ignored" in message
    assert any(f"did you mean {known}?" in message for known in KNOWN)


def test_a_variable_counts_in_lower_case_too(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("gig_market", "lower")
    assert resolve({}).market == ("lower",)
    assert list(find_unknown_variables({"gig_market": "lower"})) == []


def test_variables_that_commands_know_are_not_reported() -> None:
    assert list(find_unknown_variables(dict.fromkeys([*KNOWN, *OTHER_VARIABLES, "GIGA", "MY_GIG_POLICY"], "1"))) == []


def test_a_variable_like_no_setting_is_reported_without_a_guess() -> None:
    (message,) = find_unknown_variables({"GIG_XYZZY": "1"})
    assert message.endswith("there is no such setting; gig config lists all settings")


def test_every_command_begins_with_the_variables_that_it_ignores(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("GIG_CLOCK_SPED", "2")
    done = CliRunner().invoke(app(), ["config", "--json"])
    assert done.exit_code == 0
    assert done.stderr == (
        "gig: the environment variable GIG_CLOCK_SPED is ignored: there is no such setting; did you mean"
        " GIG_CLOCK_SPEED?\n"
    )


@pytest.mark.parametrize("value", ["true", "false"])
def test_a_settings_file_from_before_all_requests_were_strict_still_opens(tmp_path: Path, value: str) -> None:
    file = tmp_path / "gig.toml"
    file.write_text(f'market = "town"\nstrict_apps = {value}\n', "utf-8")
    assert resolve({}, file).market == ("town",)
