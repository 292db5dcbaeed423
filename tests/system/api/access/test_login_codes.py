"""A one-time code signs one browser in, and only somebody with a valid token gets a code."""

import aiohttp


async def test_a_code_signs_in_once(server) -> None:
    base = f"http://127.0.0.1:{server.http_port}"
    headers = {"Authorization": f"Bearer {server.wallet.token('operator', 'olu')}"}
    async with aiohttp.ClientSession(base, headers=headers) as terminal, terminal.post("/session/codes") as answer:
        assert answer.status == 200
        code = (await answer.json())["code"]
    for status in (200, 401):
        async with aiohttp.ClientSession(base, cookie_jar=aiohttp.CookieJar(unsafe=True)) as browser:
            async with browser.post("/session", data=code) as answer:
                assert answer.status == status
            async with browser.get("/session") as answer:
                assert ((await answer.json())["person_id"] == "olu") == (status == 200)


async def test_nobody_without_a_token_gets_a_code(server) -> None:
    url = f"http://127.0.0.1:{server.http_port}/session/codes"
    async with aiohttp.ClientSession() as session, session.post(url) as answer:
        assert answer.status == 401
