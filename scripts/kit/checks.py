"""Checks that fail with a sentence, and that wait for a busy machine."""

import asyncio
import time
from collections.abc import Awaitable, Callable
from typing import Any

# In seconds, for anything that a test waits for.
TIMEOUT = 60


class Failure(Exception):
    """The cluster does not do what it should."""


def expect(condition: object, failure: str) -> None:
    if not condition:
        raise Failure(failure)


async def eventually(check: Callable[..., Awaitable[Any]], *arguments: Any, timeout: float = TIMEOUT, pause: float = 0.25) -> Any:
    """Repeats a check until it passes, and returns its result."""
    deadline = time.monotonic() + timeout
    while True:
        try:
            return await check(*arguments)
        except Failure:
            if time.monotonic() > deadline:
                raise
        await asyncio.sleep(pause)
