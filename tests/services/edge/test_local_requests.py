"""What is open on a local server stays closed to requests from elsewhere, and plain text stays on this machine."""

from unittest.mock import Mock

import pytest
from aiohttp.test_utils import make_mocked_request

from services.edge.edge import load_edge_config
from services.edge.http.requests import is_local_request
from services.runtime.settings import SettingsError, resolve


def is_local(headers: dict[str, str], peer: str = "127.0.0.1") -> bool:
    transport = Mock(get_extra_info={"peername": (peer, 1)}.get)
    return is_local_request(make_mocked_request("GET", "/metrics", headers, transport=transport))


@pytest.mark.parametrize("host", ["localhost", "LocalHost:9464", "127.0.0.1:9464", "[::1]", "[::1]:9464"])
def test_a_request_is_local_only_from_loopback_and_without_a_proxy(host: str) -> None:
    assert is_local({"Host": host})
    assert is_local({"Host": host}, "::1")
    assert not is_local({"Host": host}, "192.0.2.1")
    for header in ("Forwarded", "X-Forwarded-For", "X-Forwarded-Server", "X-Real-IP", "Via"):
        assert not is_local({"Host": host, header: "127.0.0.1"})


@pytest.mark.parametrize("host", ["", "example.com", "localhost.example.com:9464", "127.0.0.1.example.com"])
def test_another_host_name_is_not_local(host: str) -> None:
    assert not is_local({"Host": host})


@pytest.mark.parametrize("setting", ["grpc_address", "http_address"])
def test_plain_text_beyond_loopback_needs_a_setting(setting: str, tmp_path) -> None:
    flags = {"data_dir": tmp_path, "metrics_address": "0.0.0.0:0"}
    assert load_edge_config(resolve(flags)).certificates is None
    with pytest.raises(SettingsError, match="without_tls"):
        load_edge_config(resolve(flags | {setting: "0.0.0.0:0"}))
    assert load_edge_config(resolve(flags | {setting: "0.0.0.0:0", "without_tls": True})).certificates is None
