"""Processes of a cluster have the settings of the server and those of NATS, which `gig serve` does not take."""

from pathlib import Path

import pytest
from typer.testing import CliRunner

from services.cli.main import app
from services.runtime.cluster_settings import ClusterSettings
from services.runtime.nats import NatsIdentity
from services.runtime.settings import Settings, SettingsError, resolve


def test_settings_of_nats_come_from_the_environment_too(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("GIG_NATS", "tls://nats.example")
    monkeypatch.setenv("GIG_MARKET", "lyon")
    found = resolve({}, kind=ClusterSettings)
    assert (found.model_dump()["nats"], found.origin("nats")) == ("tls://nats.example", "environment GIG_NATS")
    assert found.origin("market") == "environment GIG_MARKET"


def test_gig_serve_neither_takes_nor_reports_the_settings_of_nats(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("GIG_NATS_CA", "ca.pem")
    assert "nats_ca" not in Settings.model_fields
    done = CliRunner().invoke(app(), ["config", "--json"])
    assert (done.exit_code, done.stderr) == (0, "")


@pytest.mark.parametrize(
    "urls",
    [
        "",
        "hunter2",
        "http://u:hunter2@nats",
        "nats://u:hunter2@nats:port",
        "nats://u:hunter2@[::1",
        "nats://u:hunter2/3@nats",
        "nats://u:hunter2@nats,",
    ],
)
def test_a_url_of_a_wrong_form_is_refused_and_not_repeated(urls: str) -> None:
    with pytest.raises(SettingsError, match=r"^nats \(flag\): must be URLs such as nats://") as refused:
        resolve({"nats": urls}, kind=ClusterSettings)
    assert "hunter2" not in str(refused.value)


def test_a_certificate_for_nats_without_its_key_is_refused(tmp_path: Path) -> None:
    with pytest.raises(SettingsError, match=r"^set both nats_certificate and nats_key, or neither$"):
        resolve({"nats_certificate": tmp_path}, kind=ClusterSettings)


def test_the_user_and_password_of_a_url_apply_to_all_servers() -> None:
    identity = NatsIdentity.from_settings(ClusterSettings(nats="nats://edge:p%2Fw@one:4222, nats://[::1]:4223"))
    assert identity.servers == ("nats://one:4222", "nats://[::1]:4223")
    assert (identity.user, identity.password, identity.inbox_prefix) == ("edge", "p/w", "_INBOX.edge")
    assert "p/w" not in repr(identity)
