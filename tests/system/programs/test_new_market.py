"""A folder from `gig init` serves a market, and nobody needs an option or a token."""

import json

import aiohttp

from tests.support.market_folder import new_market
from tests.support.processes import output_lines


async def sign_in(url: str, link: str) -> list[str]:
    """Return the roles that a link gives; none if it does not work."""
    async with aiohttp.ClientSession(url) as http, http.post("/session", data=link.partition("#code=")[2]) as response:
        return list((await response.json()).get("roles", ()))


async def test_each_start_prints_a_new_link_until_an_operator_has_signed_in() -> None:
    async with new_market() as folder:
        for _ in range(2):
            await folder.server.stop()
            await folder.server.start()
        earlier, link = folder.links()
        assert link.startswith(f"{folder.url}/#code=")
        assert [await sign_in(folder.url, one) for one in (earlier, link, link)] == [[], ["operator", "reviewer"], []]
        assert "Birch Street 7" in await folder.gig("call", "JobService/SearchAddresses", '{"text": "birch 7"}')
        assert output_lines(folder.server, "only over HTTPS")
        assert folder.server.prometheus_port
        assert not output_lines(folder.server, "WARNING")

        await folder.server.stop()
        folder.edit("gig.toml", "# public_url", "public_url")
        folder.edit("policy.toml", "base = 600", "base = 650")
        await folder.server.start()
        assert len(folder.links()) == 2
        invited = json.loads(await folder.gig("invite", "courier", "bo", "--json"))["link"]
        assert invited.startswith("https://gig.example.com/")
        assert await sign_in(folder.url, invited) == ["courier"]
        (warning,) = output_lines(folder.server, "is ignored")
        assert "6.50" in await folder.gig(*warning.partition("run gig ")[2].split(), "--dry-run", "--json")
