"""Instances for tests: the busiest part of a recorded day, and a generated Cargo instance."""

import shutil
from pathlib import Path

# Crossings along each side of the generated Cargo instance, and metres between them.
SIDE = 12
BLOCK_M = 200


def busiest_part(day: Path, folder: Path, orders: int) -> Path:
    """Copy a recorded day to ``folder``, with only the busiest series of consecutive orders."""
    shutil.copytree(day, folder)
    path = folder / "orders.txt"
    heading, *rows = path.read_text("utf-8").splitlines(keepends=True)
    column = heading.split().index("placement_time")
    placed = sorted((float(row.split()[column]), number) for number, row in enumerate(rows))
    spans = [last - first for (first, _), (last, _) in zip(placed, placed[orders - 1 :], strict=False)]
    start = spans.index(min(spans))
    path.write_text(heading + "".join(rows[number] for _, number in placed[start : start + orders]), "utf-8")
    return folder


def write_cargo_instance(folder: Path, customers: int = 80) -> Path:
    """Write a Cargo instance: 12 x 12 crossings, six vehicles with three seats, 8 customers a minute."""
    place = {node: (-74 + node % SIDE * 0.00237, 40 + node // SIDE * 0.0018) for node in range(SIDE * SIDE)}
    pairs = [(node, node + 1) for node in place if node % SIDE < SIDE - 1]
    pairs += [(node, node + SIDE) for node in place if node < SIDE * (SIDE - 1)]
    rnet = (f"{i} {a} {b} {place[a][0]} {place[a][1]} {place[b][0]} {place[b][1]}" for i, (a, b) in enumerate(pairs))
    (folder / "taxis.rnet").write_text("\n".join(rnet))
    edges = "\n".join(f"{a} {b} {BLOCK_M}" for a, b in pairs)
    (folder / "taxis.edges").write_text(f"{len(place)} {len(pairs)}\n{edges}\n")
    rows = [f"{number} {number * 23} -1 -3 0 -1" for number in range(1, 7)]
    for number in range(customers):
        origin = number * 37 % 144
        destination = (number * 53 + 71) % 144
        early = number * 600 // 80
        blocks = abs(origin % SIDE - destination % SIDE) + abs(origin // SIDE - destination // SIDE)
        rows.append(f"{100 + number} {origin} {destination} 1 {early} {early + blocks * BLOCK_M // 10 + 360}")
    header = f"taxi-day\ntaxis TAXI\nVEHICLES 6\nCUSTOMERS {customers}\n\nID ORIGIN DEST Q EARLY LATE\n"
    path = folder / "day.instance"
    path.write_text(header + "\n".join(rows) + "\n")
    return path


FILES = {
    "restaurants.txt": "restaurant\tx\ty\nr1\t0\t0\nr2\t3200\t0\n",
    "couriers.txt": "courier\tx\ty\ton_time\toff_time\nc1\t0\t320\t0\t120\nc2\t3200\t320\t0\t60\n",
    "orders.txt": (
        "order\tx\ty\tplacement_time\trestaurant\tready_time\n"
        "o1\t0\t1600\t10\tr1\t20\no2\t3200\t1600\t12\tr2\t15\no3\t640\t0\t32\tr1\t40\no4\t640\t0\t119\tr1\t130\n"
    ),
    "instance_parameters.txt": (
        "meters_per_minute\tpickup service minutes\tdropoff service minutes\ttarget click-to-door\t"
        "maximum click-to-door\tpay per order\tguaranteed pay per hour\n320\t4\t4\t40\t90\t10\t15\n"
    ),
}


def cargo_policy(name: str) -> str:
    """Return the file of a policy in the study of pooled taxis, or else the name, which is that of a preset."""
    file = Path(__file__).parents[2] / "examples/studies/policies" / f"{name}.toml"
    return str(file) if file.exists() else name
