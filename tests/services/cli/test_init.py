"""`gig init` writes a folder that is valid for any replies, and commands read their settings from it."""

import json
import tomllib
from pathlib import Path

import pytest
from hypothesis import example, given
from hypothesis import strategies as st
from typer.testing import CliRunner, Result

from dispatcher import policy
from dispatcher.core.money import DIGITS
from dispatcher.explain.policy_warnings import list_policy_warnings
from dispatcher.market import queries
from gig.v1 import pb
from office.pages.base_map import open_base_maps
from services.cli.main import app
from services.cli.server import init
from services.cli.server.market_folder import MAX_AMOUNT, Choices, Kind, get_capacities, render_policy, render_settings
from services.runtime.settings import Settings, resolve
from tests.support.kit import MarketHarness, north
from tests.support.market_folder import OPTIONS

AMOUNTS = st.integers(0, MAX_AMOUNT)


def gig(*arguments: object, replies: str | None = None) -> Result:
    return CliRunner().invoke(app(), [*map(str, arguments)], input=replies)


@pytest.fixture
def terminal(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(init, "_has_terminal", lambda: True)


@given(
    city=st.text(min_size=1, max_size=80).filter(str.isprintable),
    currency=st.sampled_from(sorted(DIGITS)),
    kind=st.sampled_from(["delivery", "rides"]),
    amounts=st.tuples(st.integers(1, MAX_AMOUNT), AMOUNTS, AMOUNTS, AMOUNTS),
)
@example(city='Sant "Julià" {x} \\', currency="KWD", kind="rides", amounts=(1, 0, 0, 0))
@example(city="東京", currency="JPY", kind="delivery", amounts=(MAX_AMOUNT,) * 4)
def test_the_files_are_valid_for_any_city_currency_and_prices(
    city: str, currency: str, kind: Kind, amounts: tuple[int, int, int, int]
) -> None:
    goods = pb.GOODS_MEAL if kind == "delivery" else pb.GOODS_UNSPECIFIED
    price, price_per_km, base_pay, pay_per_km = amounts
    choices = Choices(
        city=city,
        time_zone="Asia/Tokyo",
        currency=currency,
        tax=0,
        kind=kind,
        vehicles=[*get_capacities(kind)],
        price=price,
        price_per_km=price_per_km,
        pay=base_pay,
        pay_per_km=pay_per_km,
        has_map=False,
        centre="35.65,139.74",
        goods=goods,
    )
    written = policy.parse(render_policy(choices), "policy.toml")
    assert written.jobs.schedule_horizon.ToTimedelta().days == 62
    (fare,) = written.fares
    (pay,) = written.pays
    assert (fare.base, fare.per_km, pay.base, pay.per_km) == amounts
    assert (written.currency_code, written.tax_basis_points, written.payments.on_account) == (currency, 0, True)
    assert Settings(**tomllib.loads(render_settings(choices, ["car"]))).market == (written.name,)


@pytest.mark.usefixtures("terminal")
def test_it_suggests_what_suits_the_city_and_asks_again_after_a_bad_reply(tmp_path: Path) -> None:
    replies = ["Tokyo", "", "", "ten", "10", "rides", "bicycle", "", "5.50", "500", *[""] * 6]
    replies += ["Sakura Cabs", "+81 3 1234", "", "/no/map.osm", "", ""]
    done = gig("init", tmp_path, replies="\n".join(replies) + "\n")
    assert done.exit_code == 0, done.output
    for reason in (
        "from 0.000 to 100.000",
        "one or more of car, van, motorcycle\n",
        "from 0 to",
        "/no/map.osm does not exist",
    ):
        assert reason in done.output
    assert done.output.strip().endswith(f"cd {tmp_path} && gig serve")
    found = resolve({}, tmp_path / "gig.toml")
    written = policy.load(found.policy)
    assert (written.time_zone, written.currency_code, written.tax_basis_points) == ("Asia/Tokyo", "JPY", 1000)
    assert [(one.base, one.per_km) for one in (*written.fares, *written.pays)] == [(500, 100), (360, 73)]
    assert [row.vehicle_type for row in written.capacities] == [pb.VEHICLE_TYPE_CAR]
    assert written.payments.rides_paid_in_car
    assert (written.market_name, written.office_phone) == ("Sakura Cabs", "+81 3 1234")
    assert (found.map_centre, found.roads) == ("35.65,139.73", None)
    assert (found.backups, "Backups share the data's disk" in done.output) == (None, True)


@pytest.mark.parametrize(("options", "goods"), [((), pb.GOODS_EXPRESS), (("--goods", "meals"), pb.GOODS_MEAL)])
def test_the_policy_names_the_goods_and_can_estimate_meals(
    tmp_path: Path, options: tuple[str, ...], goods: int
) -> None:
    assert gig("init", tmp_path, *OPTIONS, "--vehicles", "cargo bike, van", *options).exit_code == 0
    jobs = policy.load(str(tmp_path / "policy.toml")).jobs
    assert (jobs.goods, jobs.estimates.HasField("preparation")) == (goods, True)
    assert jobs.meal_expiry.seconds == (7200 if goods == pb.GOODS_MEAL else 0)


def test_a_market_with_rides_and_parcels_forms_tours(tmp_path: Path) -> None:
    options = [*OPTIONS[:6], "--tax", "0", "--kind", "both", "--goods", "parcels", "--vehicles", "car", "--price", "6"]
    assert gig("init", tmp_path, *options, "--pay", "4").exit_code == 0
    written = policy.load(str(tmp_path / "policy.toml"))
    assert list_policy_warnings(written) == []

    harness = MarketHarness(written)
    harness.online("bo")
    harness.online("cy", north(-900))
    for number in range(5):
        harness.place(f"parcel-{number}", kind=pb.JOB_KIND_DELIVERY, dropoff=north(2000 + 100 * number))
    harness.wait(1000)
    harness.place("ride", pickup=north(-800))
    harness.round()
    offers = {offer.courier_id: len(offer.jobs) for offer in queries.offers(harness.market).values()}
    assert offers == {"bo": 5, "cy": 1}

    written.matching.solver = pb.SOLVER_MIN_COST_FLOW
    assert ["forms no tours" in text for text in list_policy_warnings(written)] == [True]


def test_a_market_can_have_rides_and_deliveries_and_pay_a_share(tmp_path: Path) -> None:
    options = [*OPTIONS[:6], "--tax", "8.875", "--kind", "both", "--vehicles", "bicycle, car", "--price", "6"]
    assert gig("init", tmp_path, *options, "--pay-share", "82.5").exit_code == 0
    written = policy.load(str(tmp_path / "policy.toml"))
    assert (written.tax_millionths, written.tax_basis_points) == (88_750, 0)
    shares = {tariff.kind: tariff.fare_share_basis_points for tariff in written.pays}
    assert shares == {pb.JOB_KIND_RIDE: 8250, pb.JOB_KIND_DELIVERY: 8250}


def test_the_policy_has_the_office_s_phone_number_if_it_is_one(tmp_path: Path) -> None:
    assert "must be a phone number" in gig("init", tmp_path, *OPTIONS, "--office-phone", 'call "us"').output
    assert gig("init", tmp_path, *OPTIONS, "--office-phone", "+376 800 000").exit_code == 0
    assert policy.load(str(tmp_path / "policy.toml")).office_phone == "+376 800 000"


@pytest.mark.usefixtures("terminal")
def test_it_asks_for_the_goods_and_suggests_cargo_bikes_for_parcels(tmp_path: Path) -> None:
    assert gig("init", tmp_path, *OPTIONS[:10], replies="parcels" + "\n" * 12).exit_code == 0
    written = policy.load(str(tmp_path / "policy.toml"))
    assert written.jobs.goods == pb.GOODS_PARCEL
    assert [row.vehicle_type for row in written.capacities] == [pb.VEHICLE_TYPE_CARGO_BIKE]


@pytest.mark.usefixtures("terminal")
@pytest.mark.parametrize(
    ("options", "replies"),
    [("", "\n\nday\nhour\n0\n14,50\npropose\n\n\n\n\n"), ("--hourly-wage 14.50 --dispatch propose", "")],
)
def test_a_market_that_pays_by_the_hour_needs_no_pay_for_a_job(tmp_path: Path, options: str, replies: str) -> None:
    done = gig("init", tmp_path, *OPTIONS[:10], "--vehicles", "car", "--price", "6", *options.split(), replies=replies)
    assert done.exit_code == 0, done.output
    employment = policy.load(str(tmp_path / "policy.toml")).employment
    assert (employment.hourly_wage, employment.propose) == (1450, True)


def test_a_free_ride_service_charges_nothing_and_has_a_van_with_a_place_for_a_wheelchair(tmp_path: Path) -> None:
    done = gig("init", tmp_path, *OPTIONS[:8], "--kind", "rides", "--vehicles", "car,van", "--price", "0", "--pay", "4")
    assert done.exit_code == 0, done.output
    assert "mistake" not in done.output
    written = policy.load(str(tmp_path / "policy.toml"))
    assert (written.fares[0].base, written.fares[0].per_km, written.pays[0].base) == (0, 0, 400)
    assert {(row.fee_minor_units, row.compensation_minor_units) for row in written.cancellations} == {(0, 400)}
    assert [row.capacity.wheelchairs for row in written.capacities] == [0, 1]


async def test_without_an_extract_the_map_opens_in_the_time_zone(tmp_path: Path) -> None:
    assert gig("init", tmp_path, *OPTIONS, "--time-zone", "America/Sao_Paulo").exit_code == 0
    response = await open_base_maps(resolve({}, tmp_path / "gig.toml")).describe("gridley", None)
    west, south, east, north = json.loads(response.text)["bounds"]
    assert west < -46.63 < east < west + 0.1
    assert south < -23.55 < north < south + 0.1


@pytest.mark.parametrize(
    ("options", "error"),
    [
        (OPTIONS[4:-4], "these options are required: --city, --time-zone, --pay\n"),
        ((*OPTIONS, "--currency", "euro"), "--currency: must be an ISO 4217 code"),
        ((*OPTIONS, "--time-zone", "berlin"), "--time-zone: must be an IANA time zone, for example Europe/Berlin"),
        ((*OPTIONS, "--pay", "4.505"), "--pay: must be a number from 0.00"),
        ((*OPTIONS, "--price", "1,000"), "with at most 2 decimals and no thousands separator"),
        ((*OPTIONS, "--currency", "JPY", "--price", "1,000"), "with no decimals and no thousands separator"),
        ((*OPTIONS, "--goods", "fish"), "--goods: must be meals, express or parcels"),
        ((*OPTIONS, "--centre", "91,0"), "--centre: must be latitude,longitude"),
        ((*OPTIONS, "--backups", "/no/backups"), "--backups: /no does not exist: mount its disk"),
        ((*OPTIONS, "--extract", "/no/map.osm"), "--extract: /no/map.osm does not exist"),
        ((*OPTIONS, "--extract", "~Downloads/map.osm"), "--extract: ~Downloads/map.osm does not exist"),
    ],
)
def test_an_error_names_the_option_and_nothing_is_written(tmp_path: Path, options: tuple[str, ...], error: str) -> None:
    done = gig("init", tmp_path, *options)
    assert (done.exit_code, error in done.stderr, [*tmp_path.iterdir()]) == (2, True, [])


@pytest.mark.parametrize(("option", "most", "more"), [("--pay", "6.49", "6.51"), ("--pay-per-km", "1.56", "1.57")])
def test_it_warns_of_pay_above_the_price_without_tax(tmp_path: Path, option: str, most: str, more: str) -> None:
    assert "a courier gets" not in gig("init", tmp_path / "even", *OPTIONS, option, most).stderr
    done = gig("init", tmp_path / "loss", *OPTIONS, option, more)
    assert done.exit_code == 0
    assert "for a job of 3 km, a courier gets 9.21 EUR, but a client pays only 9.19 before tax" in done.stderr


def test_it_replaces_files_only_if_asked_to(tmp_path: Path, request: pytest.FixtureRequest) -> None:
    (mine := tmp_path / "policy.toml").write_text("mine", "utf-8")
    assert "--force" in gig("init", tmp_path, *OPTIONS).stderr
    request.getfixturevalue("terminal")
    assert gig("init", tmp_path, *OPTIONS, replies="\n").exit_code == 2
    assert mine.read_text("utf-8") == "mine"
    assert gig("init", tmp_path, *OPTIONS, "--force").exit_code == 0
    assert policy.load(str(mine)).name == "gridley"


def test_commands_read_the_settings_of_their_folder(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    (tmp_path / "gig.toml").write_text('grpc_address = "0.0.0.0:1"\ndata_dir = "kept"\npolicy = "rides"', "utf-8")
    from_elsewhere = json.loads(gig("config", "--config", tmp_path / "gig.toml", "--json").stdout)
    assert [from_elsewhere[name]["value"] for name in ("data_dir", "policy")] == [str(tmp_path / "kept"), "rides"]
    monkeypatch.chdir(tmp_path)
    assert "cannot reach a server at localhost:1:" in gig("job", "list").stderr
    assert "cannot reach a server at localhost:2:" in gig("job", "list", "--target", "localhost:2").stderr
    assert any((tmp_path / "kept").iterdir())
