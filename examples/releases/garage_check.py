"""Garage's promise for a set. With a seed and a count, it draws operations. Without, it checks their history.

The built-in model `set` demands more: that an element stays once it has been read, even if its upload failed.
"""

import json
import random
import sys
from typing import Any


def check() -> dict[str, Any]:
    attempted: set[int] = set()
    acknowledged: dict[int, int] = {}
    due: dict[int, dict[int, int]] = {}
    with open("/history.json") as file:
        history = json.load(file)
    for entry in history:
        match entry:
            case {"f": "add", "type": "invoke", "value": value}:
                attempted.add(value)
                due[entry["id"]] = {value: entry["id"]}
            case {"f": "add", "type": "ok", "id": write}:
                acknowledged |= due.pop(write)
            case {"f": "read", "type": "invoke", "id": read}:
                due[read] = dict(acknowledged)
            case {"f": "read", "type": "ok", "id": read, "value": values}:
                required = due.pop(read)
                for value in sorted(required.keys() - values):
                    reason = f"an upload is missing: {value}"
                    return {
                        "valid": False,
                        "reason": reason,
                        "ids": [required[value], read],
                    }
                for value in sorted(set(values) - attempted):
                    return {
                        "valid": False,
                        "reason": f"nobody uploaded: {value}",
                        "ids": [read],
                    }
    return {"valid": True}


if len(sys.argv) > 1:
    random.seed(sys.argv[1])
    for number in range(int(sys.argv[2])):
        print(json.dumps(random.choice([{"add": number}, {"read": None}])))
else:
    print(json.dumps(check()))
