"""The loop that all clients of this directory share."""

import json
import sys
from collections.abc import Callable
from typing import Any

Request = dict[str, Any]


class NoEffect(Exception):
    """The operation certainly did not take effect."""


def serve(perform: Callable[[Request], Any], *errors: type[Exception]) -> None:
    """Answers Mettle's requests. `errors` leave the outcome unknown."""
    unknown: tuple[type[Exception], ...] = (OSError, *errors)
    for line in sys.stdin:
        request = json.loads(line)
        try:
            answer = {"ok": perform(request)}
        except NoEffect as error:
            answer = {"fail": str(error)}
        except unknown as error:
            answer = {"unknown": repr(error)}
        print(json.dumps({"id": request["id"], **answer}), flush=True)
