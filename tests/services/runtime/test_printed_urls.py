"""Settings, their errors and the logs show URLs without credentials or queries."""

import json
import logging

import pytest
from typer.testing import CliRunner

from dispatcher.core.urls import redact_url
from services.cli.main import app
from services.runtime import logs
from services.runtime.cluster_settings import ClusterSettings
from services.runtime.settings import SettingsError, resolve

# Each URL with secrets, and how it is shown.
URLS = {
    "postgresql://gig:sesame@db:5432,[::1]:5433/gig?sslpassword=sesame": "postgresql://db:5432,[::1]:5433/gig",
    "postgresql:///gig?host=db&password=sesame": "postgresql:///gig",
    "postgresql://gig:12/sesame#sesame,sesame@sesame@db/gig": "postgresql://db/gig",
    "postgresql://gig:12?sesame@db/gig": "postgresql://...",
    "nats://gig:sesame@one:4222, tls://sesame@two:4222,nats://three": "nats://one:4222, tls://two:4222,nats://three",
    "s3://sesame:sesame@bucket/backups": "s3://bucket/backups",
    "http://gig:sesame@roads.example": "http://roads.example",
    "https://shop.example/webhook?token=sesame": "https://shop.example/webhook",
    "https://roads.example/route?key=sesame@sesame": "https://...",
    "pelias+https://geo.example?api_key=sesame": "pelias+https://geo.example",
}
KEYWORD_DSN = "host=db user=gig password=sesame"


@pytest.mark.parametrize(("url", "shown"), URLS.items())
def test_a_url_is_shown_and_logged_without_its_secrets(
    url: str, shown: str, capsys: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch
) -> None:
    assert redact_url(url) == shown

    root = logging.getLogger()
    with monkeypatch.context() as patch:
        patch.setattr(root, "handlers", [])
        patch.setattr(root, "level", root.level)
        logs.set_up()
        logging.getLogger("library").error("cannot reach %s now", url, exc_info=ValueError(url))
    assert capsys.readouterr().err.endswith(f"cannot reach {shown} now\nValueError: {shown}\n")


@pytest.mark.parametrize("value", ["ann@example.com", "/srv/a?b@c", "127.0.0.1:9464", "https://gig.example/#code=1"])
def test_other_values_and_sign_in_links_are_unchanged(value: str) -> None:
    assert redact_url(value) == value


@pytest.mark.parametrize("url", URLS)
def test_no_setting_reveals_the_secrets_of_a_url_in_its_error_or_in_gig_config(url: str) -> None:
    accepted = {}
    errors = []
    for name in ClusterSettings.model_fields:
        if "," in url and name == "web_origins":  # its error quotes the piece that is not an origin
            continue
        try:
            resolve({name: url}, kind=ClusterSettings)
        except SettingsError as error:
            errors.append(str(error))
        else:
            accepted[f"GIG_{name.upper()}"] = url
    assert [text for text in errors if "sesame" in text] == []

    for options in ([], ["--json"]):
        printed = CliRunner().invoke(app(), ["config", *options], env=accepted | {"COLUMNS": "300"})
        assert (printed.exit_code, "sesame" in printed.output) == (0, False), printed.output

    shown = json.loads(printed.stdout)
    for name in ("database_url", "router", "roads", "geocoder", "prometheus_url"):
        if f"GIG_{name.upper()}" in accepted:
            assert shown[name]["value"] == URLS[url].replace("/webhook", "/...")


def test_a_keyword_dsn_is_rejected_without_being_shown() -> None:
    printed = CliRunner().invoke(app(), ["config", "--database-url", KEYWORD_DSN])
    assert (printed.exit_code, "sesame" in printed.output) == (2, False)


def test_gig_config_hides_the_paths_of_web_services() -> None:
    settings = {"GIG_GEOCODER": "pelias+https://geo.example/sesame,sesame/v1", "GIG_DATA_DIR": "/srv/market"}
    shown = json.loads(CliRunner().invoke(app(), ["config", "--json"], env=settings).stdout)
    assert (shown["geocoder"]["value"], shown["data_dir"]["value"]) == ("pelias+https://geo.example/...", "/srv/market")
