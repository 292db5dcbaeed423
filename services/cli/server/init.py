"""`gig init`: interactively set up a market directory for `gig serve`."""

import os
import re
import shlex
import sys
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from functools import partial
from importlib import resources
from importlib.util import find_spec
from pathlib import Path
from typing import Annotated, Any

import typer
from babel.localtime import get_localzone
from babel.numbers import get_territory_currencies

from dispatcher.core.errors import InvalidField
from dispatcher.core.messages import parse_enum_value, value_name
from dispatcher.core.money import DIGITS, format_decimal, get_currency_digits, parse_decimal
from dispatcher.core.price_lists import MILLIONTHS
from dispatcher.core.time_zones import find_similar_zone, parse_time_zone
from dispatcher.core.validation import find_message_violations
from dispatcher.market.travel.speeds import PROFILES
from dispatcher.pricing.tariffs import BASIS_POINTS, Share
from geo.travel.models import Profile
from geo.travel.roads.files import RoadsError, get_network_folder
from gig.v1 import pb
from services.backups.writing import prepare_folder
from services.cli.failures import USAGE, exit_on_error, fail, warn
from services.cli.output import get_program_name
from services.cli.server import market_folder
from services.cli.server.market_folder import DATA_DIR, MAX_AMOUNT, POLICY_FILE, ROADS, Choices, Kind
from services.cli.server.postgres import install
from services.local.postgres import EmbeddedPostgres, EmbeddedPostgresError, SystemUser
from services.local.roads import prepare
from services.office_interface import load_office
from services.runtime.progress import progress_bar
from services.runtime.settings import FILE, parse_map_centre

# The prompt for each option, in the order they are asked. Each also serves as the option's help text.
QUESTIONS = {
    "city": "City or town",
    "time_zone": "Time zone",
    "currency": "Currency",
    "tax": "Tax included in your prices, in percent",
    "kind": "Job type: delivery, rides or both",
    "goods": "What you mostly deliver: meals (cooked to order), express (ready and urgent) or parcels (multi-drop)",
    "vehicles": "Vehicles, separated by commas: foot, bicycle, cargo_bike, motorcycle, car, van",
    "price": "Price per job, including tax",
    "price_per_km": "Additional price per km",
    "riders_pay": "How riders usually pay: car (cash or the driver's card terminal) or account (billed monthly)",
    "paid_by": "Pay couriers per job or per hour: job or hour",
    "hourly_wage": "Gross hourly wage",
    "dispatch": "Dispatch mode: assign (automatic) or propose (you assign each job with one click)",
    "pay_as": "Is the pay for a job a rate, or a share of the fare: rate or share",
    "pay_share": "Courier's share of the fare without tax, in percent",
    "pay": "Courier pay per job",
    "pay_per_km": "Additional courier pay per km",
    "firm": "Company name, shown on tracking pages",
    "office_phone": "Office phone number for riders to call (optional)",
    "backups": "Directory for hourly backups, ideally on a separate disk (optional)",
    "extract": "OpenStreetMap extract for streets and addresses (.osm.pbf file, optional)",
    "centre": "Map centre, as latitude,longitude (if you have no extract)",
}
# Options that a non-interactive run may omit, with their defaults. An empty default falls back to the suggested answer.
OPTIONAL = {
    "goods": "",
    "riders_pay": "account",
    "firm": "",
    "office_phone": "",
    "paid_by": "",
    "dispatch": "",
    "pay_as": "",
    "price_per_km": "0",
    "pay_per_km": "0",
    "backups": "",
    "extract": "",
    "centre": "",
}
# A price is suggested only for currencies worth roughly as much as the euro.
SUGGESTED_PRICES = dict.fromkeys(("EUR", "USD", "GBP", "CHF", "CAD", "AUD", "NZD", "SGD"), "6.00")
# The suggested price per km, as a fraction of the price per job.
KM_SHARE = 0.2
# The suggested pay, as a fraction of the price before tax.
PAY_SHARE = 0.8
# The trip distance used to check that pay does not exceed the price.
TYPICAL_KM = 3


def _to_flag(name: str) -> str:
    return f"--{name.replace('_', '-')}"


