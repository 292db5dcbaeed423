"""Timeline descriptions for rating, review, account and shift events."""

from dispatcher.core.roles import Role
from dispatcher.explain.narrator import Narrator
from dispatcher.explain.sentences import explain_exclusion, join_sentences
from dispatcher.explain.timeline.jobs import describe_payments, describe_reason, describe_top_up
from dispatcher.languages import N_, quantities
from dispatcher.languages.quantities import get_level_name
from dispatcher.languages.reasons import format_record_reason
from dispatcher.languages.stored_reasons import QUEUE_MESSAGES, format_stored_reason
from dispatcher.market.ratings.standing import describe_standing_rule
from dispatcher.market.shared.review_procedure import describe_review_kind
from dispatcher.market.state.couriers import format_document_kind
from dispatcher.market.state.demand import is_advice
from gig.v1 import pb

# --- Ratings, reviews and accounts


def describe_rating(body: pb.JobRated, narrator: Narrator) -> str:
    rating = body.rating
    if rating.rater == pb.ACTOR_CLIENT:
        rater = narrator.name_person(rating.rater_id, Role.CLIENT)
        other = narrator.name_person(rating.rated_id, Role.COURIER)
    else:
        rater = narrator.name_person(rating.rater_id, Role.COURIER)
        other = narrator.name_person(rating.rated_id, Role.CLIENT)

    message = N_("{rater} rated {other} {stars} out of 5.")
    sentences = [narrator.gettext(message, rater=rater, other=other, stars=rating.stars)]
    if rating.comment:
        sentences.append(narrator.gettext("Comment: “{comment}”", comment=rating.comment))
    if rating.cause:  # the rating is excluded
        sentences.append(explain_exclusion(rating, narrator.language))
    return join_sentences(*sentences)


def describe_revised_rating(body: pb.RatingRevised, narrator: Narrator) -> str:
    message = N_("A rating was reviewed by {people} and will count.")
    if body.rating.cause:  # the rating is excluded
        message = N_("A rating was reviewed by {people} and won't count.")

    sentence = narrator.gettext(message, people=narrator.name_people(body.decided_by_ids))
    return join_sentences(sentence, describe_reason(body.reason, narrator))


def describe_new_review(body: pb.ReviewOpened, narrator: Narrator) -> str:
    review = body.review
    message = N_("A review was opened ({kind}). {person} will get a reply by {time}. Statement: “{text}”")
    kind = narrator.gettext(describe_review_kind(review))
    return narrator.gettext(
        message, kind=kind, person=review.subject_id, time=review.answer_by_time, text=review.statement
    )


def describe_statement(body: pb.ReviewStatementAdded, narrator: Narrator) -> str:
    # Only statements generated from a flagged report have ``party_ids``. The flag's own entry already shows the text.
    if body.party_ids:
        return narrator.gettext("A flagged report from {person} was added to an open review.", person=body.person_id)
    return narrator.gettext(
        "A statement from {person} was added to a review: “{text}”", person=body.person_id, text=body.statement
    )


def describe_review_decision(body: pb.ReviewDecided, narrator: Narrator) -> str:
    review = body.review
    message = N_("A review was closed by {people} ({outcome}). Reply: “{text}”")
    reviewers = narrator.name_people(opinion.reviewer_id for opinion in review.opinions)
    outcome = narrator.format_choice(pb.ReviewOutcome, review.outcome)
    return narrator.gettext(message, people=reviewers, outcome=outcome, text=review.answer)


def describe_standing_change(body: pb.StandingChanged, narrator: Narrator) -> str:
    change = body.change
    message = N_("The account status for {person} changed from {before} to {after}.")
    if change.before == change.after:
        message = N_("The account status for {person} is unchanged ({after}).")

    before = narrator.gettext(get_level_name(change.before))
    after = narrator.gettext(get_level_name(change.after))
    sentence = narrator.gettext(message, person=change.person_id, before=before, after=after)
    if change.rule:
        return join_sentences(
            sentence, describe_reason(f"{describe_standing_rule(change, narrator.language)}.", narrator)
        )

    deciders = narrator.gettext("Decided by {people}.", people=narrator.name_people(change.decided_by_ids))
    return join_sentences(
        sentence, deciders, describe_reason(format_record_reason(change, narrator.language), narrator)
    )


def describe_pair_block(body: pb.PairBlocked, narrator: Narrator) -> str:
    message = N_("{operator} unblocked matches between {client} and {courier}.")
    if body.blocked:
        message = N_("{operator} blocked matches between {client} and {courier}.")

    sentence = narrator.gettext(message, operator=body.operator_id, client=body.client_id, courier=body.courier_id)
    return join_sentences(sentence, describe_reason(body.reason, narrator))


def describe_profile_change(body: pb.ProfileSet, narrator: Narrator) -> str:
    message = N_("{person} changed their profile.")
    if body.operator_id:
        message = N_("{operator} changed {person}'s profile.")
    return narrator.gettext(message, operator=body.operator_id, person=body.profile.person_id)


def describe_invitation(body: pb.PersonInvited, narrator: Narrator) -> str:
    message = N_("{operator} invited {person} as {roles}.")
    roles = ", ".join(narrator.language.pgettext("role", role) for role in body.invitation.roles)
    return narrator.gettext(message, operator=body.operator_id, person=body.invitation.person_id, roles=roles)


def describe_new_key(body: pb.KeyCreated, narrator: Narrator) -> str:
    return narrator.gettext("{person} created an API key.", person=body.device.person_id)


def describe_sign_out(body: pb.SignedOut, narrator: Narrator) -> str:
    message = N_("{person} signed out {where}.")
    if body.operator_id:
        message = N_("{operator} signed out {person} {where}.")

    where = N_("everywhere") if body.everywhere else N_("on one device")
    return narrator.gettext(message, operator=body.operator_id, person=body.person_id, where=narrator.gettext(where))


