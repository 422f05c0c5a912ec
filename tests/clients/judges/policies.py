"""Gives a node random IAM policies, and compares its decisions with those of ministack.

The arguments are the admin program, the node's bridge, and the node's key file.
"""

import json
import random
import subprocess
import sys
import time
from pathlib import Path

from ministack.core.iam_evaluator import EvalContext, evaluate, parse_policy_document

admin, bridge, key_file, secret_file = sys.argv[1], sys.argv[2], Path(sys.argv[3]), sys.argv[4]
rng = random.Random(0)

KEYS = 300
ACCOUNT = "123456789012"
PREFIX = f"arn:aws:dynamodb:eu-west-1:{ACCOUNT}:"
ACTIONS = ["GetItem", "PutItem", "BatchGetItem", "DeleteItem", "DeleteTable", "Query"]
ITEM_ACTIONS = [name for name in ACTIONS if name != "DeleteTable"]
OPERATORS = [f"String{negation}{test}" for negation in ["", "Not"] for test in ["Equals", "EqualsIgnoreCase", "Like"]]
MULTIVALUED = {"dynamodb:LeadingKeys": ["acme-1", "acme-2", "zeta-1"], "dynamodb:Attributes": ["id", "name", "pay"]}
FACTS = MULTIVALUED | {
    "dynamodb:Select": ["COUNT", "ALL_ATTRIBUTES"],
    "dynamodb:FullTableScan": ["true", "false"],
    "aws:PrincipalTag/tenant": ["acme", "zeta"],
}
TABLES = ["orders", "Orders", "orders.old", "orders-old", "carts"]
PATHS = [f"table/{table}{rest}" for table in TABLES for rest in ["", "/index/by-day"]]


def blurred(text):
    """Replaces some part of the text by a wildcard, or leaves it alone."""
    start, end = sorted(rng.randrange(len(text) + 1) for _ in range(2))
    return rng.choice([text, text[:start] + "*" + text[end:], text[:start] + "*", text[:-1] + "?"])


def action():
    name = "dynamodb:" + blurred(rng.choice(ACTIONS))
    return rng.choices([name, name.lower(), name.upper(), "*", "s3:*"], [6, 1, 1, 1, 1])[0]


def resource():
    return rng.choices([PREFIX + blurred(rng.choice(PATHS)), "*", "arn:aws:s3:::*"], [8, 1, 1])[0]


def condition(effect):
    """Returns some entries. A key with several values takes a quantifier, and a fence the one that closes it."""
    entries = {}
    for _ in range(rng.randint(1, 2)):
        key, values = rng.choice(list(FACTS.items()))
        quantifier = rng.choice(["ForAllValues:", "ForAnyValue:"] + ([] if key in MULTIVALUED else [""] * 4))
        if key == "dynamodb:LeadingKeys":
            quantifier = "ForAllValues:" if effect == "Allow" else "ForAnyValue:"
        operator = quantifier + rng.choice(OPERATORS) + rng.choice(["", "", "IfExists"])
        listed = [rng.choice([blurred, str.upper, str])(rng.choice(values)) for _ in range(rng.randint(1, 2))]
        if rng.random() < 0.2:
            operator = "Bool" if key == "dynamodb:FullTableScan" else "Null"
            listed = rng.choice(["true", "false"])
        entries.setdefault(operator, {})[key] = listed
    return entries


def fence():
    """Returns a statement with a condition, on actions that have partition keys."""
    actions = [f"dynamodb:{name}" for name in rng.sample(ITEM_ACTIONS, 4)]
    effect = rng.choices(["Allow", "Deny"], [2, 1])[0]
    return {"Effect": effect, "Action": actions, "Resource": "*", "Condition": condition(effect)}


def facts():
    return {key: rng.sample(values, rng.randint(0, 2 if key in MULTIVALUED else 1)) for key, values in FACTS.items()}


def options(given):
    return " ".join(f"--context {key}={value}" for key, values in given.items() for value in values or [""])


def statement():
    return {
        "Effect": rng.choices(["Allow", "Deny"], [3, 1])[0],
        rng.choices(["Action", "NotAction"], [3, 1])[0]: [action() for _ in range(rng.randint(1, 3))],
        rng.choices(["Resource", "NotResource"], [3, 1])[0]: [resource() for _ in range(rng.randint(1, 3))],
    }


def ask(lines):
    command = [admin, "--connect", bridge, "--secret-file", secret_file, "--json"]
    return subprocess.run(command, input="\n".join(lines), capture_output=True, text=True, check=False)


makers = [statement, fence] * (KEYS // 2)
policies = [{"Version": "2012-10-17", "Statement": [make() for _ in range(4)]} for make in makers]
for number, policy in enumerate(policies):
    key_file.with_name(f"random{number}.json").write_text(json.dumps(policy))
key_file.write_text("".join(f"random{at} a-secret-of-sixteen policy=random{at}.json\n" for at in range(KEYS)))
deadline = time.monotonic() + 30
while ask([f"access random{KEYS - 1} ListTables"]).returncode != 0:
    assert time.monotonic() < deadline, ask(["status"]).stdout
    time.sleep(0.2)

cases = [(number, rng.choice(ACTIONS), rng.choice(PATHS), facts()) for number in range(KEYS) for _ in range(20)]
replies = ask(f"access random{number} {name} {path} {options(given)}" for number, name, path, given in cases).stdout
decoder, seen = json.JSONDecoder(), set()
for number, name, path, given in cases:
    verdict, end = decoder.raw_decode(replies)
    replies = replies[end:].lstrip()
    context = EvalContext("arn:aws:iam::0:user/a", "User", ACCOUNT, f"dynamodb:{name}", PREFIX + path, "eu-west-1")
    present = {key.lower(): values if key in MULTIVALUED else values[0] for key, values in given.items() if values}
    context.service_context = present
    expected = evaluate(context, [parse_policy_document(policies[number])]).decision
    denial = "Deny" if verdict["reason"].endswith("denies it") else "ImplicitDeny"
    assert ("Allow" if verdict["allowed"] else denial) == expected, (policies[number], given, verdict)
    seen.add((makers[number], expected))
assert len(seen) == 6, seen