def _build_option(name: str, show_default: str | bool = False, metavar: str | None = None) -> Any:
    return typer.Option(_to_flag(name), help=f"{QUESTIONS[name]}.", metavar=metavar, show_default=show_default)


def init(
    folder: Annotated[Path, typer.Argument(help="Directory for the settings, policy and data.")] = Path(),
    *,
    city: Annotated[str | None, _build_option("city")] = None,
    zone: Annotated[str | None, _build_option("time_zone")] = None,
    currency: Annotated[str | None, _build_option("currency")] = None,
    tax: Annotated[str | None, _build_option("tax")] = None,
    kind: Annotated[str | None, _build_option("kind")] = None,
    goods: Annotated[str | None, _build_option("goods", "express")] = None,
    firm: Annotated[str | None, _build_option("firm", "the city", "TEXT")] = None,
    office_phone: Annotated[str | None, _build_option("office_phone", metavar="TEXT")] = None,
    vehicles: Annotated[str | None, _build_option("vehicles")] = None,
    price: Annotated[str | None, _build_option("price")] = None,
    price_per_km: Annotated[str | None, _build_option("price_per_km", "0")] = None,
    riders_pay: Annotated[str | None, _build_option("riders_pay", "account")] = None,
    paid_by: Annotated[str | None, _build_option("paid_by", "hour if --hourly-wage is set, otherwise job")] = None,
    hourly_wage: Annotated[str | None, _build_option("hourly_wage")] = None,
    dispatch: Annotated[str | None, _build_option("dispatch", "assign")] = None,
    pay_share: Annotated[str | None, _build_option("pay_share")] = None,
    pay: Annotated[str | None, _build_option("pay")] = None,
    pay_per_km: Annotated[str | None, _build_option("pay_per_km", "0")] = None,
    backups: Annotated[str | None, _build_option("backups", "a few in the data directory")] = None,
    extract: Annotated[str | None, _build_option("extract")] = None,
    centre: Annotated[str | None, _build_option("centre", "the time zone's city")] = None,
    force: Annotated[bool, typer.Option("--force", help="Overwrite existing settings, policy and map.")] = False,
) -> None:
    """Create the settings, policy and map for a new market in a directory, ready for `gig serve`.

    You are prompted for any values that you do not pass as options. To run without prompts, specify the city, time
    zone, currency, tax, kind, vehicles, price, and the pay, pay share or hourly wage. OpenStreetMap extracts are
    available from https://extract.bbbike.org.
    """
    if hourly_wage is not None and paid_by == "job":
        fail("--hourly-wage only applies to --paid-by hour", USAGE)
    if not paid_by:
        # Without --hourly-wage, this stays None, so that the user is prompted.
        paid_by = "hour" if hourly_wage else hourly_wage

    has_rates = pay is not None or pay_per_km is not None
    if has_rates and pay_share is not None:
        fail("--pay-share replaces --pay and --pay-per-km: leave those out", USAGE)
    pay_as = "share" if pay_share is not None else "rate" if has_rates else None

    interview = Interview(
        {
            "city": city,
            "time_zone": zone,
            "currency": currency,
            "tax": tax,
            "kind": kind,
            "goods": goods,
            "firm": firm,
            "office_phone": office_phone,
            "vehicles": vehicles,
            "price": price,
            "price_per_km": price_per_km,
            "riders_pay": riders_pay,
            "paid_by": paid_by,
            "hourly_wage": hourly_wage,
            "dispatch": dispatch,
            "pay_as": pay_as,
            "pay_share": pay_share,
            "pay": pay,
            "pay_per_km": pay_per_km,
            "backups": backups,
            "extract": extract,
            "centre": centre,
        }
    )

    with exit_on_error():
        _confirm_replacement(folder, force=force)
        folder.mkdir(parents=True, exist_ok=True)
        choices = _ask_choices(interview, folder)
        profiles = [profile.name.lower() for profile in _get_profiles(choices.vehicles)]
        (folder / POLICY_FILE).write_text(market_folder.render_policy(choices), "utf-8")
        (folder / FILE).write_text(market_folder.render_settings(choices, profiles), "utf-8")
    typer.echo(f"\nCreated {folder / FILE} (settings) and {folder / POLICY_FILE} (prices, pay and rules).")
    if not choices.backups:
        typer.echo(f"Backups share the data's disk. To survive its failure, set `backups` in {FILE} to another disk.")

    with exit_on_error():
        _provide_postgres(folder)

    cd_prefix = "" if folder.samefile(".") else f"cd {shlex.quote(str(folder))} && "
    typer.echo(f"Next, start the server and open the link it prints:\n\n  {cd_prefix}{get_program_name()} serve\n")


