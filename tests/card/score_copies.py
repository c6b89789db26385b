"""Scores `leasehold diagnose` on the logs of real copies. diagnose.md.in defines the terms."""

import json
from collections.abc import Callable, Iterable
from dataclasses import dataclass
from fnmatch import fnmatchcase
from pathlib import Path
from typing import TypedDict

from card import ROOT, CardError, row, table
from copies import Subject
from diagnosis import FORMS, Diagnosis, Finding, diagnose, share

# Of the overlaps after a lost lease whose late copy came back, so many per cent must be reported.
TARGET = 90
KINDS = {
    "lost": "**of these: it had lost its lease**",
    "released": "of these: it worked after its own release",
    "never_granted": "of these: it worked without a grant",
}
# Warnings about what could happen, which no run refutes.
RISKS = ["crash_blocks_lock"]


class Overlap(TypedDict):
    """reports/src/diagnose/truth/overlap.rs describes the fields."""

    key: str
    kind: str
    came_back: bool


@dataclass
class Case:
    """One form of the logs of one run."""

    subject: Subject
    diagnosis: Diagnosis
    copies: int
    followed_keys: list[str]
    overlap: Overlap | None

    def came_back(self, kind: str | None = None) -> bool:
        overlap = self.overlap
        return overlap is not None and overlap["came_back"] and kind in (None, overlap["kind"])

    def is_key_of_overlap(self, key: str) -> bool:
        if self.overlap and self.overlap["key"]:
            return key == self.overlap["key"]
        return fnmatchcase(key, self.subject.lock)

    def alarms(self) -> list[Finding]:
        findings = [finding for finding in self.diagnosis.findings if finding.severity != "note"]
        return findings + self.diagnosis.possible_findings

    def is_reported(self) -> bool:
        return any(self.is_key_of_overlap(finding.key) for finding in self.alarms())

    def has_error(self) -> bool:
        return any(f.is_error and self.is_key_of_overlap(f.key) for f in self.diagnosis.findings)

    def is_unexplained(self) -> bool:
        return any(map(self.is_key_of_overlap, self.diagnosis.unexplained_keys))

    def is_healthy(self) -> bool:
        return self.subject.is_service and not self.diagnosis.plan and not self.overlap

    def has_false_alarm(self) -> bool:
        return self.is_false_alarm_with(self.diagnosis.unexplained_keys)

    def has_avoidable_false_alarm(self) -> bool:
        """Without its text, the nil of a queue's script looks like the denial of a stuck lock."""
        unknown = self.diagnosis.keys_without_scripts
        unexplained = [key for key in self.diagnosis.unexplained_keys if key not in unknown]
        return self.is_false_alarm_with(unexplained)

    def is_false_alarm_with(self, unexplained_keys: list[str]) -> bool:
        keys = [finding.key for finding in self.alarms()] + unexplained_keys
        names_no_lock = not all(map(self.subject.is_lock, keys))
        return self.is_healthy() and (self.diagnosis.has_error() or names_no_lock)

    def can_judge(self, finding: Finding) -> bool:
        if not self.subject.is_lock(finding.key) or (finding.is_error and self.is_healthy()):
            return True
        return finding.key in self.followed_keys and finding.cause not in RISKS

    def seen(self) -> list[Finding]:
        return [finding for finding in self.diagnosis.findings if finding.seen]

    def wrongly_seen(self) -> list[Finding]:
        return list(filter(self.can_judge, self.diagnosis.wrongly_seen()))

    def wrong(self) -> list[Finding]:
        return list(filter(self.can_judge, self.diagnosis.wrong()))

    def misses(self) -> list[str]:
        """Those in capitals count against a target."""
        labels = [f"SEEN BUT WRONG {finding.cause}" for finding in self.wrongly_seen()]
        if self.has_false_alarm():
            labels.append("FALSE ALARM" if self.has_avoidable_false_alarm() else "false alarm")
        if self.overlap and not self.is_reported():
            why = self.overlap["kind"] if self.came_back() else "never came back"
            labels.append("NOT REPORTED" if self.came_back("lost") else f"not reported ({why})")
        labels += [f"false {finding.cause}" for finding in self.wrong()]
        return labels + [f"unjudged {f.cause}" for f in self.seen() if not self.can_judge(f)]


