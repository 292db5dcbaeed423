"""Parse features from a GeoJSON FeatureCollection, Feature or bare geometry (RFC 7946)."""

import json
import re
from dataclasses import dataclass, field
from math import isinf
from typing import Any

import shapely

from geo.zones.documents import MAX_BYTES, ZoneError, format_size_error
from geo.zones.polygons import BuiltPolygons

GEOMETRIES = (
    "Point",
    "MultiPoint",
    "LineString",
    "MultiLineString",
    "Polygon",
    "MultiPolygon",
    "GeometryCollection",
)
# Matches the names used for WGS 84 in documents that predate RFC 7946.
WGS84_NAME = re.compile(r"(.*[:/])?(CRS84|OGC:2:84|EPSG[:/]([\d.]*[:/])?4326)", re.IGNORECASE)


@dataclass(frozen=True, slots=True)
class Feature:
    """A GeoJSON feature.

    Attributes:
        index: Its position in the document.
        identity: Its ``id`` member, or None.
    """

    index: int
    properties: dict[str, Any]
    geometry: object
    identity: object = None


@dataclass(frozen=True, slots=True)
class Document:
    """A parsed document.

    Attributes:
        json_violations: Maps feature indices to error messages about invalid JSON values.
        is_edited: Whether ``collection`` differs from ``text``.
    """

    text: str
    collection: dict[str, Any]
    features: list[Feature]
    json_violations: dict[int, str]
    is_edited: bool

    def with_polygons(self, built: BuiltPolygons) -> str:
        """Serialise the document as a FeatureCollection, substituting the repaired geometries from ``built``.

        Returns the original text if nothing has changed.
        """
        is_collection = self.collection["type"] == "FeatureCollection"
        if is_collection and not (built.repairs or self.is_edited or self.text.startswith("\ufeff")):
            return self.text

        collection = self.collection
        if not is_collection:
            collection = {"type": "FeatureCollection", "features": [_to_feature(self.collection)]}

        features = list(collection["features"])
        for index in built.repairs:
            geometry = json.loads(shapely.to_geojson(built.polygons[index]))
            features[index] = features[index] | {"geometry": geometry}

        collection = collection | {"features": features}
        document = json.dumps(collection, ensure_ascii=False, allow_nan=False, separators=(",", ":"))
        # A string truncated in the middle of an emoji cannot be encoded as UTF-8.
        return document.encode("utf-8", "replace").decode()


def read_features(text: str, checked: bool = True) -> Document:
    """Parse a GeoJSON document.

    Args:
        text: The document.
        checked: Whether to validate its size, coordinate system and JSON values. Documents from the event log have
            already been validated.

    Raises:
        ZoneError: The document is not GeoJSON or fails validation.
    """
    if checked:
        size = len(text.encode("utf-8", "surrogatepass"))
        if size > MAX_BYTES:
            raise ZoneError(format_size_error(size))

    json_violations = _JsonViolations()
    collection = _parse_json(text.removeprefix("\ufeff"), json_violations)
    if not isinstance(collection, dict) or collection.get("type") not in ("FeatureCollection", "Feature", *GEOMETRIES):
        raise ZoneError('the document must be GeoJSON: an object of type "FeatureCollection", "Feature" or "Polygon"')
    if checked:
        _check_reference_system(collection)

    if collection["type"] == "FeatureCollection":
        raw_features = collection.get("features")
        if not isinstance(raw_features, list):
            raise ZoneError('"features" must be a list')
    else:
        raw_features = [_to_feature(collection)]

    type_violations = [
        f'feature {index}: must be an object of type "Feature"'
        for index, feature in enumerate(raw_features)
        if not isinstance(feature, dict) or feature.get("type") != "Feature"
    ]
    if type_violations:
        raise ZoneError(*type_violations)

    features = [
        Feature(index, _get_properties(feature), feature.get("geometry"), feature.get("id"))
        for index, feature in enumerate(raw_features)
    ]
    violations = _group_by_feature(raw_features, json_violations) if checked else {}
    # The corrected document is what gets logged, so zones that are already in the log keep their names.
    renamed = [feature for feature in features if checked and _correct_name(feature.properties)]
    return Document(text, collection, features, violations, is_edited=bool(renamed))


