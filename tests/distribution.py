"""How the tests are distributed over workers: in units that run on one worker, the longest first.

A unit is a module, so that what its tests share is set up once. The table names the exceptions (modules of a package
that share a fixture, single tests of a long module) and the units that take long.
"""

from pathlib import Path

from xdist.scheduler import LoadScopeScheduling

SYSTEM_TESTS = Path(__file__).with_name("system")
# Parametrized by page.
TUTORIALS = "tests/system/test_tutorials.py::test_every_command_and_every_piece_of_python_on_the_page_runs"
# Prefixes of node ids, and about how many seconds the tests with this prefix take.
UNITS = {
    # Modules of tests/system/api that are not named below share one server.
    "tests/system/api/": 130,
    "tests/system/clients/": 80,
    "tests/system/provider/": 40,
    "tests/system/processes/test_server_lifecycle.py": 40,
    "tests/system/test_fuzz.py": 40,
    "tests/system/faults/test_kill.py": 25,
    "tests/system/cluster/test_monitoring.py": 25,
    "tests/system/faults/test_router.py": 30,
    "tests/system/faults/test_processes.py": 20,
    "tests/system/research/test_load.py": 40,
    "tests/system/research/test_silent_load.py": 45,
    "tests/system/processes/test_solver_processes.py": 20,
    "tests/system/faults/test_personal_data.py": 20,
    "tests/system/faults/test_disk.py": 20,
    "tests/system/faults/test_ownership.py": 18,
    "tests/system/faults/test_clock.py": 15,
    "tests/system/cluster/test_damaged_market.py": 15,
    "tests/system/programs/test_new_market.py": 15,
    "tests/system/recovery/test_backup_restore.py": 30,
    "tests/system/api/limits/test_rate_limits.py": 12,
    "tests/system/api/limits/test_http_limits.py": 8,
    "tests/system/recovery/test_upgrade.py": 8,
    "tests/system/programs/test_address_search.py": 8,
    "tests/system/processes/test_memory_growth.py": 8,
    # Those of tests/system/pages share a browser, and those of its folder demo also a demonstration.
    "tests/system/pages/": 265,
    "tests/system/pages/demo/": 190,
    "tests/system/pages/test_courier_page.py": 220,
    "tests/system/pages/test_desk": 135,
    "tests/system/pages/test_stops.py": 110,
    "tests/system/pages/test_lost_responses.py": 95,
    "tests/system/pages/test_delivery_cooperative.py": 75,
    "tests/system/pages/test_orders.py": 60,
    "tests/system/pages/test_careful_forms.py": 60,
    "tests/system/pages/test_tariffs_and_series.py": 55,
    "tests/system/pages/test_taxi_cooperative.py": 55,
    "tests/system/pages/test_incident_handling.py": 50,
    "tests/system/pages/test_proofs.py": 50,
    "tests/system/pages/test_month.py": 45,
    "tests/system/pages/test_boards.py": 25,
    "tests/system/pages/test_empty_market.py": 25,
    "tests/system/pages/test_reassignments.py": 25,
    "tests/system/pages/test_policy_readers.py": 20,
    "tests/system/research/test_audit_study.py": 40,
    "tests/system/research/test_experiments.py": 50,
    "tests/system/research/test_courier_shortage.py": 35,
    "tests/system/metrics/test_dashboards.py": 25,
    "tests/system/metrics/test_query_accuracy.py": 10,
    f"{TUTORIALS}[docs/guides/audit.md]": 50,
    f"{TUTORIALS}[docs/guides/experiments.md]": 20,
    "tests/system/examples/test_examples.py": 45,
    "tests/system/feed/test_commands.py": 20,
    "tests/system/feed/test_processes.py": 15,
    "tests/system/research/test_server_cleanup.py": 7,
    # The tests of make test. Modules of a folder share logs, tables or the parsed source files.
    "tests/examples/test_studies.py": 10,
    "tests/services/backups/test_backups.py": 10,
    "tests/load_tests/simulation/test_reactions.py": 25,
    "tests/load_tests/simulation/": 40,
    "tests/load_tests/experiments/": 15,
    "tests/load_tests/traces/": 10,
    "tests/load_tests/api/": 5,
    "tests/services/audit/": 10,
    "tests/architecture/": 15,
    "tests/office/reports/": 13,
    "tests/dispatcher/measures/": 13,
    "tests/services/analysis/tables/": 7,
    "tests/services/worker/dispatch/test_replay_equivalence.py": 6,
    "tests/services/worker/privacy/test_idle_courier_positions.py": 6,
    "tests/services/worker/money/test_money_model.py": 6,
    "tests/load_tests/test_recorded_decisions.py": 5,
    "tests/dispatcher/market/engine/test_market_model.py": 3,
}


def unit_of(node_id: str) -> str:
    """Return the unit of a test: the longest prefix of its node id in the table, else its module."""
    return max((prefix for prefix in UNITS if node_id.startswith(prefix)), key=len, default=node_id.split("::")[0])


def longest_first(node_id: str) -> tuple[int, str]:
    """Return a sort key that keeps the tests of a unit together, and puts the longest unit first."""
    unit = unit_of(node_id)
    return -UNITS.get(unit, 0), unit


class UnitScheduling(LoadScopeScheduling):
    """Give each worker one unit after another, in the order of the collection."""

    def _split_scope(self, nodeid: str) -> str:
        return unit_of(nodeid)
