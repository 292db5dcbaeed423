"""Rewrite the numbers in a table's text columns in plain notation, such as "1234.5" for "1.234,50 €".

Only a cell such as "1.200" or "1,200" has two possible values. The other cells of its file decide between them.
"""

import re
import unicodedata
from collections.abc import Callable, Collection, Iterable
from contextlib import suppress
from dataclasses import dataclass, field
from functools import cached_property

import pyarrow as pa
import pyarrow.compute as pc
from babel import Locale, UnknownLocaleError
from babel.core import get_global
from babel.numbers import get_decimal_symbol, is_currency

from dispatcher.core.money import get_currency_digits
from load_tests.traces.columns import is_text
from load_tests.traces.errors import TraceError
from services.runtime.notations import GROUPING, NOTATIONS, build_currency_pattern

AMBIGUOUS = r"^[+-]?[1-9]\d{0,2}[.,]\d{3}$"
ANY_CURRENCY = r"[A-Z]{0,2}\p{Sc}|\b[A-Z]{3}\b"
OTHER = {".": ",", ",": "."}
LAYOUT_ADVICE = 'set decimal_separator = "." or "," in the layout file'
SAVE_ADVICE = "save the file with decimal points and without thousands separators"


@dataclass(slots=True)
class _Evidence:
    """The decimal separators that a column's cells imply.

    Attributes:
        certain: Implied by a cell that has only one value, such as "8,00".
        by_currency: Implied by an amount that would otherwise have too many decimals for its currency.
    """

    certain: set[str] = field(default_factory=set)
    by_currency: set[str] = field(default_factory=set)


