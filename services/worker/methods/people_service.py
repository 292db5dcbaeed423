"""PeopleService: get, set and list client and courier profiles."""

from __future__ import annotations

from dispatcher.explain.timeline.subjects import normalise_text
from dispatcher.market import Market, queries
from gig.v1 import people_service_pb2 as people_pb
from office.desk.courier_list import search_profiles
from services.calls.call import Call
from services.worker.host.market_runtime import MarketRuntime
from services.worker.methods.page_tokens import DEFAULT_PAGE_SIZE, decode_number, encode_token


class PeopleService:
    def __init__(self, runtime: MarketRuntime) -> None:
        self._runtime = runtime

    async def get_profile(self, call: Call[people_pb.GetProfileRequest]) -> people_pb.GetProfileResponse:
        return await self._runtime.read(
            lambda market: people_pb.GetProfileResponse(profile=queries.profile(market, call.request.person_id))
        )

    async def list_profiles(self, call: Call[people_pb.ListProfilesRequest]) -> people_pb.ListProfilesResponse:
        request = call.request
        start = decode_number(request.page_token, default=0)
        end = start + (request.page_size or DEFAULT_PAGE_SIZE)

        def view(market: Market) -> people_pb.ListProfilesResponse:
            profiles = search_profiles(market, request.text)
            if request.role:
                profiles = [profile for profile in profiles if request.role in profile.roles]
            profiles.sort(
                key=lambda profile: (normalise_text(profile.display_name or profile.person_id), profile.person_id)
            )

            next_page = encode_token(end) if end < len(profiles) else ""
            return people_pb.ListProfilesResponse(profiles=profiles[start:end], next_page_token=next_page)

        return await self._runtime.read(view)
