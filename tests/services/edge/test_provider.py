"""The server accepts the tokens of an identity provider, follows its keys, and outlasts its failures."""

import asyncio
import contextlib
import json
import time
from collections.abc import AsyncIterator
from pathlib import Path
from typing import Any

import jwt
import pytest
from cryptography.hazmat.primitives.asymmetric import ec, rsa
from hypothesis import example, given
from hypothesis import strategies as st

from dispatcher.core.errors import MarketUnavailable, Unauthenticated
from dispatcher.core.ids import PSEUDONYM
from dispatcher.core.roles import Role
from services.calls.caller import PERSON_ID
from services.edge.auth import provider as provider_module
from services.edge.auth.claims import parse_roles, subject_to_id
from services.edge.auth.issuing import Issuer, format_jwks, load_development_issuer, new_key
from services.edge.auth.keys import parse_key_set
from services.edge.auth.provider import FETCH_BURST
from services.edge.auth.tokens import Tokens
from services.edge.edge import build_token_verifier
from services.runtime.settings import SettingsError, resolve
from tests.support.provider import ALGORITHMS, FakeProvider, fake_provider, private_key, public_jwk

DAY_S = 86_400


@pytest.fixture
async def idp() -> AsyncIterator[FakeProvider]:
    async with fake_provider() as provider:
        yield provider


@pytest.fixture
def tokens(idp: FakeProvider, tmp_path: Path) -> Tokens:
    return build_token_verifier(idp.settings(tmp_path))


@pytest.mark.parametrize("algorithm", ALGORITHMS)
async def test_a_providers_token_names_a_person_with_roles_a_device_and_a_time(idp, tmp_path, algorithm) -> None:
    tokens = build_token_verifier(idp.settings(tmp_path, oidc_issuer=idp.issuer[:-1], role_claim="realm_access.roles"))
    access = {"roles": ["offline_access", "courier", "reviewer"]}
    token = idp.token(algorithm, sub="auth0|5f7c", realm_access=access, sid="phone", jti="1", auth_time=5, x="x" * 9000)
    caller = await tokens.verify_token(token)
    assert (caller.person_id, caller.roles) == (subject_to_id("auth0|5f7c"), ("reviewer", "courier"))
    assert (caller.device_id, caller.signed_in_s) == ("phone", 5)
    with pytest.raises(Unauthenticated, match=r"realm_access\.roles"):
        await tokens.verify_token(idp.token(algorithm, role="operator"))


@pytest.mark.parametrize(
    ("algorithm", "key"),
    [
        ("RS512", private_key("RS256")),
        ("ES384", ec.generate_private_key(ec.SECP384R1())),
        ("ES512", ec.generate_private_key(ec.SECP521R1())),
        ("Ed25519", private_key("EdDSA")),
    ],
)
async def test_a_provider_may_sign_with_a_longer_hash_or_a_newer_name(idp, tokens, algorithm, key) -> None:
    idp.keys = [jwt.get_algorithm_by_name(algorithm).to_jwk(key.public_key(), as_dict=True) | {"alg": algorithm}]
    claims = jwt.decode(idp.token(), options={"verify_signature": False})
    assert (await tokens.verify_token(jwt.encode(claims, jwt.Key.load(key, algorithm)))).person_id == "ann"


async def test_a_key_checks_only_the_algorithm_that_it_names(idp, tokens) -> None:
    idp.keys = [public_jwk("RS256", alg="RS256"), public_jwk("ES256", use="enc"), {"kty": "oct", "k": "c" * 64}]
    await tokens.verify_token(idp.token("RS256"))
    unsigned = jwt.encode({"iss": idp.issuer}, None, "none", headers={"kid": "RS256"})
    for token in (idp.token("PS256", kid="RS256"), idp.token("ES256"), unsigned):
        with pytest.raises(Unauthenticated):
            await tokens.verify_token(token)


def test_weak_and_damaged_keys_are_ignored() -> None:
    weak = jwt.algorithms.RSAAlgorithm.to_jwk(rsa.generate_private_key(65537, 1024).public_key(), as_dict=True)
    listed = [weak, public_jwk("EdDSA", x="?"), public_jwk("RS256", alg="HS256"), public_jwk("ES256"), {}]
    assert list(parse_key_set({"keys": listed}, "a set")) == ["ES256"]


@pytest.mark.parametrize("claims", [{"iss": "https://other.example"}, {"iss": None}, {"aud": "gig-dispatch"}])
async def test_a_token_of_another_issuer_or_for_another_audience_is_refused(idp, tokens, claims) -> None:
    with pytest.raises(Unauthenticated, match=next(iter(claims))):
        await tokens.verify_token(idp.token(**claims))


@pytest.mark.parametrize(
    ("issued_days", "expires_days", "is_valid"),
    [(0, 7, True), (None, 7, True), (-1, 6.1, False), (None, 7.1, False), (300, 301, False)],
)
async def test_a_token_lives_at_most_seven_days(idp, tokens, issued_days, expires_days, is_valid) -> None:
    now_s = int(time.time())
    issued_s = None if issued_days is None else now_s + issued_days * DAY_S
    with contextlib.nullcontext() if is_valid else pytest.raises(Unauthenticated, match="'exp'"):
        await tokens.verify_token(idp.token(iat=issued_s, exp=now_s + expires_days * DAY_S))