def _correct_name(properties: dict[str, Any]) -> bool:
    """Use a property such as ``Name``, which map editors write, as a missing ``name``. Return whether there was one."""
    key = next((key for key in properties if key.lower() == "name" and properties[key]), None)
    if key is None or properties.get("name"):
        return False
    properties["name"] = properties.pop(key)
    return True


def _to_feature(document: dict[str, Any]) -> dict[str, Any]:
    """Wrap a bare geometry in a Feature, or return an existing Feature unchanged."""
    if document["type"] == "Feature":
        return document
    return {"type": "Feature", "properties": {}, "geometry": document}


def _get_properties(feature: dict[str, Any]) -> dict[str, Any]:
    properties = feature.get("properties")
    return properties if isinstance(properties, dict) else {}


def _check_reference_system(collection: dict[str, Any]) -> None:
    """Raise ZoneError if the document specifies a coordinate system other than WGS 84 degrees."""
    crs = collection.get("crs")
    properties = crs.get("properties") if isinstance(crs, dict) else None
    name = properties.get("name") if isinstance(properties, dict) else None
    if isinstance(name, str) and not WGS84_NAME.fullmatch(name):
        short_name = name[:60].encode("ascii", "backslashreplace").decode()
        raise ZoneError(f'"crs" specifies {short_name}: convert the document to WGS 84 degrees (RFC 7946, section 4)')


@dataclass(slots=True)
class _JsonViolations:
    """JSON parser hooks that record duplicate keys and invalid or oversized numbers."""

    entries: list[tuple[object, str]] = field(default_factory=list)

    def parse_object(self, pairs: list[tuple[str, Any]]) -> dict[str, Any]:
        value = dict(pairs)
        if len(value) < len(pairs):
            self.entries.append((value, "an object has the same key twice"))
        return value

    def parse_constant(self, name: str) -> float:
        value = float(name)
        self.entries.append((value, f"{name} is not a valid JSON number"))
        return value

    def parse_float(self, digits: str) -> float:
        value = float(digits)
        if isinf(value):
            self.entries.append((value, f"a number is too large: {digits[:20]}"))
        return value

    def parse_int(self, digits: str) -> Any:
        if len(digits) <= 400:
            return int(digits)

        value = float("inf")
        self.entries.append((value, f"a number has {len(digits)} digits"))
        return value


def _parse_json(text: str, json_violations: _JsonViolations) -> object:
    hooks: dict[str, Any] = {
        "object_pairs_hook": json_violations.parse_object,
        "parse_constant": json_violations.parse_constant,
        "parse_float": json_violations.parse_float,
    }

    try:
        try:
            return json.loads(text, **hooks)
        except json.JSONDecodeError:
            raise
        except ValueError:  # an integer exceeds Python's digit limit
            json_violations.entries.clear()
            return json.loads(text, parse_int=json_violations.parse_int, **hooks)
    except RecursionError as error:
        raise ZoneError("the JSON is nested too deeply") from error
    except ValueError as error:
        raise ZoneError(f"not JSON: {error}") from error


def _group_by_feature(features: list[dict[str, Any]], json_violations: _JsonViolations) -> dict[int, str]:
    """Group violations by feature index. Raises ZoneError if the only violations are outside the features."""
    if not json_violations.entries:
        return {}

    # Parser hooks cannot tell which feature a value belongs to, so walk each feature and match values by identity.
    by_value = {id(value): violation for value, violation in json_violations.entries}
    violations: dict[int, str] = {}
    for index, feature in enumerate(features):
        stack: list[object] = [feature]
        while stack:
            value = stack.pop()
            violation = by_value.pop(id(value), None)
            if violation is not None:
                violations.setdefault(index, violation)

            if isinstance(value, dict):
                stack += value.values()
            elif isinstance(value, list):
                stack += value

    if by_value and not violations:
        raise ZoneError(f"the document: {next(iter(by_value.values()))}")
    return violations
