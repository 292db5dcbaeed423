"""`gig policy` shows, compares and publishes the policies of a running server."""

import asyncio
import json
from datetime import datetime, timedelta
from importlib import resources
from unittest.mock import patch

import pytest
from typer.testing import CliRunner, Result

from dispatcher.log.store import open_pool
from gig.client import AsyncOperatorClient, Server
from gig.v1 import pb
from load_tests.load_generator.processes.server import ServerProcess
from services.cli.main import app
from tests.support.policies import STEADY_TRAVEL
from tests.support.previews import FLAT, store_rides
from tests.support.times import START
from tests.system.in_process import serving


async def run(*arguments: str, typed: str | None = None) -> Result:
    """Run the command in a thread, because its calls block."""
    return await asyncio.to_thread(CliRunner().invoke, app(), ["policy", *arguments], input=typed)


def at(server: ServerProcess) -> tuple[str, ...]:
    """Return the options for the server's address and for its development key."""
    return "--target", server.target, "--data-dir", str(server.data_dir)


async def test_the_policy_in_force_is_shown_as_a_document(server, oversight) -> None:
    outcome = await run("show", *at(server), "--markdown")
    version = (await oversight.GetPolicy(pb.GetPolicyRequest())).policy.version
    assert f"version {version}" in outcome.stdout
    assert "| `offers.time_to_answer` | 2 min 30 s |" in outcome.stdout
    as_json = json.loads((await run("show", *at(server), "--json")).stdout)
    assert as_json["currency_code"] == "USD"


async def test_a_policy_is_compared_with_the_one_in_force(server) -> None:
    outcome = await run("diff", "plain", *at(server), "--json")
    rows = {row["parameter"]: (row["before"], row["after"]) for row in json.loads(outcome.stdout)}
    assert rows["offers.time_to_answer"] == ("20 s", "2 min 30 s")
    assert "same" in (await run("diff", "plain", "plain")).stdout


async def test_a_policy_is_published_with_notice_and_announced_until_then(server, oversight) -> None:
    before = (await oversight.GetPolicy(pb.GetPolicyRequest())).policy

    dry = await run(
        "publish",
        "colorado",
        "--operator",
        "olu",
        "--target",
        server.target,
        "--data-dir",
        str(server.data_dir),
        "--dry-run",
    )
    assert "notice_period" in dry.stdout

    published = await run(
        "publish",
        "colorado",
        "--operator",
        "olu",
        "--target",
        server.target,
        "--data-dir",
        str(server.data_dir),
        "--notice",
        "30",
        "--overwrite",
    )
    assert published.exit_code == 0, published.stderr
    assert "takes effect at" in published.stdout

    now = await oversight.GetPolicy(pb.GetPolicyRequest())
    assert now.policy.version == before.version
    assert (now.announced.policy.name, now.announced.operator_id) == ("colorado", "olu")
    assert now.announced.effective_time.ToMicroseconds() > now.announced.announce_time.ToMicroseconds()


async def test_a_policy_takes_effect_after_the_promised_notice_or_after_a_longer_one(postgres) -> None:
    async with serving(postgres) as server:
        # The first policy promises no notice, the second one 14 days.
        for name, asked, days in (
            ("colorado", "0", 0),
            ("plain", "0", 14),
            ("plain", "3", 14),
            ("plain", "14", 14),
            ("plain", "15", 15),
        ):
            published = await run("publish", name, "--operator", "olu", *at(server), "--notice", asked, "--json")
            assert published.exit_code == 0, published.stderr
            moment = datetime.fromisoformat(json.loads(published.stdout)["effective_time"])
            assert moment - START == pytest.approx(timedelta(days=days), abs=timedelta(minutes=5))


async def test_a_pay_cut_is_previewed_and_needs_confirmation_at_a_terminal(pool, postgres, tmp_path) -> None:
    file = tmp_path / "cut.toml"
    file.write_text(FLAT.format(pay=900), "utf-8")
    async with serving(postgres, database_url=postgres.dsn, market=(await store_rides(pool),)) as server:
        command = ("publish", str(file), "--operator", "olu", *at(server))
        with patch("services.cli.operate.policy.sys") as system:
            system.stdin.isatty.return_value = True
            declined = await run(*command, typed="n\n")
            as_json = await run(*command, "--json")

    assert (declined.exit_code, "nothing was published" in declined.stderr) == (1, True)
    for text in ("2 of 2 (100 %)", "$30.00 before, $27.00 after (-$3.00)", "-$2.00", "short-run"):
        assert text in declined.stdout
    assert json.loads(as_json.stdout)["preview"]["couriers"][0]["pay"] == {"before": "2000", "after": "1800"}