def cases_of(program: Path, subject: Subject) -> list[Case]:
    cases = []
    for path in sorted(subject.logs.glob("*/truth.json")):
        truth = json.loads(path.read_text())
        # One copy with faults meets no real rival.
        if truth["copies"] == 1 and (truth["plan"] or not subject.is_service):
            continue
        for form in FORMS:
            diagnosis = diagnose(program, path.parent, form)
            cases.append(Case(subject, diagnosis, truth["copies"], truth["keys"], truth["overlap"]))
    if not cases:
        raise CardError(f"{subject.logs.relative_to(ROOT)} has no logs: leave out --no-tests")
    return cases


def by_form(cases: list[Case]) -> dict[str, list[Case]]:
    return {form: [case for case in cases if case.diagnosis.form == form] for form in FORMS}


def share_of(cases: Iterable[Case], holds: Callable[[Case], bool] = Case.is_reported) -> str:
    results = list(map(holds, cases))
    return share(sum(results), len(results))


def figures(cases: list[Case]) -> dict[str, str]:
    back = [case for case in cases if case.came_back()]
    lost = [case for case in cases if case.came_back("lost")]
    is_judged = [case.can_judge(finding) for case in cases for finding in case.seen()]
    return {
        "overlaps whose late copy came back that are reported": share_of(back),
        **{name: share_of(c for c in back if c.came_back(kind)) for kind, name in KINDS.items()},
        "those after a lost lease that get an error": share_of(lost, Case.has_error),
        "unreported ones after a lost lease whose key is in `unexplained`": share_of(
            (case for case in lost if not case.is_reported()), Case.is_unexplained
        ),
        "overlaps whose late copy never came back that are reported": share_of(
            case for case in cases if case.overlap and not case.came_back()
        ),
        "**findings marked as seen that are wrong**": share(
            sum(len(case.wrongly_seen()) for case in cases), sum(is_judged)
        ),
        "findings marked as seen that cannot be judged": str(is_judged.count(False)),
        "all findings that are wrong": share(
            sum(len(case.wrong()) for case in cases),
            sum(case.can_judge(f) for case in cases for f in case.diagnosis.findings),
        ),
        "**healthy logs of services with a false alarm**": share_of(
            filter(Case.is_healthy, cases), Case.has_false_alarm
        ),
    }


def summary(cases: list[Case]) -> str:
    columns = [figures(column) for column in by_form(cases).values()]
    rows = [row(name, *(column[name] for column in columns)) for name in columns[0]]
    return table(["", *FORMS.values()], rows)


def count_runs(cases: list[Case]) -> int:
    return len({case.diagnosis.run for case in cases if case.copies > 1})


def programs(cases: list[Case]) -> str:
    rows = []
    for name in dict.fromkeys(case.subject.name for case in cases):
        own = [case for case in cases if case.subject.name == name]
        shares = [share_of(filter(Case.came_back, column)) for column in by_form(own).values()]
        rows.append(row(f"`{name}`", count_runs(own), *shares))
    return table(["program", "runs", *FORMS.values()], rows)


def missed_targets(cases: list[Case], known: dict[str, int]) -> list[str]:
    problems = []
    for form, column in by_form(cases).items():
        lost = [case for case in column if case.came_back("lost")]
        if not lost:
            problems.append(f"{form}: no copies have overlapped after a lost lease")
        if 100 * (sum(map(Case.is_reported, lost)) + known[form]) < TARGET * len(lost):
            problems.append(f"{form}: {share_of(lost)} overlaps are reported, not {TARGET} %")
        if wrong := sum(len(case.wrongly_seen()) for case in column):
            problems.append(f"{form}: {wrong} of the findings that are marked as seen are wrong")
        if alarms := sum(map(Case.has_avoidable_false_alarm, column)):
            problems.append(f"{form}: {alarms} healthy logs get a false alarm")
    return [f"real copies, {problem}" for problem in problems]
