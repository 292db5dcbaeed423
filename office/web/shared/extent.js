// Geographic shapes and their extent.

export const METRES_PER_DEGREE = 111_195;
const CIRCLE_POINTS = 48;

export const metresPerDegreeEast = (latitude) => METRES_PER_DEGREE * Math.cos((latitude * Math.PI) / 180);

/** Return the positions along a circle of ``metres`` around a position. */
export function circleAround({ latitude = 0, longitude = 0 }, metres) {
  return Array.from({ length: CIRCLE_POINTS + 1 }, (_, index) => {
    const angle = (2 * Math.PI * index) / CIRCLE_POINTS;
    return {
      latitude: latitude + (metres * Math.cos(angle)) / METRES_PER_DEGREE,
      longitude: longitude + (metres * Math.sin(angle)) / metresPerDegreeEast(latitude),
    };
  });
}

/** Return the rings of a GeoJSON geometry. A null geometry has no rings. */
export function ringsOf(geometry) {
  const { type, coordinates, geometries } = geometry ?? {};
  if (type === "GeometryCollection") return geometries.flatMap(ringsOf);
  return (type === "Polygon" ? [coordinates] : (coordinates ?? [])).flat().filter((ring) => ring.length);
}

// Spreading a large zone file into Math.min(...) would exceed the argument limit.
const least = (values) => values.reduce((a, b) => Math.min(a, b));
const most = (values) => values.reduce((a, b) => Math.max(a, b));

/** Return the rings' bounds as [[west, south], [east, north]], or null. East exceeds 180 across the antimeridian. */
export function extentOf(rings) {
  const points = rings.flat();
  if (!points.length) return null;
  const lats = points.map(([, lat]) => lat);
  const plain = points.map(([lng]) => lng);
  const around = plain.map((lng) => (lng < 0 ? lng + 360 : lng));
  const lngs = most(around) - least(around) < most(plain) - least(plain) ? around : plain;
  return [
    [least(lngs), least(lats)],
    [most(lngs), most(lats)],
  ];
}
