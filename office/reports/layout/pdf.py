"""Render a document as an A4 PDF. The output is byte-for-byte reproducible."""

from collections.abc import Iterable, Iterator
from functools import cache
from io import BytesIO
from xml.sax.saxutils import escape

from babel import Locale
from reportlab.graphics.shapes import Drawing, Rect
from reportlab.lib.colors import HexColor
from reportlab.lib.enums import TA_RIGHT
from reportlab.lib.pagesizes import A4
from reportlab.lib.styles import ParagraphStyle
from reportlab.lib.utils import simpleSplit
from reportlab.pdfbase.pdfmetrics import registerFont, stringWidth
from reportlab.pdfbase.ttfonts import TTFont
from reportlab.pdfgen.canvas import Canvas
from reportlab.platypus import CondPageBreak, Flowable, LongTable, Paragraph, SimpleDocTemplate, Table

from dispatcher.languages import CODES
from office.reports.layout.parts import Alert, Bars, Blank, Block, Bullets, Document, TableBlock, Text, Tiles

# These fonts ship with ReportLab. They are embedded, so they look the same in every viewer.
_PLAIN = "Vera"
_BOLD = "VeraBd"

# Dimensions are in points. ReportLab's frames add 6 points of padding on each side.
_MARGIN = 42
_WIDTH = A4[0] - 2 * _MARGIN - 12
_CELL_SIZE = 7.5
_CELL_PADDING = 4

_SPACE = "\N{NO-BREAK SPACE}"
_ALERT_INK = "#8a3b00"
_ALERT_PAPER = "#fff3dc"
_QUIET = "#55606e"
_CARD = "#f1f3f5"
_ACCENT = "#0f5fa8"

# The cell range that covers an entire table.
_ALL_CELLS = (0, 0), (-1, -1)
_PADDING = (
    ("LEFTPADDING", *_ALL_CELLS, _CELL_PADDING),
    ("RIGHTPADDING", *_ALL_CELLS, _CELL_PADDING),
    ("TOPPADDING", *_ALL_CELLS, 2),
    ("BOTTOMPADDING", *_ALL_CELLS, 2),
)


def render_pdf(document: Document) -> bytes:
    """Render a document as a PDF, with the title, subtitle, page number and alert on every page."""
    story = [_paragraph(document.title, _BOLD, 20), _paragraph(document.subtitle, _PLAIN, 9)]
    for section in document.sections:
        story += [CondPageBreak(130), _paragraph(section.title, _BOLD, 13, spaceBefore=16)]
        story += [flowable for block in section.blocks for flowable in _to_flowables(block)]

    def draw_margins(canvas: Canvas, _template: SimpleDocTemplate) -> None:
        canvas.setFont(_PLAIN, 7)
        canvas.drawString(_MARGIN + 6, 28, _to_drawable(f"{document.title} · {document.subtitle}"))
        canvas.drawRightString(A4[0] - _MARGIN - 6, 28, str(canvas.getPageNumber()))

        canvas.setFont(_BOLD, 7)
        canvas.setFillColor(_ALERT_INK)
        for index, line in enumerate(simpleSplit(_to_drawable(document.alert), _BOLD, 7, _WIDTH)):
            canvas.drawString(_MARGIN + 6, A4[1] - 30 - 9 * index, line)

    file = BytesIO()
    sides = dict.fromkeys(("leftMargin", "rightMargin", "topMargin", "bottomMargin"), _MARGIN)
    metadata = {"title": document.title, "author": "", "keywords": document.keywords, "lang": document.language}
    template = SimpleDocTemplate(file, pagesize=A4, invariant=True, **metadata, **sides)
    template.build(story, onFirstPage=draw_margins, onLaterPages=draw_margins)
    return file.getvalue()


@cache
def _load_glyphs() -> frozenset[str]:
    """Register the fonts and return the characters that they support."""
    fonts = [TTFont(name, f"{name}.ttf") for name in (_PLAIN, _BOLD)]
    for font in fonts:
        registerFont(font)
    return frozenset(map(chr, fonts[0].face.charToGlyph))


