"""Name people in sentences, and remember whom a sentence names."""

from __future__ import annotations

from collections.abc import Iterable


class NamedPeople:
    """``ids``: the people who were named, in order. The log records that an operator has read about them."""

    def __init__(self) -> None:
        self.ids: dict[str, None] = {}

    def client(self, person_id: str) -> str:
        return self._named("client", person_id)

    def courier(self, person_id: str) -> str:
        return self._named("courier", person_id)

    def operator(self, person_id: str) -> str:
        return self._named("operator", person_id)

    def person(self, person_id: str) -> str:
        """Name somebody whose role does not matter. Never begin a sentence with it: a capital would change the id."""
        return self._named("", person_id)

    def persons(self, names: Iterable[str]) -> str:
        """Name several people whose roles do not matter."""
        return ", ".join(map(self.person, names)) or "somebody"

    def _named(self, role: str, person_id: str) -> str:
        if not person_id:
            return f"a {role}" if role else "somebody"
        self.ids[person_id] = None
        return f"{role} {person_id}".lstrip()
