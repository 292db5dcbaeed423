"""`gig cluster demo` shows that a cluster loses no job when a worker is killed and a market moves."""

from __future__ import annotations

import json
import subprocess
import sys
from pathlib import Path


def test_the_demonstration_loses_no_job_and_no_call() -> None:
    gig = Path(sys.executable).with_name("gig")
    done = subprocess.run([gig, "cluster", "demo", "--seconds", "15", "--json"], capture_output=True, text=True)
    assert done.returncode == 0, done.stderr
    cities = json.loads(done.stdout)["cities"]
    assert set(cities) == {"paris", "lyon"}
    for seen in cities.values():
        assert seen["jobs"]
        assert (seen["lost"], seen["doubled"], seen["failed_calls"]) == (0, 0, 0)
