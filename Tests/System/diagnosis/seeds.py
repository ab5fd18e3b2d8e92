"""The seeds of the generated tests."""

import os


def seeds(usual):
    """Those of DIAGNOSIS_SEEDS, such as 7 or 0-49,87."""
    spans = [span.partition("-") for span in os.environ.get("DIAGNOSIS_SEEDS", usual).split(",")]
    return [seed for first, _, last in spans for seed in range(int(first), int(last or first) + 1)]