def _confirm_replacement(folder: Path, *, force: bool) -> None:
    """Exit if the directory already contains a market's files, unless the user agrees to replace them."""
    paths = (folder / FILE, folder / POLICY_FILE, get_network_folder(folder / ROADS))
    existing_paths = [path for path in paths if path.exists()]
    if force or not existing_paths:
        return

    names = ", ".join(map(str, existing_paths))
    if not _has_terminal() or not typer.confirm(f"Replace {names}?"):
        fail(f"this would overwrite {names}. Choose another folder, or use --force", USAGE)


def _provide_postgres(folder: Path) -> None:
    """Install PostgreSQL if it is missing, and warn about anything else that would prevent it from starting."""
    if closed_folder := SystemUser.choose().find_closed_folder(folder.resolve()):
        warn(
            f"PostgreSQL must run as a non-root user, which cannot access {closed_folder}. Before you start the "
            f"server, move the folder to a place such as /srv, or run: chmod o+x {shlex.quote(str(closed_folder))}"
        )

    try:
        EmbeddedPostgres(folder / DATA_DIR).programs()
    except EmbeddedPostgresError as error:
        if find_spec("rattler") is None:
            warn(str(error))
        else:
            install()


# --- Questions


def _has_terminal() -> bool:
    return sys.stdin.isatty()


class Interview:
    """Reads each value from its command-line option, prompting for any that were not given."""

    def __init__(self, options: Mapping[str, str | None]) -> None:
        unused_rate = "pay" if options["paid_by"] == "hour" else "hourly_wage"
        optional = {*OPTIONAL, unused_rate, "pay" if options["pay_as"] == "share" else "pay_share"}
        missing = [_to_flag(name) for name, text in options.items() if text is None and name not in optional]
        if missing and not _has_terminal():
            fail(f"cannot prompt without a terminal, so these options are required: {', '.join(missing)}", USAGE)

        self._options = options
        self._is_interactive = bool(missing)

    def ask[T](self, name: str, parse: Callable[[str], T], suggestion: str | None = None, *, prompt: bool = True) -> T:
        """Return an option's parsed value, prompting for it if necessary.

        Args:
            name: A key of QUESTIONS.
            parse: Parses the answer. If it raises ValueError, the message is shown and the prompt is repeated.
            suggestion: The default answer.
            prompt: If False, use the suggestion instead of prompting when the option was not given.
        """
        text = self._options[name]
        if text is None:
            if not self._is_interactive:
                text = OPTIONAL.get(name) or suggestion or ""
            elif not prompt:
                text = suggestion or ""

        while True:
            reply = text
            if reply is None:
                reply = typer.prompt(QUESTIONS[name], default=suggestion, show_default=bool(suggestion))
            try:
                return parse(reply.strip())
            except (ValueError, RoadsError) as error:
                if text is not None:
                    fail(f"{_to_flag(name)}: {error}", USAGE)
                typer.secho(f"  {error}", fg=typer.colors.RED)


