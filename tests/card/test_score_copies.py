"""Which false alarms fail `.ci/diagnose`. That script runs these tests first."""

import unittest
from pathlib import Path

from copies import Subject
from diagnosis import Diagnosis, Finding
from score_copies import Case


def healthy(unexplained: list[str], without_scripts: list[str], findings: list[Finding]) -> Case:
    diagnosis = Diagnosis(Path(), "", [], [], findings, [], unexplained, without_scripts, False)
    return Case(Subject("worker", is_service=True, lock="lock:*"), diagnosis, 2, [], None)


class FalseAlarms(unittest.TestCase):
    def test_a_key_without_script_texts_is_counted_but_does_not_fail(self) -> None:
        case = healthy(["queue"], ["queue"], [])
        self.assertTrue(case.has_false_alarm())
        self.assertFalse(case.has_avoidable_false_alarm())

    def test_any_other_key_fails(self) -> None:
        self.assertTrue(healthy(["queue", "cache"], ["queue"], []).has_avoidable_false_alarm())

    def test_a_finding_fails_even_on_such_a_key(self) -> None:
        warning = Finding("no_ttl", "queue", "warning", count=1, seen=1)
        self.assertTrue(healthy(["queue"], ["queue"], [warning]).has_avoidable_false_alarm())
