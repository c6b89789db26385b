"""Which false alarms and misses fail `.ci/diagnose`. That script runs these tests first."""

import unittest
from pathlib import Path

from copies import Subject
from diagnosis import Diagnosis, Finding, published_misses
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


class PublishedMisses(unittest.TestCase):
    REPORT = (
        "| lock | 9 | 3 of 7 (42.8 %) | 6 of 7 (85.7 %) |\n"
        "| other-lock | 9 | 0 of 8 (0.0 %) | 0 of 8 (0.0 %) |\n"
        "| `lock` | 5 | 2 of 2 (100.0 %) | 0 of 0 | 2 of 2 (100.0 %) | 0 of 2 (0.0 %) |\n"
    )

    def test_only_the_named_rows_and_the_column_of_the_form_count(self) -> None:
        self.assertEqual(published_misses(self.REPORT, ["lock"], "monitor"), 4)
        self.assertEqual(published_misses(self.REPORT, ["lock", "other-lock"], "recording"), 9)
        self.assertEqual(published_misses(self.REPORT, ["`lock`"], "recording-cached"), 2)

    def test_a_new_program_has_none(self) -> None:
        self.assertEqual(published_misses(self.REPORT, ["new"], "monitor"), 0)
