"""A one-time code can be exchanged for its token once, within a few minutes."""

from services.edge.sessions.sign_in import CODE_LENGTH, CODE_LIFETIME_S, MAX_CODES, LoginCodes


class Clock:
    """A clock that a test moves."""

    now = 0.0

    def __call__(self) -> float:
        return self.now


def test_a_code_returns_its_token_once() -> None:
    codes = LoginCodes()
    code = codes.issue("ann", "token")
    assert len(code) == CODE_LENGTH
    assert codes.redeem(code) == "token"
    assert codes.redeem(code) is None


def test_a_code_expires() -> None:
    clock = Clock()
    codes = LoginCodes(clock)
    code = codes.issue("ann", "token")
    clock.now = CODE_LIFETIME_S
    assert codes.redeem(code) is None


def test_an_unknown_code_returns_nothing() -> None:
    assert LoginCodes().redeem("a" * CODE_LENGTH) is None


def test_new_codes_replace_only_the_oldest_ones_of_the_same_caller() -> None:
    codes = LoginCodes()
    of_another = codes.issue("ben", "token of ben")
    issued = [codes.issue("ann", f"token-{number}") for number in range(MAX_CODES + 1)]
    assert codes.redeem(issued[0]) is None
    assert codes.redeem(issued[1]) == "token-1"
    assert codes.redeem(issued[-1]) == f"token-{MAX_CODES}"
    assert codes.redeem(of_another) == "token of ben"


def test_expired_codes_take_no_memory() -> None:
    clock = Clock()
    codes = LoginCodes(clock)
    for number in range(50):
        codes.issue(f"client-{number}", "token")
    clock.now = CODE_LIFETIME_S
    codes.issue("ann", "token")
    assert len(codes) == 1