async def test_a_market_without_jobs_asks_too_and_warns_of_unpaid_work(postgres, tmp_path) -> None:
    file = tmp_path / "unpaid.toml"
    file.write_text(FLAT.format(pay=0), "utf-8")
    async with serving(postgres) as server:
        command = ("publish", str(file), "--operator", "olu", *at(server))
        with patch("services.cli.operate.policy.sys") as system:
            system.stdin.isatty.return_value = True
            declined = await run(*command, typed="n\n")
            forced = await run(*command, "--yes")

    assert (declined.exit_code, forced.exit_code) == (1, 0)
    assert "would earn nothing" in declined.stderr
    assert "Example trips" in declined.stdout
    assert "pays[" not in declined.stdout


async def test_a_preset_resets_the_pay_of_a_market_only_with_overwrite(postgres, tmp_path) -> None:
    file = tmp_path / "policy.toml"
    file.write_text(FLAT.format(pay=900), "utf-8")
    async with serving(postgres, policy=str(file)) as server:
        command = ("publish", "nyc-tlc", "--operator", "olu", *at(server))
        refused = await run(*command)
        kept = json.loads((await run("show", *at(server), "--json")).stdout)
        forced = await run(*command, "--overwrite")

    assert (refused.exit_code, forced.exit_code) == (1, 0)
    assert "$9.00 per job in the market" in refused.stderr
    assert kept["pays"][0]["base"] == "900"


async def test_a_market_keeps_its_travel_model_until_a_file_states_another(postgres, tmp_path) -> None:
    file = tmp_path / "policy.toml"
    file.write_text(f'extends = "plain"\n{STEADY_TRAVEL}', "utf-8")
    async with serving(postgres, policy=str(file)) as server:
        file.write_text('extends = "plain"\ntravel.min_slow_legs = 4\n', "utf-8")
        for source in (str(file),), ("rides", "--overwrite"):
            kept = await run("publish", *source, "--operator", "olu", *at(server))
            assert (kept.exit_code, "travel model changes" in kept.stdout) == (0, False)
        line = json.loads((await run("show", *at(server), "--json")).stdout)["travel"]["straight_line"]
        assert line == {"circuity": 1.2, "speeds_mps": [5.5]}

        file.write_text('extends = "rides"\n[travel.straight_line]\ncircuity = 1.35\ndistance_exponent = 0.6', "utf-8")
        adopted = await run("publish", str(file), "--operator", "olu", *at(server), "--overwrite")

    for text in "Example trips", "20.25 km", "$56.35", "$48.27":
        assert text in adopted.stdout


async def test_a_market_keeps_its_time_zone_until_a_publication_names_another(postgres) -> None:
    async with serving(postgres, time_zone="Asia/Kathmandu") as server:
        for options, zone in (((), "Asia/Kathmandu"), (("--time-zone", "Europe/Paris"), "Europe/Paris")):
            published = await run("publish", "plain", "--operator", "olu", *at(server), *options)
            assert "UTC+05:45" in published.stdout
            assert json.loads((await run("show", *at(server), "--json")).stdout)["time_zone"] == zone


async def test_with_several_markets_a_command_names_one(postgres) -> None:
    async with serving(postgres, market=("paris", "lyon")) as server:
        unclear = await run("show", *at(server))
        assert (unclear.exit_code, "specify one" in unclear.stderr) == (2, True)
        published = await run("publish", "colorado", "--operator", "olu", *at(server), "--market", "lyon")
        assert published.exit_code == 0, published.stderr
        for market_id, name in {"paris": "plain", "lyon": "colorado"}.items():
            shown = await run("show", *at(server), "--market", market_id, "--json")
            assert json.loads(shown.stdout)["name"] == name


async def test_a_token_says_who_publishes(server) -> None:
    command = ("publish", "plain", "--dry-run", *at(server))
    assert "--operator is required" in (await run(*command)).stderr
    assert (await run(*command, "--token", server.wallet.token("operator", "olu"))).exit_code == 0


