"""Map an identity provider's token claims to a person ID and roles."""

import hashlib
import re
import unicodedata
from base64 import b32encode
from collections.abc import Mapping
from typing import Any

from dispatcher.core.ids import PSEUDONYM
from dispatcher.core.roles import Role
from services.calls.caller import PERSON_ID, sort_by_precedence

# The audience and the role claim of tokens issued by `gig token`.
AUDIENCE = "gig-dispatch"
ROLE_CLAIM = "role"
# A derived ID starts with up to this many characters of the subject, and ends with 100 bits of the subject's hash.
READABLE_LENGTH = 40
HASH_LENGTH = 20
DERIVED_ID = re.compile(rf".*\.sub-[a-z2-7]{{{HASH_LENGTH}}}")


def subject_to_id(subject: str) -> str:
    """Map a token's subject (sub) to a person ID. Distinct subjects map to distinct IDs.

    A subject that is a valid ID is used as is. Any other is mapped to a derived ID, such as
    ``auth0-5f7c.sub-w4gq2kzvtn3c7yhd5xab``. So is a subject that looks like a derived ID or an erased person's
    pseudonym, so that nobody can claim someone else's ID. These IDs are stored in event logs: never change the mapping.
    """
    if PERSON_ID.fullmatch(subject) and not DERIVED_ID.fullmatch(subject) and not PSEUDONYM.fullmatch(subject):
        return subject

    digest = hashlib.sha256(subject.encode("utf-8", "surrogatepass")).digest()
    # Every Python version ships Unicode 3.2, so IDs stay stable across upgrades.
    letters = unicodedata.ucd_3_2_0.normalize("NFKD", subject[:READABLE_LENGTH]).encode("ascii", "ignore").decode()
    readable = "-".join(re.findall(r"[A-Za-z0-9_@]+", letters))[:READABLE_LENGTH] or "person"
    return f"{readable}.sub-{b32encode(digest).decode().lower()[:HASH_LENGTH]}"


def parse_roles(claims: Mapping[str, Any], path: str) -> tuple[Role, ...]:
    """Return the recognised roles in the claim at ``path``, in order of precedence.

    The claim is a space-separated string, a list of names, or an object keyed by name, in which a value of false
    denies the role. Names may have a leading slash, as group paths do.
    """
    value = _find_claim(claims, path)
    if isinstance(value, dict):
        names = [name for name, granted in value.items() if granted is not False]
    elif isinstance(value, str):
        names = value.split()
    elif isinstance(value, list):
        names = value
    else:
        names = []

    return sort_by_precedence({name.removeprefix("/") for name in names if isinstance(name, str)})


def _find_claim(claims: Any, path: str) -> Any:
    """Return the value at a dotted path such as ``realm_access.roles``, or None. Keys may themselves contain dots."""
    if not isinstance(claims, dict):
        return None
    if path in claims:
        return claims[path]

    for dot in re.finditer(r"\.", path):
        value = _find_claim(claims.get(path[: dot.start()]), path[dot.end() :])
        if value is not None:
            return value
    return None