def _to_drawable(text: str) -> str:
    """Replace characters that the fonts do not support.

    "₹12" becomes "INR 12", and the narrow spaces in French numbers become no-break spaces.
    """
    glyphs = _load_glyphs()
    if glyphs.issuperset(text):
        return text

    characters = list(text)
    for index, character in enumerate(text):
        if character not in glyphs:
            following = text[index + 1 : index + 2]
            characters[index] = _find_replacement(character, before_digit=following.isdigit())
    return "".join(characters)


@cache
def _find_replacement(character: str, before_digit: bool) -> str:
    if character.isspace():
        return _SPACE

    for language in CODES:
        for code, sign in Locale(language).currency_symbols.items():
            if sign == character:
                return f"{code}{_SPACE}" if before_digit else str(code)
    return "?"


def _paragraph(text: str, font: str, size: float, bullet: str | None = None, /, **style: object) -> Paragraph:
    attributes = {"fontName": font, "fontSize": size, "leading": size * 1.4, "spaceAfter": 5} | style
    return Paragraph(escape(_to_drawable(text)), ParagraphStyle("text", bulletFontName=font, **attributes), bullet)


def _to_flowables(block: Block) -> Iterator[Flowable]:
    match block:
        case Text():
            yield _paragraph(block.text, _PLAIN, 8.5)
        case Alert():
            frame = {"borderColor": _ALERT_INK, "borderWidth": 1, "borderPadding": 6, "backColor": _ALERT_PAPER}
            yield _paragraph(block.text, _BOLD, 9, spaceBefore=12, spaceAfter=14, leftIndent=6, rightIndent=6, **frame)
        case Bullets():
            for item in block.items:
                yield _paragraph(item, _PLAIN, 8.5, "•", leftIndent=12, bulletFontSize=8.5, spaceAfter=3)
        case Blank():
            prompt = [_paragraph(block.label, _BOLD, 7.5, spaceAfter=1), _paragraph(block.text, _PLAIN, 8.5)]
            style = [("BOX", *_ALL_CELLS, 0.7, _QUIET, None, (2, 2)), ("BOTTOMPADDING", *_ALL_CELLS, 44)]
            yield Table([[prompt]], [_WIDTH], style=style, spaceBefore=4, spaceAfter=6)
        case Tiles():
            yield _draw_tiles(block)
        case TableBlock():
            yield from _draw_title(block.title)
            yield _draw_table(block)
        case Bars():
            yield from _draw_title(block.title)
            yield _draw_bars(block)


def _draw_title(text: str) -> Iterator[Flowable]:
    yield CondPageBreak(90)
    if text:
        yield _paragraph(text, _BOLD, 9.5, spaceBefore=8)


def _draw_tiles(tiles: Tiles) -> Table:
    cells = [
        [_paragraph(value, _BOLD, 11, spaceAfter=1), _paragraph(label, _PLAIN, 7.5, textColor=_QUIET)]
        for label, value in tiles.figures
    ]
    # Use four tiles per row, or three if that fills the last row better.
    columns = min(len(cells), 3 if len(cells) in (5, 6, 9) else 4)
    rows = [cells[start : start + columns] for start in range(0, len(cells), columns)]

    style = [
        ("VALIGN", *_ALL_CELLS, "TOP"),
        ("GRID", *_ALL_CELLS, 3, "#ffffff"),
        ("TOPPADDING", *_ALL_CELLS, 7),
        ("BOTTOMPADDING", *_ALL_CELLS, 7),
    ]
    for index in range(len(cells)):
        row, column = divmod(index, columns)
        style.append(("BACKGROUND", (column, row), (column, row), _CARD))

    return Table(rows, [_WIDTH / columns] * columns, style=style, spaceAfter=8)


