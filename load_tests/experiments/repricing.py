"""Reprice an event log for `gig counterfactual`, and write each courier's pay before and after."""

from pathlib import Path

import polars as pl

from dispatcher.core.times import timestamp_us
from dispatcher.log.files import read_log
from dispatcher.market.engine.market import Market
from dispatcher.market.repricing.replay import Repricing
from dispatcher.measures import Window
from gig.v1 import pb
from load_tests.experiments.reactions import SHORT_RUN_NOTE
from load_tests.experiments.report.figures import draw_pay_changes
from services.analysis.page import CaptionedChart, Page, Row, Section
from services.cli.output import show_progress
from services.cli.policy_preview import COURIER_COLUMNS, MIN_WORKED_S, list_courier_rows, summarise_preview
from services.runtime.process import rare_collections

METHOD = "The change only affects money, so the recorded work was repriced. No simulation or seeds were used."


def reprice_log(
    log: Path, current: pb.Policy, changed: pb.Policy, window: Window, event_count: int
) -> pb.PolicyPreview:
    """Reprice the amounts that were posted within the window."""
    repricing = Repricing(Market.new(), current, changed, window.start_us)
    with rare_collections(), show_progress("Repricing", event_count) as report:
        for event in read_log(log):
            if timestamp_us(event.time) > window.end_us:
                break
            repricing.add(event)
            report(event.sequence)
    return repricing.finish()


def build_earnings_table(preview: pb.PolicyPreview) -> pl.DataFrame:
    """Tabulate each courier's total and hourly pay before and after the change, in minor units, largest loss first."""
    amounts = ("before", "after", "difference")
    rows = [
        (row.courier_id, row.pay.before, row.pay.after, row.pay.after - row.pay.before, row.worked.seconds / 3600)
        for row in preview.couriers
    ]
    schema = pl.Schema({"courier_id": str, **{f"{name}_minor": int for name in amounts}, "hours": float})

    hours = pl.when(pl.col("hours") >= MIN_WORKED_S / 3600).then("hours")
    hourly = [(pl.col(f"{name}_minor") / hours).alias(f"{name}_per_hour_minor") for name in amounts]
    return pl.DataFrame(rows, schema, orient="row").with_columns(hourly)


def build_repricing_page(preview: pb.PolicyPreview, change: str, is_simulated: bool) -> Page:
    """Build the repricing report page. ``change`` describes the policy change as the user specified it."""
    figure = draw_pay_changes(build_earnings_table(preview), preview.currency_code)
    rows = [Row(cells) for cells in list_courier_rows(preview)]
    return Page(
        title="Who would have gained or lost",
        lead=f"{METHOD} The log itself comes from a simulated market." if is_simulated else METHOD,
        facts=[("Change", change), *summarise_preview(preview)],
        charts=[CaptionedChart("Change in pay per courier", SHORT_RUN_NOTE, figure)],
        sections=[Section("All couriers", "Pay excludes tips and reimbursed expenses.", COURIER_COLUMNS, rows)],
        is_simulated=is_simulated,
    )
