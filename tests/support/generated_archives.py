"""Synthetic archives in Uber's layouts. Their files agree with each other."""

import csv
import io
import random
import zipfile
from collections import defaultdict
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from datetime import UTC, datetime
from zoneinfo import ZoneInfo

PERIODS = "10 - Driver Online Offline.csv"
TRIPS = "02 - Driver Lifetime Trips.csv"
PAYMENTS = "19a - Driver Payments.csv"
FEBRUARY_2021 = datetime(2021, 2, 1, 8, tzinfo=UTC)
_TRIPS_A_DAY = 11
# The classification and the category of each type of payment line.
_LINES = {
    "fare": ("transport.fare.driver_upfront_fare", "driver_payment_fares"),
    "waiting": ("transport.fare.charges.wait_time", "driver_payment_charges"),
    "tip": ("transport.misc.tip", "tip"),
    "toll": ("transport.toll", "driver_payment_tolls"),
    "commission": ("intermediary.commission", "commission"),
    "tax": ("transport.tax.vat", "tax"),
}


@dataclass
class Generated:
    """The rows of each file, and the fare and pay of each completed trip in cents."""

    tables: defaultdict[str, list[dict[str, str]]] = field(default_factory=lambda: defaultdict(list))
    fares: list[int] = field(default_factory=list)
    pays: list[int] = field(default_factory=list)


def generated_archive(seed: int, trips: int) -> bytes:
    """Return the ZIP file of ``generated_work(seed, trips)``."""
    return zipped({name: csv_text(rows).encode() for name, rows in generated_work(seed, trips).tables.items()})


def generated_work(
    seed: int, trips: int, start: datetime = FEBRUARY_2021, time_zone: str = "Europe/Paris"
) -> Generated:
    """Return the files and the totals of a driver who takes 11 trips a day in Paris and is paid in euros."""
    driver = _Driver(random.Random(seed), int(start.timestamp()), ZoneInfo(time_zone))
    for number in range(trips):
        day, of_day = divmod(number, _TRIPS_A_DAY)
        if day and not of_day:
            driver.spend("offline", max(60, int(start.timestamp()) + day * 86_400 - driver.now))
        driver.drive()
    return driver.work


def csv_text(rows: Sequence[Mapping[str, str]], delimiter: str = ";") -> str:
    """Return rows as a file with a header."""
    text = io.StringIO()
    csv.writer(text, delimiter=delimiter).writerows([list(rows[0]), *(row.values() for row in rows)])
    return text.getvalue()


def zipped(files: Mapping[str, bytes]) -> bytes:
    """Return a ZIP file. The same files give the same bytes."""
    content = io.BytesIO()
    with zipfile.ZipFile(content, "w") as archive:
        for name, data in files.items():
            archive.writestr(zipfile.ZipInfo(name), data, zipfile.ZIP_DEFLATED, compresslevel=1)
    return content.getvalue()


class _Driver:
    def __init__(self, draws: random.Random, now: int, zone: ZoneInfo) -> None:
        self.now = now
        self.work = Generated()
        self._draws = draws
        self._zone = zone
        self._position = self._somewhere()

    def drive(self) -> None:
        """Wait for a trip and accept it. The rider cancels one in 14."""
        self.spend("open", self._draws.randint(20, 1200))
        request = self.now
        self.spend("enroute", self._draws.randint(60, 600), self._somewhere())
        pickup = self.now

        fare = 0
        km = 0.0
        is_completed = self._draws.random() > 1 / 14
        if is_completed:
            km = self._draws.uniform(1.5, 14)
            fare = 400 + round(km * 170)
            waiting = self._draws.randint(0, 200)
            self.spend("ontrip", round(km * self._draws.uniform(120, 200)), self._somewhere())
            self._pay(request, fare=fare, waiting=waiting, commission=-(fare // 4), tax=fare // 10, tip=200, toll=90)
            self.work.fares.append(fare)
            self.work.pays.append(fare + waiting - fare // 4)

        self.work.tables[TRIPS].append(
            {"currency_code": "EUR", "timezone": self._zone.key}
            | self._times("request", request)
            | self._times("begintrip", pickup if is_completed else None)
            | self._times("dropoff", self.now if is_completed else None)
            | {"trip_distance_miles": f"{km / 1.609344:.4f}", "original_fare_local": f"{fare / 100:.2f}"}
            | {"status": "completed" if is_completed else "rider_canceled"}
        )

    def spend(self, state: str, seconds: int, to: tuple[float, float] | None = None) -> None:
        """Add a period."""
        end = self.now + seconds
        to = to or self._position
        self.work.tables[PERIODS].append(
            {"earner_state": state, "duration_ms": str(seconds * 1000)}
            | dict(zip(("begin_lat", "begin_lng", "end_lat", "end_lng"), map(str, self._position + to), strict=True))
            | self._times("begin", self.now)
            | self._times("end", end)
        )
        self.now = end
        self._position = to

    def _somewhere(self) -> tuple[float, float]:
        return round(self._draws.uniform(48.82, 48.9), 5), round(self._draws.uniform(2.27, 2.41), 5)

    def _pay(self, time: int, **cents_by_line: int) -> None:
        for line, cents in cents_by_line.items():
            self.work.tables[PAYMENTS].append(
                {"amount_local": f"{cents / 100:.2f}", "currency_code": "EUR"}
                | dict(zip(("classification", "category"), _LINES[line], strict=True))
                | {"recognize_timestamp_local": datetime.fromtimestamp(time, self._zone).isoformat(" ")[:19]}
            )

    def _times(self, name: str, time: int | None) -> dict[str, str]:
        """Return both columns of a time. Uber labels the local one "Z" too."""
        return {
            f"{name}_timestamp_{clock}": f"{datetime.fromtimestamp(time, zone).isoformat()[:19]}.000Z" if time else ""
            for clock, zone in (("utc", UTC), ("local", self._zone))
        }