def _draw_bars(chart: Bars) -> Table:
    """Draw each bar's total, between its label and its text."""
    label_width = 0.42 * _WIDTH
    bar_width = 0.42 * _WIDTH
    text_width = 0.16 * _WIDTH
    max_total = max(max(bar.total for bar in chart.bars), 0) or 1

    rows = []
    for bar in chart.bars:
        drawing = Drawing(bar_width, 9)
        length = bar_width * max(bar.total, 0) / max_total
        drawing.add(Rect(0, 0, length, 9, fillColor=HexColor(_ACCENT), strokeColor=None))
        label = _paragraph(bar.label, _PLAIN, _CELL_SIZE, spaceAfter=0)
        rows.append([label, drawing, _paragraph(bar.text, _PLAIN, _CELL_SIZE, spaceAfter=0, alignment=TA_RIGHT)])

    style = [("VALIGN", *_ALL_CELLS, "MIDDLE"), *_PADDING]
    return Table(rows, [label_width, bar_width, text_width], style=style, spaceAfter=8)


def _draw_table(table: TableBlock) -> LongTable:
    """Fit a table to the page, wrapping headings and text. Cells are strings because paragraphs are 10 times slower."""
    head = [_to_drawable(name) for name in table.head]
    rows = [[_to_drawable(cell) for cell in row] for row in table.rows]

    extents = []
    for column, name in enumerate(head):
        cells = {row[column] for row in rows}
        extents.append(_measure_column(name, cells, wraps=column in table.words))
    widths = _allocate_widths(extents)

    head = [_wrap(name, _BOLD, width) for name, width in zip(head, widths, strict=True)]
    for row in rows:
        for column in table.words:
            row[column] = _wrap(row[column], _PLAIN, widths[column])

    first_row = (0, 0), (-1, 0)
    style = [
        ("FONT", *_ALL_CELLS, _PLAIN, _CELL_SIZE, 9.5),
        ("FONT", *first_row, _BOLD, _CELL_SIZE, 9.5),
        ("VALIGN", *_ALL_CELLS, "TOP"),
        ("VALIGN", *first_row, "BOTTOM"),
        *_PADDING,
        *(("ALIGN", (column, 0), (column, -1), "RIGHT") for column in range(len(head)) if column not in table.words),
        ("LINEBELOW", *first_row, 0.7, "#333333"),
        ("ROWBACKGROUNDS", (0, 1), (-1, -1), ["#ffffff", _CARD]),
    ]
    return LongTable([head, *rows], widths, style=style, repeatRows=1, spaceAfter=8)


def _measure_column(name: str, cells: set[str], wraps: bool) -> tuple[float, float]:
    """Return a column's minimum width and its width without wrapping, in points."""

    def measure(bold: Iterable[str], plain: Iterable[str]) -> float:
        widths = [stringWidth(text, _BOLD, _CELL_SIZE) for text in bold]
        widths += [stringWidth(text, _PLAIN, _CELL_SIZE) for text in plain]
        return float(min(max(widths, default=0) + 2 * _CELL_PADDING + 1, _WIDTH))

    pieces = {word for cell in cells for word in cell.split()} if wraps else cells
    return measure(name.split(), pieces), measure([name], cells)


def _allocate_widths(extents: list[tuple[float, float]]) -> list[float]:
    """Divide the page width between columns. Narrow columns keep their full width, and the widest ones wrap."""
    full_widths = [full_width for _, full_width in extents]
    spare = _WIDTH - sum(full_widths)
    if spare >= 0:
        return [full_width + spare / len(extents) for full_width in full_widths]

    widths = [min_width for min_width, _ in extents]
    by_need = sorted(range(len(extents)), key=lambda column: full_widths[column] - widths[column])
    for done, column in enumerate(by_need):
        share = max(_WIDTH - sum(widths), 0) / (len(extents) - done)
        widths[column] = min(full_widths[column], widths[column] + share)
    return widths


def _wrap(text: str, font: str, width: float) -> str:
    inner_width = width - 2 * _CELL_PADDING
    if stringWidth(text, font, _CELL_SIZE) <= inner_width:
        return text
    return "\n".join(simpleSplit(text, font, _CELL_SIZE, inner_width))
