"""Models of behaviour are seeded, shared between policies, and recovered by fitting."""

from dataclasses import replace

import numpy as np
import pytest
from hypothesis import given
from hypothesis import strategies as st

from load_tests import random_streams
from load_tests.random_streams import RngStream
from load_tests.simulation.behaviour import choices, fitting, settings
from load_tests.simulation.behaviour.protocol import Accept, built_in_behaviour
from load_tests.simulation.behaviour.settings import Acceptance, Answer, Boarding, Legs, OutsideWork, Patience
from load_tests.traces.errors import TraceError
from load_tests.traces.reading import Trace

KEYS = st.integers(0, 2**40)


@given(seed=st.integers(0, 2**31), keys=st.lists(KEYS, min_size=1, max_size=20))
def test_single_and_batch_draws_are_equal(seed: int, keys: list[int]) -> None:
    many = random_streams.draw_many(seed, RngStream.PATIENCE, np.array(keys, np.int64))
    assert many.tolist() == [random_streams.draw(seed, RngStream.PATIENCE, key) for key in keys]


def test_draws_are_uniform_and_streams_are_independent() -> None:
    keys = np.arange(200_000)
    first = random_streams.draw_many(7, RngStream.PATIENCE, keys)
    second = random_streams.draw_many(7, RngStream.BOARDING, keys)
    assert np.abs(np.histogram(first, 20, (0, 1))[0] / keys.size - 0.05).max() < 0.003
    assert abs(np.corrcoef(first, second)[0, 1]) < 0.01
    assert abs(np.corrcoef(first[:-1], first[1:])[0, 1]) < 0.01


MODEL = Acceptance(model="logit", intercept=-0.5, pay_per_hour=0.05, pickup_minutes=-0.2, waited_minutes=0.04)
AMOUNT = st.floats(0, 200)


@given(pay=AMOUNT, more=AMOUNT, pickup=st.floats(0, 3000))
def test_a_courier_who_accepts_a_job_accepts_it_for_more_pay(pay: float, more: float, pickup: float) -> None:
    offer = Accept(courier=2, request=3, pay=pay, pickup_s=pickup, trip_s=600.0, waited_s=120.0, model=MODEL)
    assert built_in_behaviour(replace(offer, pay=pay + more)) >= built_in_behaviour(offer)


def test_the_fixed_preset_accepts_every_offer() -> None:
    fixed = settings.load("fixed")
    assert (
        built_in_behaviour(
            Accept(
                courier=2,
                request=3,
                pay=0.0,
                pickup_s=9999.0,
                trip_s=1.0,
                waited_s=0.0,
                model=fixed.couriers.acceptance,
            )
        )
        == 1
    )
    assert choices.draw_answer_delay_s(fixed.couriers.answer, 1, 2, 3) == 0.0
    assert np.isinf(choices.draw_patience_s(fixed.clients.patience, 1, 10))
    assert not choices.is_multi_homing(fixed.couriers.outside_work, 1, 2)
    assert choices.draw_stars(fixed, 1, 2, "ann", 3, 0.0) == 0


def test_fitting_recovers_the_acceptance_model() -> None:
    rng = np.random.default_rng(1)
    count = 20_000
    pay = rng.uniform(3, 30, count)
    pickup = rng.uniform(60, 1200, count)
    trip = rng.uniform(300, 1500, count)
    waited = rng.uniform(0, 1800, count)
    chances = [built_in_behaviour(Accept(2, 3, *row, MODEL)) for row in zip(pay, pickup, trip, waited, strict=True)]
    taken = (rng.random(count) < np.array(chances)).astype(float)
    inputs = np.column_stack([np.ones(count), pay / (pickup + trip) * 3600, pickup / 60, waited / 60])
    found = fitting.fit_logit(inputs, taken)
    # Standard errors from the Fisher information.
    variances = np.array(chances) * (1 - np.array(chances))
    errors = np.sqrt(np.diag(np.linalg.inv((inputs * variances[:, None]).T @ inputs)))
    truth = np.array([MODEL.intercept, MODEL.pay_per_hour, MODEL.pickup_minutes, MODEL.waited_minutes])
    assert (abs(found - truth) < 4 * errors).all()
    assert (errors < 0.2 * abs(truth) + 0.02).all()