def _ask_choices(interview: Interview, folder: Path) -> Choices:
    """Collect all of the choices. The map comes last, because preparing an extract takes minutes."""
    ask = interview.ask
    city = ask("city", _parse_name)
    zone = ask("time_zone", _parse_time_zone, find_similar_zone(city) or _find_local_zone())
    country, zone_centre = _locate_time_zone(zone)
    local_currency = next(iter(get_territory_currencies(country)), None)
    currency = ask("currency", _parse_currency, local_currency)
    tax = ask("tax", partial(parse_decimal, digits=3, minimum=0, maximum=100_000), "0") * 10

    kind = ask("kind", _parse_kind, "delivery")
    goods = pb.GOODS_UNSPECIFIED if kind == "rides" else ask("goods", _parse_goods, "express")
    suggested_vehicle = "car"
    if kind == "delivery":
        suggested_vehicle = "cargo_bike" if goods == pb.GOODS_PARCEL else "bicycle"
    vehicles = ask("vehicles", partial(_parse_vehicles, kind), suggested_vehicle)

    digits = get_currency_digits(currency)
    parse_amount = partial(parse_decimal, digits=digits, minimum=0, maximum=MAX_AMOUNT)
    parse_positive_amount = partial(parse_amount, minimum=1)
    price = ask("price", parse_amount, SUGGESTED_PRICES.get(currency))
    price_per_km = ask("price_per_km", parse_amount, _suggest_amount(price * KM_SHARE, digits))
    paid_in_car = kind != "delivery" and ask("riders_pay", partial(_parse_choice, "car", "account"), "car") == "car"

    is_hourly = ask("paid_by", partial(_parse_choice, "job", "hour"), "job") == "hour"
    hourly_wage = ask("hourly_wage", parse_positive_amount) if is_hourly else 0
    dispatch = ask("dispatch", partial(_parse_choice, "assign", "propose"), "assign", prompt=is_hourly)

    # A market that pays by the hour still needs per-job rates, because a courier's profile can specify pay by the job.
    tax_factor = 1 + tax / MILLIONTHS
    share = PAY_SHARE / tax_factor
    is_free = not (price or price_per_km)
    pay_share = 0
    if ask("pay_as", partial(_parse_choice, "rate", "share"), "rate", prompt=not (is_hourly or is_free)) == "share":
        if is_free:
            fail("--pay-share: a free service has no fare to share, so set --pay instead", USAGE)
        parse_share = partial(parse_decimal, digits=2, minimum=1, maximum=BASIS_POINTS)
        pay_share = ask("pay_share", parse_share, f"{100 * PAY_SHARE:g}")
        pay, pay_per_km = map(Share(pay_share, tax).of, (price, price_per_km))  # for the limits and late fees
    else:
        suggested_pay = None if is_free and not is_hourly else _suggest_amount(price * share, digits)
        pay = ask("pay", parse_amount, suggested_pay, prompt=not is_hourly)
        suggested_pay = _suggest_amount(price_per_km * share, digits)
        pay_per_km = ask("pay_per_km", parse_amount, suggested_pay, prompt=not is_hourly)

    typical_pay = pay + TYPICAL_KM * pay_per_km
    typical_net_price = round((price + TYPICAL_KM * price_per_km) / tax_factor)
    if typical_pay > typical_net_price and not (is_free or pay_share):
        warn(
            f"for a job of {TYPICAL_KM} km, a courier gets {format_decimal(typical_pay, digits)} {currency}, "
            f"but a client pays only {format_decimal(typical_net_price, digits)} before tax. "
            "If that is a mistake, run the command again with --force"
        )

    firm = ask("firm", _parse_name, city)
    office_phone = ask("office_phone", _parse_phone, "", prompt=kind != "delivery")
    backups = ask("backups", partial(_prepare_backups, folder), "")
    has_map = ask("extract", partial(_prepare_map, folder, vehicles), "")
    centre = "" if has_map else ask("centre", _parse_centre, zone_centre)

    return Choices(
        city=city,
        time_zone=zone,
        currency=currency,
        tax=tax,
        kind=kind,
        vehicles=vehicles,
        price=price,
        price_per_km=price_per_km,
        pay=pay,
        pay_per_km=pay_per_km,
        pay_share=pay_share,
        has_map=has_map,
        centre=centre,
        goods=goods,
        firm=firm,
        office_phone=office_phone,
        hourly_wage=hourly_wage,
        propose=dispatch == "propose",
        paid_in_car=paid_in_car,
        backups=backups,
    )


def _suggest_amount(minor_units: float, digits: int) -> str:
    """Round an amount to two significant figures, and format it with ``digits`` decimals."""
    return format_decimal(int(float(f"{minor_units:.2g}")), digits)


def _find_local_zone() -> str | None:
    with suppress(LookupError, ValueError):
        return _parse_time_zone(str(get_localzone()))
    return None


