"""Push notification text that is safe to show on a lock screen."""

from enum import Enum

from dispatcher.languages import N_


class Alert(Enum):
    """The full text of a push notification. It omits names and places because it appears on the lock screen."""

    OFFER = N_("You have a new offer")
    RESERVATION = N_("You can reserve a job")
    CONFIRMATION = N_("Confirm your reserved job")
    ASSIGNMENT = N_("You have a new assignment")
    CHANGE_REQUEST = N_("Accept or decline a job change")
    CHANGE = N_("Your route has changed")
    CANCELLATION = N_("A job was cancelled")
    MESSAGE = N_("You have a message")
    OLD_POSITION = N_("Open the app to keep getting jobs")
    OFFLINE = N_("Your shift has ended")
    TEST = N_("Alerts are working on this phone")