async def test_a_new_key_works_at_once_and_a_withdrawn_one_stops(idp, tokens, monkeypatch) -> None:
    idp.keys = [public_jwk("ES256")]
    old = idp.token("ES256")
    await tokens.verify_token(old)
    idp.keys.append(public_jwk("EdDSA"))
    await asyncio.gather(*(tokens.verify_token(idp.token("EdDSA")) for _ in range(20)))
    assert idp.fetches == 2
    # No token asks for these keys: the server fetches them by itself.
    idp.keys = []
    fetched = asyncio.Event()
    monkeypatch.setattr(provider_module.Provider, "_save", lambda *_: loop.call_soon_threadsafe(fetched.set))
    loop = asyncio.get_running_loop()
    following = asyncio.create_task(tokens.provider.follow())
    await fetched.wait()
    with pytest.raises(Unauthenticated, match="kid"):
        await tokens.verify_token(old)
    following.cancel()


async def test_a_flood_of_unknown_keys_causes_few_fetches(idp, tokens, monkeypatch) -> None:
    monkeypatch.setattr(provider_module, "FETCH_GAP_S", 3600.0)
    for number in range(30):
        with pytest.raises(Unauthenticated, match="kid"):
            await tokens.verify_token(idp.token(kid=f"made-up-{number}"))
    assert idp.fetches == FETCH_BURST
    await tokens.verify_token(idp.token())


async def test_known_keys_work_while_the_provider_is_down_also_after_a_restart(idp, tokens, tmp_path) -> None:
    idp.is_down = True
    with pytest.raises(MarketUnavailable, match="try again"):
        await tokens.verify_token(idp.token())
    idp.is_down = False
    await tokens.verify_token(idp.token())
    idp.is_down = True
    for verifier in (tokens, build_token_verifier(idp.settings(tmp_path))):
        with pytest.raises(MarketUnavailable):
            await verifier.verify_token(idp.token(kid="new"))
        await verifier.verify_token(idp.token(sub="bo"))
    other = build_token_verifier(idp.settings(tmp_path, oidc_issuer="https://other.example")).provider
    assert other is not None
    assert not other.keys


@pytest.mark.parametrize(
    "document", [{"issuer": "https://other.example"}, {"jwks_uri": "http://far.example/keys"}, {"jwks_uri": 1}]
)
async def test_a_discovery_document_that_cannot_be_trusted_gives_no_keys(idp, tokens, document, caplog) -> None:
    idp.document = document
    with pytest.raises(MarketUnavailable):
        await tokens.verify_token(idp.token())
    assert next(iter(document)) in caplog.text


async def test_a_provider_replaces_the_development_key_but_not_the_keys_of_a_file(idp, tmp_path) -> None:
    service = Issuer(new_key())
    path = tmp_path / "keys.json"
    path.write_text(format_jwks([service]), "utf-8")
    development = load_development_issuer(tmp_path).token("operator", "ann", 60)
    both = build_token_verifier(idp.settings(tmp_path, token_keys=path, role_claim="groups"))
    assert (await both.verify_token(service.token("researcher", "bot", 60))).person_id == "bot"
    assert (await both.verify_token(idp.token(groups=["/courier"]))).role == "courier"
    for tokens in (both, build_token_verifier(idp.settings(tmp_path))):
        with pytest.raises(Unauthenticated):
            await tokens.verify_token(development)


@pytest.mark.parametrize(
    ("flags", "message"),
    [
        ({"oidc_issuer": "http://id.example.com", "oidc_audience": "gig"}, "oidc_issuer .* only on this machine"),
        ({"oidc_issuer": "http://127.0.0.1.example.com", "oidc_audience": "gig"}, "only on this machine"),
        ({"oidc_issuer": "https://id.example.com"}, "needs oidc_audience"),
        ({"oidc_client_secret": "s"}, "needs oidc_issuer"),
        ({"token_max_lifetime": "a week"}, "token_max_lifetime .* such as 30m"),
        ({"public_url": "https://example.com/gig"}, "public_url .* without a path"),
    ],
)
def test_a_wrong_setting_is_refused_by_its_name(flags, message) -> None:
    with pytest.raises(SettingsError, match=message):
        resolve(flags)


# --- Claims


@given(subject=st.text(min_size=1, max_size=255) | st.text("aZ5._:@-|", min_size=1, max_size=140))
@example("erased-0123456789abcdef")
@example("\ud800")
@example("ann\n")
@example("\ufdfa" * 255)
def test_every_subject_has_a_valid_id_that_no_other_subject_has(subject) -> None:
    person_id = subject_to_id(subject)
    assert PERSON_ID.fullmatch(person_id)
    assert not PSEUDONYM.fullmatch(person_id)
    others = {person_id, f"{subject} ", subject.swapcase(), subject.replace("|", "-")} - {subject}
    assert person_id not in map(subject_to_id, others)


def test_the_ids_of_subjects_never_change() -> None:
    assert [subject_to_id(subject) for subject in ("ann@example.com", "auth0|5f7c", "Zoë Müller", "李")] == [
        "ann@example.com",
        "auth0-5f7c.sub-myw5bjmwll5c7rcshem7",
        "Zoe-Muller.sub-23sxljvve7nz4rnfdrlt",
        "person.sub-yftgpstyhgqbdjkimkbx",
    ]


FORMS = (
    " ".join,
    list,
    lambda names: [f"/{name}" for name in names],
    lambda names: {role: role in names for role in Role},
)


@given(
    path=st.lists(st.sampled_from(["roles", "realm_access", "https://example.com/a.b"]), min_size=1, max_size=3),
    names=st.lists(st.sampled_from([*Role, "admin", "Operator", "other/operator"]), max_size=4),
    form=st.sampled_from(FORMS),
)
def test_roles_are_found_at_any_path_and_in_any_form(path, names, form) -> None:
    claims: Any = form(names)
    for name in reversed(path):
        claims = {name: claims, "https://example": {"com/a": "operator"}}
    assert set(parse_roles(json.loads(json.dumps(claims)), ".".join(path))) == set(names) & set(Role)
