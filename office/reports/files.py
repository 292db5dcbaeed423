"""Write reports as JSON, HTML or PDF, and verify report files against the event log.

Each file is stamped with the request that produced it, so the report can be reproduced later.
"""

import json
import re
from collections.abc import Iterator
from dataclasses import asdict, dataclass, replace
from typing import Any, Literal

from pydantic import TypeAdapter, ValidationError

from dispatcher.core.errors import InvalidField
from dispatcher.core.messages import require_unique_keys
from dispatcher.core.money import get_currency_digits
from dispatcher.languages import CODES
from office.reports.figures import is_small, to_local_time
from office.reports.layout.markup import render_html
from office.reports.layout.parts import Document
from office.reports.layout.pdf import render_pdf
from office.reports.pages.document import build_document
from office.reports.report import Report
from office.reports.request import Request

Format = Literal["json", "html", "pdf"]
MEDIA_TYPES: dict[Format, str] = {"html": "text/html", "pdf": "application/pdf", "json": "application/json"}
_STAMP = re.compile(rb"gig-report((?:,[a-z_]+=[\w.+-]+)+)")
_DECIMALS = 6

# --- Writing


def format_file_name(report: Report, form: Format, language: str) -> str:
    """Return a file name such as "evaluation-2027-01-01-2027-06-30-fr.pdf"."""
    first, last = report.evidence.days
    return f"{report.request.kind}-{first}-{last}-{language}.{form}"


def render_file(report: Report, form: Format, language: str) -> bytes:
    """Render a report in the given format and language. The output is byte-for-byte reproducible."""
    values = asdict(report.request) | {"language": language, "version": report.version}
    stamp = "".join(f",{name}={value}" for name, value in values.items() if value is not None)
    document = replace(build_document(report, language), keywords=f"gig-report{stamp}")

    if form == "json":
        return json.dumps(_to_json(report, document), indent=1, ensure_ascii=False).encode() + b"\n"
    if form == "pdf":
        return render_pdf(document)
    return render_html(document).encode()


def _to_json(report: Report, document: Document) -> Any:
    evidence = report.evidence
    currency = evidence.policy.currency_code

    sections = []
    for section in document.sections:
        blocks = [{"kind": type(block).__name__} | asdict(block) for block in section.blocks]
        sections.append({"title": section.title, "blocks": blocks})

    data = {
        "document": report.request.kind,
        "draft": True,
        "simulated": evidence.is_simulated,
        "stamp": document.keywords,
        "program_version": report.version,
        "market_id": evidence.market_id,
        "start_time": to_local_time(evidence, evidence.start_us),
        "end_time": to_local_time(evidence, evidence.end_us),
        "events": evidence.events,
        "inputs_sha256": evidence.digest(),
        "checkpoint": {"size": report.request.last_event, "root": report.checkpoint},
        "policy_versions": [stretch.policy.version for stretch in evidence.stretches],
        "currency_code": currency,
        "currency_digits": get_currency_digits(currency),
        "fewer_than_ten_people": is_small(evidence),
        "figures": asdict(report.figures) if report.figures else None,
        "text": sections,
    }

    # Round all floats, because the last digits of their sums may differ between machines.
    text = json.dumps(data, default=lambda time: time.isoformat())
    return json.loads(text, parse_float=lambda number: round(float(number), _DECIMALS))


# --- Verifying


@dataclass(frozen=True, slots=True)
class StampedFile:
    """A report file and the values parsed from its stamp."""

    content: bytes
    form: Format
    request: Request
    language: str
    version: str


def read_stamp(content: bytes) -> StampedFile:
    """Parse a report file's stamp, raising InvalidField if it is missing or invalid."""
    values = {}
    if match := _STAMP.search(content):
        pairs = match[1].decode().removeprefix(",").split(",")
        values = dict(pair.split("=") for pair in pairs)

    try:
        request = TypeAdapter(Request).validate_python(values)
    except ValidationError:
        request = None
    if request is None or not request.last_event or values.get("language") not in CODES or "version" not in values:
        raise InvalidField("file", "has no valid report stamp: use an unmodified file from `gig report`")

    form: Format = "html"
    if content.startswith(b"%PDF"):
        form = "pdf"
    elif content.lstrip().startswith(b"{"):
        form = "json"
    return StampedFile(content, form, request, values["language"], values["version"])


def find_differences(file: StampedFile, report: Report, figures_only: bool = False) -> list[str]:
    """Compare a file with the regenerated report, and return a message for each difference.

    HTML and PDF files must match byte for byte. JSON is compared value by value.

    Args:
        file: The file to verify.
        report: The report regenerated from the log for the file's request.
        figures_only: Whether to ignore the text and checkpoint when comparing JSON.
    """
    if report.request.last_event != file.request.last_event:
        return [f"the file covers {file.request.last_event} events, but the log has {report.request.last_event}"]

    expected = render_file(replace(report, version=file.version), file.form, file.language)
    if file.form != "json":
        if file.content == expected:
            return []
        return ["the file does not match the log; verify the JSON version for details"]

    try:
        claimed = json.loads(file.content, object_pairs_hook=require_unique_keys)
    except (ValueError, RecursionError) as error:
        return [f"the file is not valid JSON: {error}"]

    actual = json.loads(expected)
    if figures_only:
        claimed = claimed | {key: actual[key] for key in ("text", "checkpoint")}
    return list(_compare_json("", claimed, actual))


def _compare_json(path: str, claimed: Any, actual: Any) -> Iterator[str]:
    if isinstance(claimed, list) and isinstance(actual, list):
        claimed = dict(enumerate(claimed))
        actual = dict(enumerate(actual))

    if isinstance(claimed, dict) and isinstance(actual, dict):
        for key in claimed | actual:
            key_path = f"{path}.{key}".lstrip(".")
            if key in claimed and key in actual:
                yield from _compare_json(key_path, claimed[key], actual[key])
            elif key in claimed:
                yield f"{key_path}: is not in the regenerated report"
            else:
                yield f"{key_path}: is missing from the file"
    elif claimed != actual:
        yield f"{path}: the file has {claimed!r:.80}, the log gives {actual!r:.80}"