@dataclass(frozen=True, kw_only=True)
class NumberReader:
    """The notation of one file's numbers, which is detected when the first ambiguous cell is read.

    Attributes:
        origin: The file's name in error messages.
        batches: A callable that reads the file from the start.
        numbers: The columns of numbers other than amounts and coordinates.
        amounts: The columns of amounts in major units of ``currency``, which may be unknown.
        degrees: The columns of coordinates. They never have thousands separators, and often keep their decimal
            points when a spreadsheet changes the other columns.
        stated: The decimal separator according to the user.
        has_semicolons: Whether the file is separated by semicolons, as spreadsheets with decimal commas save it.
        advice: How the user can resolve an ambiguity.
    """

    origin: object
    batches: Callable[[], Iterable[pa.Table]]
    numbers: Collection[str] = ()
    amounts: Collection[str] = ()
    degrees: Collection[str] = ()
    currency: str = ""
    stated: str | None = None
    has_semicolons: bool = False
    advice: str = SAVE_ADVICE
    _chosen: dict[str, str] = field(default_factory=dict)
    # The first currency code (True) and symbol (False) in the file. One currency can be written both ways.
    _signs: dict[bool, str] = field(default_factory=dict)

    def normalise(self, table: pa.Table) -> pa.Table:
        """Return a batch with plain numbers, and other cells unchanged. Raise TraceError if a cell is ambiguous."""
        for name in self._list_columns(table):
            table = table.set_column(table.column_names.index(name), name, self._normalise_column(table[name], name))
        return table

    def _list_columns(self, table: pa.Table) -> list[str]:
        names = {*self.numbers, *self.amounts, *self.degrees}
        return [name for name in table.column_names if name in names and is_text(table[name])]

    def _normalise_column(self, column: pa.ChunkedArray, name: str) -> pa.ChunkedArray:
        if name in self.degrees:
            return pc.replace_substring(pc.replace_substring(column, ",", "."), "\u2212", "-")

        is_plain = _is_plain(column)
        separator = self.stated or self._chosen.get(name)
        if is_plain and separator == ".":
            return column

        if name in self.amounts and not is_plain:
            self._check_currency(column, name)

        texts = column if is_plain else self._strip(column, name)
        if not separator and len(ambiguous := texts.filter(pc.match_substring_regex(texts, AMBIGUOUS))):
            separator = self._chosen[name] = self._choose(column, name, ambiguous[0].as_py())
        if is_plain and separator != ",":
            return column

        # The file's notation comes last, and so replaces the other one's reading.
        result = pc.if_else(pc.match_substring_regex(texts, r"^[+-]?[\d.]+(e-?\d+)?$"), texts, column)
        for notation in (OTHER[separator or "."], separator or "."):
            plain = pc.replace_substring(pc.replace_substring_regex(texts, GROUPING[notation], ""), ",", ".")
            result = pc.if_else(_fits(texts, notation), plain, result)
        return result

    def _check_currency(self, column: pa.ChunkedArray, name: str) -> None:
        """Raise TraceError if an amount is in another currency. Without a currency, the signs must agree."""
        cells = column.unique()
        cells = cells.filter(pc.match_substring_regex(cells, r"\d"))
        signs = pc.struct_field(pc.extract_regex(cells, f"(?P<sign>{ANY_CURRENCY})"), "sign")
        for sign in signs.drop_null().unique().to_pylist():
            if sign.isalpha() and not is_currency(sign):
                continue

            example = cells[signs.index(sign).as_py()].as_py()
            problem = f"{self.origin}: column {name}: {example!r:.40}"
            if self.currency and not _is_sign_of(self.currency, sign):
                raise TraceError(
                    f"{problem} is not in {self.currency}: convert the amounts, or set currency in the layout file if"
                    " the format has one"
                )
            if not self.currency and (first := self._signs.setdefault(sign.isalpha(), sign)) != sign:
                raise TraceError(f"{problem} is not in {first}, unlike other amounts: convert them to one currency")

    def _strip(self, column: pa.ChunkedArray, name: str) -> pa.ChunkedArray:
        """Normalise spaces and minus signs, and remove currency signs from amounts."""
        texts = pc.replace_substring(pc.replace_substring_regex(column, r"\p{Z}+", " "), "\u2212", "-")
        if name in self.amounts:
            sign = f"(?i:{build_currency_pattern(self.currency)})|{ANY_CURRENCY}" if self.currency else ANY_CURRENCY
            digits = get_currency_digits(self.currency)
            # The sign can take the place of the decimal separator, as in 4€50. An exponent suits both notations.
            in_middle = rf"^([+-]?\d+) ?(?:{sign}) ?(\d{{{digits or 2}}})$"
            texts = pc.replace_substring_regex(texts, in_middle, rf"\1\2e-{digits or 2}")
            texts = pc.replace_substring_regex(texts, rf"^([+-]?) ?(?:{sign})\.? ?", r"\1")
            texts = pc.replace_substring_regex(texts, rf"([.,]--?)? ?(?:(?:{sign})\.?)?$", "")
        return pc.utf8_trim_whitespace(texts)

    def _choose(self, column: pa.ChunkedArray, name: str, example: str) -> str:
        """Return the decimal separator for a column's ambiguous cells, from the strongest evidence that there is."""
        separators = self._examine(column, name, _Evidence()).certain or self._evidence[name].certain
        if not separators:
            others = [evidence for other, evidence in self._evidence.items() if other not in self.degrees]
            # Coordinates are often pasted as text, so their points do not rule out a spreadsheet with decimal commas.
            unreliable = {"."} if self.has_semicolons else set()
            separators = (
                self._evidence[name].by_currency.union(*(evidence.certain for evidence in others))
                or set().union(*(evidence.by_currency for evidence in others))
                or set().union(*(evidence.certain for evidence in self._evidence.values())) - unreliable
            )

        if len(separators) == 1:
            return next(iter(separators))
        if not separators and "." in example and not self.has_semicolons:
            return "."

        values = example.replace(",", "."), example.replace(",", "").replace(".", "")
        raise TraceError(
            f"{self.origin}: column {name}: {example} could mean {' or '.join(values)}, and the other numbers do not"
            f" show which: {self.advice}"
        )

    @cached_property
    def _evidence(self) -> dict[str, _Evidence]:
        evidence: dict[str, _Evidence] = {}
        for table in self.batches():
            for name in self._list_columns(table):
                self._examine(table[name], name, evidence.setdefault(name, _Evidence()))
        return evidence

    def _examine(self, column: pa.ChunkedArray, name: str, evidence: _Evidence) -> _Evidence:
        """Add what a batch of a column implies to ``evidence``, and return it."""
        cells = pa.chunked_array([column.unique()])
        texts = self._strip(cells, name)
        is_ambiguous = pc.match_substring_regex(texts, AMBIGUOUS)
        for separator, other in OTHER.items():
            if pc.any(pc.and_not(_fits(texts, separator), _fits(texts, other))).as_py():
                evidence.certain.add(separator)

            # These cells are grouped by thousands if the decimal separator is ``separator``.
            is_grouped = pc.and_(is_ambiguous, pc.match_substring(texts, other))
            if name not in self.amounts or not pc.any(is_grouped).as_py():
                continue

            digits = get_currency_digits(self.currency)
            has_fraction = pc.any(pc.and_not(is_grouped, pc.ends_with(texts, "000"))).as_py()
            # Programs write three decimals for any currency, but only with a point and without a currency sign.
            is_typed = other == "," or pc.any(pc.and_(is_grouped, pc.not_equal(texts, cells))).as_py()
            if digits == 0 and has_fraction:
                evidence.certain.add(separator)
            elif digits < 3 and (is_typed or _suggests_grouping(self.currency)):
                evidence.by_currency.add(separator)
        return evidence


def _is_sign_of(currency: str, sign: str) -> bool:
    """Return whether a code or symbol can mean a currency. A symbol may start with the country, as in US$ or A$."""
    sign = unicodedata.normalize("NFKC", sign)
    prefix = f"(?:{currency[:2]}|{currency[0]})?"
    return bool(re.fullmatch(prefix + build_currency_pattern(currency), sign, re.IGNORECASE))


def _suggests_grouping(currency: str) -> bool:
    """Return whether a bare 980.000 is more likely to mean 980,000, as in rupiah, than 980, as in dollars or yen."""
    with suppress(UnknownLocaleError, ValueError):  # a code starts with its country, if it has one
        if get_decimal_symbol(Locale.parse(f"und_{currency[:2]}")) == ".":
            return False
    return not _has_coins(currency)


def _has_coins(currency: str) -> bool:
    """Return whether fractions of a currency are paid in cash. Prices in rupiah, for example, are whole numbers."""
    _, _, cash_digits, _ = get_global("currency_fractions").get(currency, (2, 0, 2, 0))
    return bool(cash_digits)


def _fits(texts: pa.ChunkedArray, separator: str) -> pa.ChunkedArray:
    return pc.match_substring_regex(texts, f"^[+-]?{NOTATIONS[separator]}$")


def _is_plain(column: pa.ChunkedArray) -> bool:
    with suppress(pa.ArrowInvalid):
        column.cast(pa.float64())
        return True
    return False
