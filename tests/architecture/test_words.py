"""No file uses a word that words.toml retires."""

from __future__ import annotations

import re
import subprocess
import tomllib
from collections.abc import Iterator
from pathlib import Path

ROOT = Path(__file__).parents[2]
WORDS = tomllib.loads(Path(__file__).with_name("words.toml").read_text("utf-8"))
RETIRED = {re.compile(rf"(?<![a-z])(?:{word})(?![a-z])"): word for word in WORDS["retired"]}
ANY_RETIRED = re.compile(rf"(?<![a-z])(?:{'|'.join(WORDS['retired'])})(?![a-z])")
ALLOWED = re.compile("|".join(re.escape(phrase.lower()) for phrase in WORDS["allowed"]))
# Files that list retired words on purpose.
LISTS = {"tests/architecture/test_words.py", "tests/architecture/words.toml"}


def tracked_texts() -> Iterator[tuple[str, str]]:
    """Yield the path and the text of each text file that the repository tracks."""
    listed = subprocess.run(["git", "ls-files", "-z"], cwd=ROOT, check=True, capture_output=True, text=True).stdout
    for name in listed.split("\0"):
        path = ROOT / name
        # A deleted file is listed until its deletion is staged.
        if not path.is_file() or name in LISTS:
            continue
        content = path.read_bytes()
        # Skip binary files, such as images and compressed logs.
        if b"\0" not in content:
            yield name, content.decode("utf-8")


def retired(text: str) -> Iterator[str]:
    """Yield each retired word of a text, with its line."""
    text = text.lower()
    # A search that begins with a letter is much faster than one that looks behind.
    present = {pattern: word for pattern, word in RETIRED.items() if re.search(word, text) and pattern.search(text)}
    if not present:
        return
    for number, line in enumerate(text.splitlines(), start=1):
        plain = ALLOWED.sub("", line)
        for pattern, word in present.items():
            if found := pattern.search(plain):
                yield f"{number}: {found[0]!r}, write {WORDS['retired'][word]!r}"


def test_no_retired_word_is_used() -> None:
    found = [f"{name}:{fault}" for name, text in tracked_texts() for fault in retired(text)]
    assert not found, "\n" + "\n".join(found)


def test_retired_words_are_found_in_sentences_and_in_names_but_not_where_they_are_allowed() -> None:
    assert list(retired("They were told.\nerror_told()")) == [
        "1: 'told', write 'report, notify, respond or redact'",
        "2: 'told', write 'report, notify, respond or redact'",
    ]
    assert list(retired("a stranger tolds --pings-per-second")) == []


def test_every_allowed_phrase_holds_a_retired_word() -> None:
    assert [phrase for phrase in WORDS["allowed"] if not ANY_RETIRED.search(phrase.lower())] == []
