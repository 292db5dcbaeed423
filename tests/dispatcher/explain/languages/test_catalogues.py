"""Catalogues are complete, and follow their sources."""

from pathlib import Path

import pytest

from dispatcher.languages import Catalogue
from dispatcher.languages.extraction import find_catalogues, find_violations, update

HEADER = 'msgid ""\nmsgstr "Plural-Forms: nplurals=2; plural=(n > 1);\\n"\n\n'
JOBS = 'msgid "{count} job"\nmsgid_plural "{count} jobs"\nmsgstr[0] "{count} course"\nmsgstr[1] "{count} courses"\n'
HELLO = 'msgid "Hello, {name}"\nmsgstr "Bonjour, {name}"\n'


@pytest.fixture
def catalogue(tmp_path: Path) -> Catalogue:
    (tmp_path / "code.py").write_text('language.ngettext("{count} job", "{count} jobs", count)\n')
    (tmp_path / "page.html").write_text('{{ gettext("Hello, {name}", name=name) }}\n')
    (tmp_path / "sources.toml").write_text('"*.py" = "python"\n"*.html" = "jinja2"\n')
    for code in ("fr", "de"):
        (tmp_path / f"{code}.po").write_text(f"{HEADER}{JOBS}\n{HELLO}")
    return Catalogue(tmp_path)


def test_every_message_of_the_project_has_a_translation_with_its_placeholders_and_none_is_obsolete() -> None:
    assert [fault for one in find_catalogues() for fault in find_violations(one)] == []


def test_french_has_one_word_for_an_offer() -> None:
    about_offers = [
        message for one in find_catalogues() for message in one.read("fr") if "offer" in str(message.id).lower()
    ]
    assert about_offers
    assert [message.id for message in about_offers if "proposition" in str(message.string).lower()] == []


def test_an_updated_catalogue_translates_with_the_plural_rule_of_its_language(catalogue: Catalogue) -> None:
    update(catalogue)
    french = catalogue.language("fr")
    assert french.gettext("Hello, {name}", name="{Zoé}") == "Bonjour, {Zoé}"
    assert [french.ngettext("{count} job", "{count} jobs", count) for count in (0, 2)] == ["0 course", "2 courses"]
    assert catalogue.language("en").ngettext("{count} job", "{count} jobs", 0) == "0 jobs"
    assert list(find_violations(catalogue)) == []


@pytest.mark.parametrize(
    ("content", "fault"),
    [
        (JOBS, "has no translation"),
        (f"{JOBS}\n#, fuzzy\n{HELLO}", "has no translation"),
        (f"{JOBS}\n{HELLO.replace('Bonjour, {name}', 'Bonjour, {nom}')}", "mismatched placeholders"),
        (f'{JOBS}\n{HELLO}\nmsgid "Old"\nmsgstr "Vieux"\n', "obsolete"),
    ],
)
def test_a_wrong_translation_is_reported(catalogue: Catalogue, content: str, fault: str) -> None:
    catalogue.path("fr").write_text(HEADER + content)
    [found] = find_violations(catalogue)
    assert fault in found


def test_an_update_drops_obsolete_messages_and_adds_new_ones(catalogue: Catalogue) -> None:
    (catalogue.folder / "page.html").write_text('{{ gettext("Goodbye") }}\n')
    update(catalogue)
    assert [fault.split(": ")[1] for fault in find_violations(catalogue)] == ["'Goodbye' has no translation"] * 2


def test_an_unknown_language_is_refused(catalogue: Catalogue) -> None:
    with pytest.raises(ValueError, match="language must be one of en, fr, de, not 'es'"):
        catalogue.language("es")
