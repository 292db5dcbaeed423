"""Data that released versions have written, in a folder for each version. Never record it again.

Each server ran in the year 2100, so a server continues from the last event whatever today's date is.

- database.sql.gz and files.zip: a data directory, as the output of pg_dump and its other files.
- expected.json and receipt.json: what that server reported, and Bo's receipt.
- backup.zip: the folder that the same version's `gig backup` wrote from that data directory.

In 0.3.0, Bo has done two jobs, and Wes one by the hour. Cy has a job in progress, Rae has reserved one, and one is
queued. converted.sql.gz, converted.json and accounts.log.gz are a database and a log that 0.3.0 converted from an
earlier form.

In 0.4.0, the snapshot contains a corrected job of Bo, Ann's hidden rating of Bo with a comment, a held toll of Di,
Cy's open ride, and idempotency keys. Bo's hidden rating of Ann and a tip follow the snapshot.

In 0.5.0, ten couriers have driven in slow traffic, so the snapshot contains learned ETAs and a traffic factor of about
1.4. Pay per km has fallen from $1.10 to $1.00, and $1.25 is announced for the next day. Two rides, Cy's open ride and a
tip follow the snapshot. The stored audit has too little data for any of its six tests, and report.json is an evaluation
that covers the pay cut. "next_ride" in expected.json has the ETAs of a ride placed at the time of the last event.

In 0.6.0, most of 41 cars are busy, so the `rides` preset has narrowed the pickup radius and kept two rides from Di. Bo
has done two rides, and Ann got $2.50 back for the first. Rae took a ride from the station, where Flo and Gus are still
queuing. Cy's open ride and a tip follow the snapshot.

In 0.7.0, four deliveries have doors at 1, 2 and 4 km with $1, $2 and $35 to collect, cost $4 and $2 a km, and pay $3
and $1.50 a km. The desk completed Bo's. Two of Ed's were called off at the pickup, and he has returned one. Cy's was
handed over to Di at 1.5 km. Cy's late report of the first door follows the snapshot, and waits for the desk.

0.7.0 also wrote policy.toml (`gig init`), trace.zip (`gig trace generate`: 12 rides and 3 couriers) and map.zip (`gig
travel roads` for cars, on ``StreetMap().grid(3)``).

In 0.8.0, a job pays $3 and $1 a km, with a per-job floor of $36 an hour and $0.50 a km from acceptance. The floor
topped up Bo's ride and both of Di's overlapping deliveries, but not Ed's ride, which failed after 15 min, or Gus's,
which was cancelled after 11 min. Flo has completed one of two overlapping deliveries. There is a safety report about Bo
(pending), Di (dismissed), Gus (confirmed) and Ed (confirmed, with an open appeal). The pickup of Cy's open ride and a
tip follow the snapshot. "tracking_secret" in expected.json is from the tracking link for that ride, and "ratings" omits
Bo, because a pending report need not stay visible. The stored audit has too little data for any of its tests.

0.8.0 also wrote events.log.gz (`gig log export` for that market), policy.toml and gig.toml (`gig init` for another
market) and trace.zip (`gig trace convert`). The trace comes from five synthetic TLC high-volume records of two
companies, in which the third and fourth are a shared ride. 0.8.0 stored neither the company nor the sharing flags. Its
prepared maps have the same format as those of 0.7.0.

0.9.0 has the same pay and floor. Times are minutes after Bo accepted a ride, which was topped up. Cy accepted a 2 km
ride from 1 km away at 12, picked up at 16, and was on the way during an outage from 18 to 48. Di and Flo each accepted
deliveries at 48 and 50, and collected both at 52. Di's are open (2 and 3 km). Flo completed the younger one (1 km) at
58, which deferred its time to the open one (3 km). Ed accepted and picked up a 2 km ride at 48, and contact was lost
from 50. Gus has been idle and silent since 48, under a silence limit of 2 h. The webhook "books" was paused by an HTTP
410 for Cy's ride. The snapshot contains the state at 61. A restart and a tip for Bo follow it, and the log ends at 62.

0.9.0 also wrote events.log.gz (`gig log export` for that market) and trace.zip (`gig trace convert`, from four
synthetic TLC high-volume records with companies and flags). policy.toml, gig.toml and map.zip are from `gig init` for
another market, on ``StreetMap().grid(3)``. In that market's log, map.log.gz, a `no_entry` zone for cars covers the
central junction. Cy has picked up a ride from (1, 0) to (1, 2), which was priced straight through the zone.

From 0.5.0 on, backup-folders.txt contained an absolute path, so it was removed from the archives and the manifests.
"""

import gzip
from pathlib import Path

import asyncpg

V0_3_0 = Path(__file__).with_name("0.3.0")
V0_4_0 = Path(__file__).with_name("0.4.0")
V0_5_0 = Path(__file__).with_name("0.5.0")
V0_6_0 = Path(__file__).with_name("0.6.0")
V0_7_0 = Path(__file__).with_name("0.7.0")
V0_8_0 = Path(__file__).with_name("0.8.0")
V0_9_0 = Path(__file__).with_name("0.9.0")


async def load_dump(connection: asyncpg.Connection, path: Path) -> None:
    """Fill an empty database from the compressed output of pg_dump."""
    await connection.execute(gzip.decompress(path.read_bytes()).decode())