# --- Shifts


def describe_lost_contact(body: pb.ContactLost, narrator: Narrator) -> str:
    message = N_("{courier}'s phone stopped responding (last contact at {time}).")
    return narrator.gettext(message, courier=body.courier_id, time=body.last_heard_time)


def describe_admission(body: pb.CourierAdmitted, narrator: Narrator) -> str:
    documents = ", ".join(format_document_kind(document.kind) for document in body.admission.documents)
    sentence = narrator.gettext("{courier} was approved as a courier.", courier=body.admission.courier_id)
    if not documents:
        return sentence
    return join_sentences(sentence, narrator.gettext("Documents checked: {documents}.", documents=documents))


def describe_expiring_documents(body: pb.DocumentsExpiring, narrator: Narrator) -> str:
    message = N_("{courier} was reminded that these documents expire soon: {documents}.")
    documents = ", ".join(format_document_kind(document.kind) for document in body.documents)
    return narrator.gettext(message, courier=body.courier_id, documents=documents)


def describe_contact_gap(body: pb.IdleTimeResumed, narrator: Narrator) -> str:
    time = narrator.language.duration(body.gap.end_time.seconds - body.gap.start_time.seconds)
    return narrator.gettext("{courier} was out of contact for {time}, not counted.", courier=body.courier_id, time=time)


def describe_shift_start(body: pb.CourierOnline, narrator: Narrator) -> str:
    message = N_("{courier} went online ({vehicle}).")
    if body.profile.speed_mps:
        message = N_("{courier} went online ({vehicle}, stated speed {speed} m/s).")

    vehicle = narrator.format_choice(pb.VehicleType, body.profile.vehicle_type)
    speed = quantities.format_number(body.profile.speed_mps, narrator.language)
    return narrator.gettext(message, courier=body.courier_id, vehicle=vehicle, speed=speed)


def describe_shift_closing(body: pb.CourierClosing, narrator: Narrator) -> str:
    sentence = narrator.gettext(
        "{courier} will go offline after finishing their accepted jobs.", courier=body.courier_id
    )
    return join_sentences(sentence, describe_reason(body.reason, narrator))


def describe_shift_end(body: pb.CourierOffline, narrator: Narrator) -> str:
    sentence = narrator.gettext("{courier} went offline.", courier=body.courier_id)
    return join_sentences(
        sentence,
        describe_top_up(body.top_up, body.postings.currency_code, narrator),
        describe_reason(body.reason, narrator),
    )


def describe_break(body: pb.CourierBreakSet, narrator: Narrator) -> str:
    message = N_("{courier} started a break.") if body.on_break else N_("{courier} ended their break.")
    return narrator.gettext(message, courier=body.courier_id)


def describe_destination(body: pb.CourierDestinationSet, narrator: Narrator) -> str:
    if body.HasField("destination"):
        return narrator.gettext("{courier} set a destination.", courier=body.courier_id)
    return narrator.gettext("{courier} cleared their destination.", courier=body.courier_id)


def describe_queue_entry(body: pb.QueueJoined, narrator: Narrator) -> str:
    ahead = narrator.language.ngettext("{count} courier", "{count} couriers", body.rank)
    message = N_("{courier} joined the {zone} queue with {couriers} ahead of them.")
    return narrator.gettext(message, courier=body.courier_id, zone=body.zone, couriers=ahead)


def describe_queue_exit(body: pb.QueueLeft, narrator: Narrator) -> str:
    sentence = narrator.gettext("{courier} left the {zone} queue.", courier=body.courier_id, zone=body.zone)
    reason = format_stored_reason(body.reason, narrator.language, QUEUE_MESSAGES)
    return join_sentences(sentence, describe_reason(reason, narrator))


def describe_nudge(body: pb.NudgeSent, narrator: Narrator) -> str:
    nudge = body.nudge
    if not is_advice(nudge):
        message = N_("{courier} was notified of a surge {away} away ({percent}% of the normal rate).")
        return narrator.gettext(
            message, courier=nudge.courier_id, percent=nudge.multiplier_percent, away=nudge.travel_duration
        )

    message = N_("{courier} asked where to wait and was advised to stay put. {why}")
    if nudge.kind == pb.NUDGE_KIND_MOVE:
        message = N_("{courier} asked where to wait and was advised to move to an area {away} away. {why}")

    why = narrator.gettext(
        "About {jobs} jobs an hour are expected there, with fewer than {count} other couriers waiting.",
        jobs=quantities.format_number(nudge.jobs_per_hour, narrator.language),
        count=nudge.fewer_couriers_than,
    )
    return narrator.gettext(message, courier=nudge.courier_id, away=nudge.travel_duration, why=why)


def describe_nudge_outcome(body: pb.NudgeClosed, narrator: Narrator) -> str:
    outcome = narrator.format_choice(pb.NudgeOutcome, body.outcome)
    return narrator.gettext(
        "{courier} was sent a suggestion on where to wait (result: {outcome}).",
        courier=body.courier_id,
        outcome=outcome,
    )


def describe_settled_period(body: pb.PeriodSettled, narrator: Narrator) -> str:
    currency = body.postings.currency_code
    if currency:
        message = N_("{courier}'s pay period ended with earnings of {amount}.")
        earnings = narrator.format_money(body.earned_minor_units, currency)
        sentence = narrator.gettext(message, courier=body.courier_id, amount=earnings)
    else:
        sentence = narrator.gettext("{courier}'s pay period ended.", courier=body.courier_id)

    return join_sentences(
        sentence, describe_top_up(body.top_up, currency, narrator), describe_payments(body.postings, narrator)
    )
