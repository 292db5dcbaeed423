"""Queries shared by several panels. Each is a ratio of sums over the selected period or a sliding window."""

from services.metrics.boards.parts import growth, to_major_units

# Label selectors for pay lines, time phases and ratings.
EARNED = 'line!~"tip|expense"'
ENGAGED = 'phase!="P1"'
BY_CLIENTS = 'rater="client"'


def hourly_earnings(window: str, pay_lines: str = EARNED, phases: str = "") -> str:
    """Return a query for hourly pay, filtered by pay line and time phase. The default is earnings per online hour."""
    pay = growth("gig_pay_minor", window, pay_lines)
    seconds = growth("gig_courier_time_seconds", window, phases)
    return to_major_units(f"3600 * {pay} / {seconds}", window)


def per_online_hour(
    metric: str, window: str, selector: str = "", seconds: str = "gig_courier_time_seconds", by: str = ""
) -> str:
    """Return a query for the increase in an amount of money, per hour of the time total ``seconds``."""
    hourly = f"3600 * {growth(metric, window, selector, by)} / {growth(seconds, window, by=by)}"
    return to_major_units(hourly, window)


def unpaid_share(window: str, by: str = "") -> str:
    """Return a query for the share of online time that is unpaid."""
    return f"{growth('gig_unpaid_time_seconds', window, by=by)} / scalar({growth('gig_courier_time_seconds', window)})"


def out_of_contact_share(window: str) -> str:
    """Return a query for the idle time out of contact, relative to the time online."""
    return f"{growth('gig_out_of_contact_seconds', window)} / {growth('gig_courier_time_seconds', window)}"


def take_rate(window: str) -> str:
    """Return a query for the share of after-tax fares that the platform keeps."""
    return f"1 - {growth('gig_pay_minor', window, EARNED)} / ({growth('gig_net_fares_minor', window)} > 0)"


def per_job(metric: str, window: str) -> str:
    """Return a query for a total's increase per job placed."""
    return f"{growth(metric, window)} / {growth('gig_jobs_placed_total', window)}"


def mean_rating(window: str) -> str:
    """Return a query for the mean star rating given by clients."""
    counts = {stars: growth("gig_ratings_total", window, f'{BY_CLIENTS}, stars="{stars}"') for stars in range(1, 6)}
    all_stars = " + ".join(f"{stars} * {count}" for stars, count in counts.items())
    return f"({all_stars}) / {growth('gig_ratings_total', window, BY_CLIENTS)}"
