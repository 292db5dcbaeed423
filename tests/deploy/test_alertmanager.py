"""The Alertmanager setting and the example configuration."""

import asyncio
import logging
import re
from pathlib import Path

import pytest
from aiohttp import web
from aiohttp.test_utils import TestServer

from services.metrics import prometheus
from services.metrics.prometheus import ScrapeTarget, build_config
from services.runtime.settings import SettingsError, resolve
from services.runtime.tasks import end_tasks
from services.server import Server

ROOT = Path(__file__).parents[2]


def test_the_example_refers_only_to_existing_alerts() -> None:
    example = (ROOT / "deploy/server/alertmanager.yml").read_text("utf-8")
    rules = (ROOT / "services/metrics/rules/alerts.yml").read_text("utf-8")

    names = "|".join(re.findall(r'alertname[=!~]+"(.*?)"', example)).split("|")
    assert set(names) <= set(re.findall(r"- alert: (\w+)", rules))


@pytest.mark.parametrize("address", ["127.0.0.1:9093", "[::1]:9093", "alerts.example.com:80"])
def test_prometheus_is_configured_with_the_address(address: str) -> None:
    settings = resolve({"alertmanager": address})
    config = build_config(ScrapeTarget("127.0.0.1:1", alertmanager=settings.alertmanager), "1s")
    assert config["alerting"]["alertmanagers"] == [{"static_configs": [{"targets": [address]}]}]


@pytest.mark.parametrize("address", ["http://localhost:9093", "localhost", ":9093", "a/b:9093", "a:0", "a:70000"])
def test_an_invalid_address_is_rejected(address: str) -> None:
    with pytest.raises(SettingsError, match=r"alertmanager .*port"):
        resolve({"alertmanager": address})


@pytest.mark.parametrize("flags", [{}, {"run_prometheus": True, "prometheus_url": "http://127.0.0.1:1"}])
async def test_a_server_without_the_embedded_prometheus_rejects_the_setting(flags, tmp_path: Path) -> None:
    settings = resolve({"alertmanager": "127.0.0.1:9093", "data_dir": tmp_path} | flags)
    with pytest.raises(SettingsError, match="only to the embedded Prometheus"):
        await Server(settings).run()


async def test_the_log_says_once_when_alertmanager_goes_away_and_when_it_returns(caplog) -> None:
    statuses = iter([200, 503, 503, 200, 200])
    is_over = asyncio.Event()

    async def ready(_request: web.Request) -> web.Response:
        status = next(statuses, None)
        if status is None:
            is_over.set()
        return web.Response(status=status or 200)

    caplog.set_level(logging.INFO, prometheus.log.name)
    application = web.Application()
    application.router.add_get("/-/ready", ready)
    async with TestServer(application, host="127.0.0.1") as server:
        watch = asyncio.create_task(prometheus.watch_alertmanager(f"127.0.0.1:{server.port}", every_s=0))
        await is_over.wait()
        await end_tasks([watch])

    assert [record.levelname for record in caplog.records if "Alertmanager" in record.message] == ["WARNING", "INFO"]