def test_fitting_recovers_patience_although_most_clients_were_matched() -> None:
    patience = np.array([choices.draw_patience_s(Patience(scale_s=600.0, shape=1.5), 3, job) for job in range(20_000)])
    matched = np.random.default_rng(2).exponential(240.0, 20_000)
    shape, scale = fitting.fit_weibull(patience[patience < matched], matched[matched <= patience])
    assert shape == pytest.approx(1.5, rel=0.05)
    assert scale == pytest.approx(600.0, rel=0.05)


def test_delays_have_the_configured_median() -> None:
    delays = [
        choices.draw_answer_delay_s(Answer(median_s=5.0, sigma=0.5, silent_share=0.1), 1, 7, job)
        for job in range(20_000)
    ]
    known = [delay for delay in delays if delay is not None]
    assert len(known) / len(delays) == pytest.approx(0.9, abs=0.01)
    assert np.median(known) == pytest.approx(5.0, rel=0.03)
    boarding = [choices.draw_boarding_s(Boarding(median_s=45.0, sigma=0.7), 1, job) for job in range(20_000)]
    assert np.median(boarding) == pytest.approx(45.0, rel=0.03)


def test_outside_work_occurs_at_the_configured_rate() -> None:
    model = OutsideWork(share=1.0, per_idle_hour=2.0)
    waits = [choices.draw_outside_offer_s(model, 1, 5, period) for period in range(20_000)]
    assert np.mean(waits) == pytest.approx(1800.0, rel=0.03)


@pytest.mark.full
def test_a_fit_of_a_log_recovers_the_behaviour_that_made_it(log_trace: Trace) -> None:
    found = fitting.fit(log_trace)
    made = settings.load("lively").couriers
    assert found.couriers.answer.median_s == pytest.approx(made.answer.median_s, rel=0.2)
    assert found.clients.boarding.median_s == pytest.approx(45.0, rel=0.25)
    assert found.couriers.acceptance.model == "logit"


def test_a_trace_without_answers_keeps_the_preset_models(day: Trace) -> None:
    found = fitting.fit(day)
    fixed = settings.load("fixed")
    assert (found.couriers, found.clients) == (fixed.couriers, fixed.clients)


@pytest.mark.parametrize(
    ("text", "message"),
    [
        ('name = "x"\n[couriers.answer]\nsilent_share = 1.5', "couriers.answer.silent_share"),
        ('name = "x"\n[clients.ratings]\nstars = [1, 1, 0, 0, 0]', "clients.ratings"),
        ('name = "x"\n[couriers.patience]\nscale_s = 3', "couriers.patience"),
        ("name = ", "Invalid value"),
    ],
)
def test_an_invalid_parameter_is_named(text: str, message: str) -> None:
    with pytest.raises(TraceError, match=message):
        settings.parse(text, "mine.toml")


def test_uncertain_disturbs_ready_times_legs_and_answers_by_the_published_amounts() -> None:
    behaviour = settings.load("uncertain")
    count = 2000
    stated_us = [0, *[10**10] * count]
    ready_us = [
        choices.draw_ready_us(behaviour.clients.ready, 1, job, 10**9, at_us) for job, at_us in enumerate(stated_us)
    ]
    assert ready_us[0] == 0
    assert np.std(ready_us[1:]) == pytest.approx(300e6, rel=0.05)
    factors = [choices.draw_leg_factor(behaviour.couriers.legs, 1, job, 1, 0) for job in range(count)]
    assert np.std(np.log(factors)) == pytest.approx(0.25, rel=0.05)
    assert built_in_behaviour(
        Accept(courier=2, request=3, pay=5, pickup_s=60, trip_s=600, waited_s=0, model=behaviour.couriers.acceptance)
    ) == pytest.approx(0.8)


@pytest.mark.parametrize("sigma", [0.0, 0.2])
def test_a_speed_bias_sets_the_median_leg(sigma: float) -> None:
    factors = [choices.draw_leg_factor(Legs(median=1.2, sigma=sigma), 1, job, 1, 0) for job in range(1000)]
    assert np.median(factors) == pytest.approx(1.2, rel=0.03)