def _locate_time_zone(zone: str) -> tuple[str, str]:
    """Return a time zone's country code and city coordinates. Zones such as UTC have no country and use Greenwich."""
    table = resources.files("tzdata.zoneinfo").joinpath("zone.tab").read_text("utf-8-sig")
    # ISO 6709: a sign, degrees, minutes, and sometimes seconds.
    row = re.search(rf"^(\w\w)\t([+-]\d\d)(\d\d)\d*([+-]\d\d\d)(\d\d)\d*\t{re.escape(zone)}\s", table, re.MULTILINE)
    if row is None:
        return "", "51.48,0.00"

    coordinates = []
    for degrees, minutes in (row.group(2, 3), row.group(4, 5)):
        sign = degrees[0]
        angle = int(degrees) + int(sign + minutes) / 60
        coordinates.append(f"{angle:.2f}")
    return row[1], ",".join(coordinates)


# --- Parsing answers


def _parse_name(text: str) -> str:
    if not (0 < len(text) <= 80 and text.isprintable()):
        raise ValueError("must be a name of 1 to 80 characters")
    return text


def _parse_time_zone(text: str) -> str:
    try:
        return parse_time_zone("time_zone", text).key
    except InvalidField as error:
        raise ValueError(error.description) from None


def _parse_currency(text: str) -> str:
    if text.upper() not in DIGITS:
        raise ValueError("must be an ISO 4217 code, such as EUR, USD or JPY")
    return text.upper()


def _parse_phone(text: str) -> str:
    if "office_phone" in dict(find_message_violations(pb.Policy(office_phone=text))):
        raise ValueError("must be a phone number such as +376 123 456")
    return text


def _parse_kind(text: str) -> Kind:
    if text.lower() in ("delivery", "deliveries"):
        return "delivery"
    if text.lower() in ("ride", "rides"):
        return "rides"
    if text.lower() == "both":
        return "both"
    raise ValueError("must be delivery, rides or both")


def _parse_choice(first: str, second: str, text: str) -> str:
    if text not in (first, second):
        raise ValueError(f"must be {first} or {second}")
    return text


def _parse_goods(text: str) -> pb.Goods.ValueType:
    match = re.fullmatch("(meal|express|parcel)s?", text.lower())
    if match is None:
        raise ValueError("must be meals, express or parcels")
    return parse_enum_value(pb.Goods, match[1])


def _parse_vehicles(kind: Kind, text: str) -> list[pb.VehicleType.ValueType]:
    by_name = {value_name(pb.VehicleType, vehicle): vehicle for vehicle in market_folder.get_capacities(kind)}

    words = re.sub("cargo[ -]", "cargo_", text.lower()).replace(",", " ").split()
    names = dict.fromkeys(words)  # deduplicate, preserving order
    if not names or names.keys() - by_name:
        raise ValueError(f"must be one or more of {', '.join(by_name)}")
    vehicles = [by_name[name] for name in names]
    if kind == "both" and not market_folder.get_capacities("rides").keys() & set(vehicles):
        raise ValueError("must include a vehicle with seats, such as car")
    return vehicles


def _parse_centre(text: str) -> str:
    return "{},{}".format(*parse_map_centre(text))


def _get_profiles(vehicles: Sequence[pb.VehicleType.ValueType]) -> list[Profile]:
    return sorted({PROFILES[vehicle] for vehicle in vehicles})


def _prepare_backups(folder: Path, text: str) -> str:
    """Create the backup directory and its marker file. Return its absolute path, or "" if none was given."""
    if not text:
        return ""

    backups = os.path.abspath(os.path.expanduser(text))
    try:
        prepare_folder(Path(backups), folder / DATA_DIR)
    except OSError as error:
        raise ValueError(f"{backups}: {error.strerror}") from None
    return backups


def _prepare_map(folder: Path, vehicles: Sequence[pb.VehicleType.ValueType], extract: str) -> bool:
    """Build the roads, addresses and street map from an extract. Return False if none was given. Raises RoadsError."""
    if not extract:
        return False

    with progress_bar("Preparing the map") as progress:
        source = Path(os.path.expanduser(extract))
        prepare(source, folder / ROADS, _get_profiles(vehicles), load_office().write_map_files, progress)
    return True