async def test_a_command_that_fails_prints_one_line(server, tmp_path) -> None:
    nobody = await run("show", "--target", "localhost:1")
    assert nobody.exit_code == 1
    assert "cannot reach a server" in nobody.stderr
    stranger = await run("show", "--target", server.target, "--data-dir", str(tmp_path))
    assert stranger.exit_code == 2
    assert f"the development key in {tmp_path}: set --data-dir to the server's" in stranger.stderr
    given = await run("show", *at(server), "--token", "x")
    assert "the token came from --token" in given.stderr
    unknown = await run("diff", "plainer", "plain")
    assert unknown.exit_code == 2
    assert "presets are" in unknown.stderr
    other = tmp_path / "yen.toml"
    other.write_text(
        resources.files("dispatcher.policy").joinpath("presets", "plain.toml").read_text("utf-8").replace("USD", "JPY"),
        "utf-8",
    )
    refused = await run("publish", str(other), "--operator", "olu", *at(server))
    assert refused.exit_code == 2
    assert "must stay the same" in refused.stderr
    assert refused.stderr.count("\n") == 1


async def test_a_file_undoes_changes_made_elsewhere_only_on_purpose(postgres, tmp_path) -> None:
    ours = tmp_path / "policy.toml"
    theirs = tmp_path / "other.toml"
    ours.write_text('extends = "plain"\n[employment]\nhourly_wage = 1500  # gross\n', "utf-8")
    theirs.write_text('extends = "plain"\ntax_basis_points = 810\nemployment.hourly_wage = 1500\n', "utf-8")

    async with serving(postgres) as server:

        async def publish(file, *options: str) -> Result:
            return await run("publish", str(file), "--operator", "olu", *at(server), *options)

        async def get_values() -> tuple[int, int]:
            shown = json.loads((await run("show", *at(server), "--json")).stdout)
            return shown.get("tax_basis_points", 0), int(shown["employment"]["hourly_wage"])

        await publish(ours, "--overwrite")
        await publish(theirs, "--overwrite")
        ours.write_text(ours.read_text("utf-8").replace("1500", "1600"), "utf-8")
        refused = await publish(ours)
        assert (refused.exit_code, await get_values()) == (1, (810, 1500))
        assert "tax_basis_points: 8.1 % in the market" in refused.stderr
        assert "--update" in refused.stderr

        await publish(ours, "--update")
        assert await get_values() == (810, 1600)
        assert "hourly_wage = 1600  # gross" in ours.read_text("utf-8")

        # A file can undo its own changes.
        ours.write_text(ours.read_text("utf-8").replace("1600", "1500"), "utf-8")
        await publish(ours)
        assert await get_values() == (810, 1500)


@pytest.mark.parametrize("path", ["same", "moved", "moved, history not indexed"])
async def test_an_update_publishes_nothing_if_both_sides_have_changed_a_parameter(postgres, tmp_path, path) -> None:
    file = tmp_path / "policy.toml"
    file.write_text('extends = "plain"\ntax_basis_points = 700\n', "utf-8")

    async with serving(postgres) as server:

        async def publish(*options: str) -> Result:
            return await run("publish", str(file), "--operator", "olu", *at(server), *options)

        token = server.wallet.token("operator", "olu")
        async with AsyncOperatorClient(Server(server.target), "olu", token) as desk:
            assert (await publish()).exit_code == 0
            edited = (await desk.policy()).policy
            edited.tax_basis_points = 887  # as in the first policy
            edited.employment.hourly_wage = 1500
            await desk.set_policy(edited)

            file.write_text(text := 'extends = "plain"\ntax_basis_points = 900\n', "utf-8")
            if path != "same":
                file = file.rename(tmp_path / "moved.toml")
            if path == "moved, history not indexed":
                await desk.call(pb.ComparePolicyRequest(file_id="any"))  # waits for the projections
                async with await open_pool(server.settings.database_url, size=1) as pool:
                    await pool.execute("DELETE FROM job_history")

            for options in ((), ("--update",), ("--update", "--dry-run")):
                rejected = await publish(*options)
                assert (rejected.exit_code, file.read_text("utf-8")) == (1, text)
                assert "tax_basis_points: 8.87 % in the market, 9 % in the file" in rejected.stderr
                assert "hourly_wage" not in rejected.stderr
                assert ("never been published from this path" in rejected.stderr) == (path != "same")
                assert "keeps the market's other changes" in rejected.stderr
            assert (await desk.policy()).policy.version == 3

            assert (await publish("--update", "--overwrite")).exit_code == 0
            published = (await desk.policy()).policy
            assert (published.tax_basis_points, published.employment.hourly_wage) == (900, 1500)
