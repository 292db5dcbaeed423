"""The client of operators, and of the reviewers who decide about contests."""

from __future__ import annotations

from collections.abc import AsyncGenerator, Iterable, Sequence
from datetime import datetime, timedelta
from typing import Any

from gig.v1 import access_service_pb2 as access_pb
from gig.v1 import courier_service_pb2 as courier_pb
from gig.v1 import job_pb2 as job_pb
from gig.v1 import job_service_pb2 as job_service_pb
from gig.v1 import months_pb2 as months_pb
from gig.v1 import operations_lists_pb2 as lists_pb
from gig.v1 import operations_service_pb2 as operations_pb
from gig.v1 import oversight_service_pb2 as pb
from gig.v1 import pay_service_pb2 as pay_pb
from gig.v1 import people_service_pb2 as people_pb
from gig.v1 import policy_pb2 as policy_pb
from gig.v1 import rating_service_pb2 as rating_pb
from gig.v1 import transparency_service_pb2 as transparency_pb
from gig.v1 import types_pb2 as types_pb
from services.client.messages import AnyJob, job_id_of, new_request_id, timestamp, with_timestamps
from services.client.person import AsyncClient


class AsyncOperatorClient(AsyncClient):
    """Observes and governs a market. Reviewers use it to decide contests, and representatives to read measures.

    Example::

        async with AsyncOperatorClient("localhost:50051", "olu", token) as operator:
            async for item in operator.attention():
                print(item.sentence)
    """

    async def market(self) -> pb.MarketView:
        """Return counts and sums of the market."""
        return (await self._connection.call(self._connection.oversight.GetMarket, pb.GetMarketRequest())).market

    async def market_measures(self) -> transparency_pb.GetMarketMeasuresResponse:
        """Return the measures of the whole market; none until ten couriers have completed a job."""
        request = transparency_pb.GetMarketMeasuresRequest()
        return await self._connection.call(self._connection.transparency.GetMarketMeasures, request)

    def attention(
        self, kind: pb.AttentionKind = pb.ATTENTION_KIND_UNSPECIFIED
    ) -> AsyncGenerator[pb.AttentionItem, None]:
        """Yield what needs an operator's attention, the most urgent first. ``kind``: only items of this kind."""
        request = pb.ListAttentionRequest(kind=kind)
        return self._connection.items(self._connection.oversight.ListAttention, request, lambda page: page.items)

    async def forecast(
        self, area: str = "", *, service_level_percent: int | None = None, max_wait: timedelta | None = None
    ) -> pb.GetForecastResponse:
        """Return the expected jobs of each hour for a week, and the couriers that they need.

        ``area``: the only area to return. ``service_level_percent`` of the jobs get a courier within ``max_wait``; by
        default 90 % within 5 minutes. Raises NotFound for an unknown area.
        """
        request = pb.GetForecastRequest(area=area, service_level_percent=service_level_percent, max_wait=max_wait)
        return await self._connection.call(self._connection.oversight.GetForecast, request)

    async def set_policy(
        self, policy: policy_pb.Policy, effective: datetime | None = None, *, request_id: str = ""
    ) -> pb.SetPolicyResponse:
        """Announce a policy. ``effective``: when it takes effect; None for as soon as the notice period allows."""
        request = pb.SetPolicyRequest(
            request_id=request_id or new_request_id(),
            operator_id=self._person_id,
            policy=policy,
            effective_time=timestamp(effective, "effective"),
        )
        return await self._connection.call(self._connection.oversight.SetPolicy, request)

    async def set_zones(
        self, geojson: str, *, validate_only: bool = False, request_id: str = ""
    ) -> pb.SetZonesResponse:
        """Replace all zones. ``validate_only``: only describe the changes."""
        request = pb.SetZonesRequest(
            request_id=request_id or new_request_id(),
            operator_id=self._person_id,
            geojson=geojson,
            validate_only=validate_only,
        )
        return await self._connection.call(self._connection.oversight.SetZones, request)

    async def block(
        self, client_id: str, courier_id: str, reason: str, *, blocked: bool = True, request_id: str = ""
    ) -> None:
        """Keep a client and a courier apart, or allow matches between them again (``blocked=False``)."""
        request = pb.SetBlockRequest(
            request_id=request_id or new_request_id(),
            operator_id=self._person_id,
            client_id=client_id,
            courier_id=courier_id,
            blocked=blocked,
            reason=reason,
        )
        await self._connection.call(self._connection.oversight.SetBlock, request)

    async def quote_for(self, client_id: str, spec: job_pb.JobSpec) -> job_service_pb.Quote:
        """Return the price of a job for a client. Nothing is ordered."""
        request = job_service_pb.QuoteJobRequest(request_id=new_request_id(), client_id=client_id, spec=spec)
        return (await self._connection.call(self._connection.jobs.QuoteJob, request)).quote

    async def place_for(self, client_id: str, spec: job_pb.JobSpec, *, request_id: str = "") -> job_pb.Job:
        """Order a job for a client, at the present price."""
        request_id = request_id or new_request_id()
        request = job_service_pb.PlaceJobRequest(request_id=request_id, client_id=client_id, spec=spec)
        return (await self._connection.call(self._connection.jobs.PlaceJob, request)).job

    async def import_jobs(
        self,
        client_id: str,
        content: bytes,
        *,
        preview: bool = False,
        kind: types_pb.JobKind = types_pb.JOB_KIND_UNSPECIFIED,
    ) -> AsyncGenerator[job_service_pb.ImportJobsResponse, None]:
        """Place the orders of a CSV or XLSX file for a client, and yield the results page by page."""
        request = job_service_pb.ImportJobsRequest(
            request_id=new_request_id(), client_id=client_id, content=content, preview=preview, kind=kind
        )
        while True:
            yield (page := await self._connection.call(self._connection.jobs.ImportJobs, request))
            if not page.next_page_token:
                return
            request.page_token = page.next_page_token

    async def intervene(
        self, /, kind: transparency_pb.InterventionKind, reason: str, *, request_id: str = "", **details: Any
    ) -> operations_pb.InterveneResponse:
        """Intervene in one or more jobs or shifts, and return a result for each. A refusal is in its result.

        ``details``: the other fields of InterveneRequest, such as ``job_ids``, ``selection`` or ``preview``.

        Example::

            operator.intervene(INTERVENTION_KIND_CANCEL_JOB, "the shop is closed", job_ids=["job-1"], preview=True)
        """
        request = operations_pb.InterveneRequest(
            request_id=request_id or new_request_id(),
            operator_id=self._person_id,
            reason=reason,
            kind=kind,
            **with_timestamps(details),
        )
        return await self._connection.call(self._connection.operations.Intervene, request)

    async def report_ready(self, job: AnyJob, at: datetime | None = None, *, request_id: str = "") -> job_pb.Job:
        """Report for a shop that the goods of a delivery are ready, or that they will be ``at`` that time."""
        request = job_service_pb.ReportReadyRequest(
            request_id=request_id or new_request_id(),
            reporter_id=self._person_id,
            job_id=job_id_of(job),
            ready_time=timestamp(at, "at"),
        )
        return (await self._connection.call(self._connection.jobs.ReportReady, request)).job

    def open_accounts(self) -> AsyncGenerator[types_pb.AccountBalance, None]:
        """Yield the accounts whose balance is not 0, the oldest first."""
        request = operations_pb.ListOpenAccountsRequest()
        return self._connection.items(self._connection.operations.ListOpenAccounts, request, lambda page: page.accounts)

    async def account(
        self, person_id: str, since: datetime | None = None, until: datetime | None = None
    ) -> pay_pb.GetAccountResponse:
        """Return what a person owes or is owed now, and their transfers in a period."""
        request = pay_pb.GetAccountRequest(
            person_id=person_id, start_time=timestamp(since, "since"), end_time=timestamp(until, "until")
        )
        return await self._connection.call(self._connection.pay.GetAccount, request)

    async def settle_account(
        self,
        person_id: str,
        reference: str,
        reason: str,
        minor_units: int = 0,
        *,
        release: bool = False,
        request_id: str = "",
    ) -> operations_pb.SettleAccountResponse:
        """Record that a balance is paid, in either direction.

        ``reference``: the number of the payment. ``minor_units``: without a sign; 0 for the whole balance.
        ``release``: write the amount off instead; the reference may then be empty.
        """
        request = operations_pb.SettleAccountRequest(
            **self._act(reason, request_id),
            person_id=person_id,
            reference=reference,
            minor_units=minor_units,
            release=release,
        )
        return await self._connection.call(self._connection.operations.SettleAccount, request)

    async def month(self, month: str = "", person_id: str = "") -> months_pb.GetMonthResponse:
        """Return all periods of a month such as "2027-01", by default of this month and of everybody."""
        request = months_pb.GetMonthRequest(month=month, person_id=person_id, page_size=500)
        whole = page = await self._connection.call(self._connection.pay.GetMonth, request)
        while page.next_page_token:
            request.month, request.page_token = whole.month, page.next_page_token
            page = await self._connection.call(self._connection.pay.GetMonth, request)
            whole.periods.extend(page.periods)
        whole.next_page_token = ""
        return whole

    def month_lines(self, month: str = "", person_id: str = "") -> AsyncGenerator[months_pb.MonthLine, None]:
        """Yield the amounts of a month job by job."""
        request = months_pb.ListMonthLinesRequest(month=month, person_id=person_id)
        return self._connection.items(self._connection.pay.ListMonthLines, request, lambda page: page.lines)

    async def export_month(
        self, month: str = "", person_id: str = "", *, by_job: bool = False, decimal_comma: bool = False
    ) -> bytes:
        """Return a month as a CSV file. ``decimal_comma``: for French and German spreadsheets."""
        request = months_pb.ExportMonthRequest(
            month=month, person_id=person_id, by_job=by_job, decimal_comma=decimal_comma
        )
        parts: list[str] = []
        while request.page_token or not parts:
            page = await self._connection.call(self._connection.pay.ExportMonth, request)
            parts.append(page.csv)
            request.page_token = page.next_page_token
        return "".join(parts).encode()

    async def settle_month(
        self,
        month: str,
        periods: Iterable[months_pb.Period],
        reason: str,
        reference: str = "",
        part_minor_units: int = 0,
        *,
        release: bool = False,
        request_id: str = "",
    ) -> None:
        """Mark up to 500 periods of ``month()`` as settled. None is settled if one of them has changed since.

        ``part_minor_units``: settle only this much of each. ``release``: write the amounts off instead.
        """
        act: dict[str, Any] = self._act(reason, request_id)
        request = months_pb.SettleMonthRequest(**act, month=month, reference=reference, release=release)
        for period in periods:
            request.periods.add(
                person_id=period.person_id,
                account=period.account,
                open_minor_units=period.amounts.open,
                last_sequence=period.last_sequence,
                part_minor_units=part_minor_units,
            )
        await self._connection.call(self._connection.operations.SettleMonth, request)

    async def client_tariff(self, client_id: str) -> transparency_pb.ClientTariff:
        """Return a client's own tariff. It has no fares if those of the policy apply."""
        request = operations_pb.GetClientTariffRequest(client_id=client_id)
        return (await self._connection.call(self._connection.operations.GetClientTariff, request)).tariff

    async def set_client_tariff(
        self, client_id: str, fares: Iterable[policy_pb.Tariff], reason: str, *, request_id: str = ""
    ) -> transparency_pb.ClientTariff:
        """Replace a client's own fares for new jobs. Without any, the fares of the policy apply."""
        request = operations_pb.SetClientTariffRequest(
            **self._act(reason, request_id), client_id=client_id, fares=fares
        )
        return (await self._connection.call(self._connection.operations.SetClientTariff, request)).tariff

    async def admit(
        self, courier_id: str, documents: Iterable[courier_pb.CourierDocument], reason: str, *, request_id: str = ""
    ) -> courier_pb.Admission:
        """Record that a courier may work. ``documents``: all that you have checked; they replace earlier ones."""
        request = operations_pb.AdmitCourierRequest(
            **self._act(reason, request_id), courier_id=courier_id, documents=documents
        )
        return (await self._connection.call(self._connection.operations.AdmitCourier, request)).admission

    async def suspend_admission(self, courier_id: str, reason: str, *, request_id: str = "") -> str:
        """Ask a reviewer whether a courier may continue to work, and return the id of the review."""
        request = operations_pb.SuspendAdmissionRequest(**self._act(reason, request_id), courier_id=courier_id)
        return (await self._connection.call(self._connection.operations.SuspendAdmission, request)).review_id

    async def pause_intake(self, zone: str, until: datetime, reason: str, *, request_id: str = "") -> None:
        """Refuse new jobs with a pickup in a zone until a time. Clients read the reason."""
        request = operations_pb.PauseIntakeRequest(
            **self._act(reason, request_id), zone=zone, until_time=timestamp(until, "until")
        )
        await self._connection.call(self._connection.operations.PauseIntake, request)

    async def resume_intake(self, zone: str, reason: str, *, request_id: str = "") -> None:
        """End a pause of intake early."""
        request = operations_pb.ResumeIntakeRequest(**self._act(reason, request_id), zone=zone)
        await self._connection.call(self._connection.operations.ResumeIntake, request)

    async def invite(
        self, person_id: str, roles: Sequence[str], lifetime: timedelta | None = None, *, request_id: str = ""
    ) -> access_pb.InvitePersonResponse:
        """Return a link that signs one device in, once. ``lifetime``: how long it works; by default 3 days."""
        request = access_pb.InvitePersonRequest(
            request_id=request_id or new_request_id(),
            operator_id=self._person_id,
            person_id=person_id,
            roles=[roles] if isinstance(roles, str) else roles,
            lifetime=lifetime,
        )
        return await self._connection.call(self._connection.access.InvitePerson, request)

    async def profile(self, person_id: str) -> people_pb.Profile:
        """Return a person's name, phone number and usual pickup."""
        request = people_pb.GetProfileRequest(person_id=person_id)
        return (await self._connection.call(self._connection.people.GetProfile, request)).profile

    def profiles(self, role: str = "", text: str = "") -> AsyncGenerator[people_pb.Profile, None]:
        """Yield profiles by name. ``role``: client or courier. ``text``: parts of an id, name or phone number."""
        request = people_pb.ListProfilesRequest(role=role, text=text)
        return self._connection.items(self._connection.people.ListProfiles, request, lambda page: page.profiles)

    async def set_profile(
        self,
        person_id: str,
        *,
        display_name: str | None = None,
        phone: str | None = None,
        place: types_pb.Place | None = None,
        clear_place: bool = False,
        roles: Sequence[str] | None = None,
        employment_status: people_pb.EmploymentStatus | None = None,
        request_id: str = "",
    ) -> people_pb.Profile:
        """Change a profile. None leaves a field as it is, and an empty text or list removes it."""
        request = people_pb.SetProfileRequest(
            request_id=request_id or new_request_id(),
            person_id=person_id,
            display_name=display_name,
            phone=phone,
            place=place,
            clear_place=clear_place,
            roles=roles,
            clear_roles=roles is not None,
            employment_status=employment_status,
        )
        return (await self._connection.call(self._connection.people.SetProfile, request)).profile

    async def devices(self, person_id: str) -> list[access_pb.Device]:
        """Return a person's devices and open invitations."""
        request = access_pb.ListDevicesRequest(person_id=person_id)
        return list((await self._connection.call(self._connection.access.ListDevices, request)).devices)

    async def sign_out(self, person_id: str, device_id: str = "", *, request_id: str = "") -> list[access_pb.Device]:
        """Sign out a person everywhere in the market, or on one device. Return the known devices that have ended."""
        request = access_pb.SignOutRequest(
            request_id=request_id or new_request_id(),
            operator_id=self._person_id,
            person_id=person_id,
            device_id=device_id,
        )
        return list((await self._connection.call(self._connection.access.SignOut, request)).devices)

    async def client_limits(self, client_id: str) -> operations_pb.ClientLimitStatus:
        """Return the limits of a client, and how many open jobs they have."""
        request = operations_pb.GetClientLimitsRequest(client_id=client_id)
        return (await self._connection.call(self._connection.operations.GetClientLimits, request)).status

    async def set_client_limits(
        self, client_id: str, limits: policy_pb.ClientLimits, reason: str, *, request_id: str = ""
    ) -> operations_pb.ClientLimitStatus:
        """Set limits for a client, such as ``ClientLimits(open_jobs=500)``. The others stay as they are."""
        act: dict[str, Any] = self._act(reason, request_id)
        request = operations_pb.SetClientLimitsRequest(**act, client_id=client_id, limits=limits)
        return (await self._connection.call(self._connection.operations.SetClientLimits, request)).status

    async def reset_client_limits(
        self, client_id: str, reason: str, *, request_id: str = ""
    ) -> operations_pb.ClientLimitStatus:
        """Let the limits of the policy apply to a client again."""
        act: dict[str, Any] = self._act(reason, request_id)
        request = operations_pb.SetClientLimitsRequest(**act, client_id=client_id, reset_limits=True)
        return (await self._connection.call(self._connection.operations.SetClientLimits, request)).status

    def _act(self, reason: str, request_id: str) -> dict[str, str]:
        """Return the fields that all interventions have."""
        return {"request_id": request_id or new_request_id(), "operator_id": self._person_id, "reason": reason}

    # --- people and jobs

    def find_jobs(self, wanted: lists_pb.JobFilter | None = None) -> AsyncGenerator[job_pb.Job, None]:
        """Yield the jobs that meet all conditions: first those in progress, the most urgent first, then the others."""
        request = lists_pb.OperationsServiceListJobsRequest(filter=wanted)
        return self._connection.items(self._connection.operations.ListJobs, request, lambda page: page.jobs)

    def find_couriers(
        self, wanted: lists_pb.CourierFilter | None = None
    ) -> AsyncGenerator[lists_pb.ListedCourier, None]:
        """Yield the couriers who meet all conditions: first those online, the newest shift first, then the others."""
        request = lists_pb.ListCouriersRequest(filter=wanted)
        return self._connection.items(self._connection.operations.ListCouriers, request, lambda page: page.couriers)

    def history_of_job(self, job: AnyJob) -> AsyncGenerator[lists_pb.TimelineEntry, None]:
        """Yield what happened to a job, the newest first."""
        request = lists_pb.GetTimelineRequest(job_id=job_id_of(job))
        return self._connection.items(self._connection.operations.GetTimeline, request, lambda page: page.entries)

    def history_of_courier(self, courier_id: str) -> AsyncGenerator[lists_pb.TimelineEntry, None]:
        """Yield what happened to a courier, the newest first."""
        request = lists_pb.GetTimelineRequest(courier_id=courier_id)
        return self._connection.items(self._connection.operations.GetTimeline, request, lambda page: page.entries)

    async def courier(self, courier_id: str) -> courier_pb.GetCourierResponse:
        """Return a courier's state, plan, offer and jobs."""
        request = courier_pb.GetCourierRequest(courier_id=courier_id)
        return await self._connection.call(self._connection.couriers.GetCourier, request)

    async def job(self, job: AnyJob) -> job_pb.Job:
        """Return a job as it is now."""
        request = job_service_pb.GetJobRequest(job_id=job_id_of(job))
        return (await self._connection.call(self._connection.jobs.GetJob, request)).job

    async def tracking_link(self, job: AnyJob) -> str:
        """Return a link with which the person at the drop-off follows a job, without a token."""
        request = job_service_pb.GetTrackingLinkRequest(job_id=job_id_of(job))
        return (await self._connection.call(self._connection.jobs.GetTrackingLink, request)).link

    async def route_of_job(self, job: AnyJob) -> list[job_pb.RouteLeg]:
        """Return the line of a job for a map: one leg to each stop after the pickup."""
        request = job_service_pb.GetJobRouteRequest(job_id=job_id_of(job))
        return list((await self._connection.call(self._connection.jobs.GetJobRoute, request)).legs)

    async def route_of_courier(self, courier_id: str) -> courier_pb.GetPlanRouteResponse:
        """Return a courier's plan and its line for a map: one leg to each stop, from their newest position."""
        request = courier_pb.GetPlanRouteRequest(courier_id=courier_id)
        return await self._connection.call(self._connection.couriers.GetPlanRoute, request)

    def jobs(self, client_id: str, *states: job_pb.JobState) -> AsyncGenerator[job_pb.Job, None]:
        """Yield a client's jobs, newest first. ``states``: only jobs in one of these states."""
        request = job_service_pb.ListJobsRequest(client_id=client_id, states=states)
        return self._connection.items(self._connection.jobs.ListJobs, request, lambda page: page.jobs)

    def watch(self, job: AnyJob) -> AsyncGenerator[job_pb.Job, None]:
        """Yield a job now and after each change, until it ends. Continue after a lost connection."""
        request = job_service_pb.WatchJobRequest(job_id=job_id_of(job))
        return self._connection.watch(self._connection.jobs.WatchJob, request, lambda update: update.job)

    async def explain_wait(self, job: AnyJob) -> transparency_pb.ExplainWaitResponse:
        """Return why a job is still waiting."""
        request = transparency_pb.ExplainWaitRequest(job_id=job_id_of(job))
        return await self._connection.call(self._connection.transparency.ExplainWait, request)

    async def explain_no_offer(self, courier_id: str, job: AnyJob) -> transparency_pb.ExplainNoOfferResponse:
        """Return why a courier was not offered a job."""
        request = transparency_pb.ExplainNoOfferRequest(courier_id=courier_id, job_id=job_id_of(job))
        return await self._connection.call(self._connection.transparency.ExplainNoOffer, request)

    def decisions(self, person_id: str) -> AsyncGenerator[transparency_pb.Decision, None]:
        """Yield the decisions about a person, newest first."""
        request = transparency_pb.ListDecisionsRequest(person_id=person_id)
        return self._connection.items(self._connection.transparency.ListDecisions, request, lambda page: page.decisions)

    async def statement(
        self, worker_id: str, since: datetime | None = None, until: datetime | None = None
    ) -> pay_pb.GetStatementResponse:
        """Return the earnings of a courier or reviewer in a period, with each line and the hours."""
        request = pay_pb.GetStatementRequest(
            worker_id=worker_id, start_time=timestamp(since, "since"), end_time=timestamp(until, "until")
        )
        return await self._connection.call(self._connection.pay.GetStatement, request)

    async def measures(self, courier_id: str) -> transparency_pb.GetMyMeasuresResponse:
        """Return a courier's measures beside those of the market."""
        request = transparency_pb.GetMyMeasuresRequest(courier_id=courier_id)
        return await self._connection.call(self._connection.transparency.GetMyMeasures, request)

    async def score(self, person_id: str) -> rating_pb.Score:
        """Return a person's score, with its calculation."""
        request = rating_pb.GetScoreRequest(person_id=person_id)
        return (await self._connection.call(self._connection.ratings.GetScore, request)).score

    def ratings(self, person_id: str) -> AsyncGenerator[rating_pb.Rating, None]:
        """Yield the ratings that a person has received."""
        request = rating_pb.ListRatingsRequest(person_id=person_id)
        return self._connection.items(self._connection.ratings.ListRatings, request, lambda page: page.ratings)

    async def standing(self, person_id: str) -> rating_pb.GetStandingResponse:
        """Return the standing of a person's account, and the data behind it."""
        request = rating_pb.GetStandingRequest(person_id=person_id)
        return await self._connection.call(self._connection.ratings.GetStanding, request)

    # --- reviews

    def reviews(self, *, decided: bool = False) -> AsyncGenerator[transparency_pb.Review, None]:
        """Yield the open reviews, the most urgent first. ``decided``: include decided ones."""
        request = pb.ListReviewsRequest(decided=decided)
        return self._connection.items(self._connection.oversight.ListReviews, request, lambda page: page.reviews)

    async def open_review(self, person_id: str, statement: str, *, request_id: str = "") -> transparency_pb.Review:
        """Ask a human to review the standing of a person's account."""
        request = pb.OpenReviewRequest(
            request_id=request_id or new_request_id(),
            operator_id=self._person_id,
            subject_id=person_id,
            statement=statement,
        )
        return (await self._connection.call(self._connection.oversight.OpenReview, request)).review

    async def claim_review(self, review_id: str = "", *, request_id: str = "") -> pb.ClaimReviewResponse:
        """Claim a review, with its evidence. Without an id, claim the most urgent review that you may decide."""
        request = pb.ClaimReviewRequest(
            request_id=request_id or new_request_id(), reviewer_id=self._person_id, review_id=review_id
        )
        return await self._connection.call(self._connection.oversight.ClaimReview, request)

    async def decide_review(
        self,
        review_id: str,
        outcome: transparency_pb.ReviewOutcome,
        reason: str,
        *,
        level: policy_pb.StandingLevel = policy_pb.STANDING_LEVEL_UNSPECIFIED,
        compensation_minor_units: int = 0,
        request_id: str = "",
    ) -> transparency_pb.Review:
        """Decide a review in writing. ``reason``: what the person reads. ``level``: for a review of standing."""
        request = pb.DecideReviewRequest(
            request_id=request_id or new_request_id(),
            reviewer_id=self._person_id,
            review_id=review_id,
            outcome=outcome,
            reason=reason,
            level=level,
            compensation_minor_units=compensation_minor_units,
        )
        return (await self._connection.call(self._connection.oversight.DecideReview, request)).review
