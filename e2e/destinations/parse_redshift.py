"""Reads a JSON list of statements, and prints for each why sqlfluff's Redshift dialect refuses it, or ""."""

import json
import sys

from sqlfluff.core import Linter


def fault(linter: Linter, statement: str) -> str:
    parsed = linter.parse_string(statement + ";\n")
    if parsed.violations:
        return str(parsed.violations[0].desc())
    if len(list(parsed.tree.recursive_crawl("statement", recurse_into=False))) != 1:
        return "not one statement"
    # A token that no grammar has matched keeps the type that the lexer gave it.
    opaque = [token.raw for token in parsed.tree.raw_segments if token.get_type() == "word"]
    return f"passed through without parsing: {opaque}" if opaque else ""


def main() -> None:
    linter = Linter(dialect="redshift")
    json.dump([fault(linter, statement) for statement in json.load(sys.stdin)], sys.stdout)


if __name__ == "__main__":
    main()
