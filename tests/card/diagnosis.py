"""What `leasehold diagnose` says about the logs of one run, beside what really happened."""

import json
import re
import subprocess
from collections.abc import Iterable
from dataclasses import dataclass
from pathlib import Path
from typing import Any, TypedDict

from card import ROOT, CardError

REPORT = ROOT / "reports/diagnose.md"
# The directory of a run that has the logs, and its name in the report.
FORMS = {
    "monitor": "from `MONITOR`",
    "recording": "with replies",
    "monitor-cached": "from `MONITOR`, scripts cached",
    "recording-cached": "with replies, scripts cached",
}
# Of the runs with a lost lease and a trace of it, so many per cent must be reported.
TARGETS = {"monitor": 95, "recording": 98}


class Loss(TypedDict):
    has_sequel: bool
    in_monitor: bool
    in_recording: bool


class Fact(TypedDict):
    """reports/src/diagnose/truth/mod.rs describes the fields."""

    cause: str
    vaguer: list[str]
    key: str
    is_failure: bool
    loss: Loss | None


@dataclass
class Finding:
    cause: str
    key: str
    severity: str
    count: int
    seen: int
    # The guess that makes an error a warning.
    assumption: str | None = None

    @property
    def is_error(self) -> bool:
        return self.severity == "error"


@dataclass
class Diagnosis:
    """What `diagnose` has said about one form of the logs of one run."""

    run: Path
    form: str
    plan: list[str]
    facts: list[Fact]
    findings: list[Finding]
    # About keys that may be locks.
    possible_findings: list[Finding]
    unexplained_keys: list[str]
    # Those for which it asks for the texts of scripts.
    keys_without_scripts: list[str]
    # Whether it says that a failure may be missing from its findings.
    has_caveat: bool

    def support(self, finding: Finding) -> int:
        """The number of facts that the finding describes truly."""
        return sum(
            fact["key"] == finding.key and finding.cause in [fact["cause"], *fact["vaguer"]]
            for fact in self.facts
        )

    def wrong(self) -> list[Finding]:
        return [finding for finding in self.findings if not self.support(finding)]

    def wrongly_seen(self) -> list[Finding]:
        """Also errors that are seen with more leases than they have happened to."""
        return [
            finding
            for finding in self.findings
            if (finding.seen if finding.is_error else min(finding.seen, 1)) > self.support(finding)
        ]

    def failures(self) -> list[Fact]:
        return [fact for fact in self.facts if fact["is_failure"]]

    def grade(self, fact: Fact) -> str:
        causes = {finding.cause for finding in self.findings if finding.key == fact["key"]}
        if fact["cause"] in causes:
            return "right"
        if causes.intersection(fact["vaguer"]):
            return "cautious"
        if self.wrong():
            return "wrong"
        if fact["loss"] and not self.has_trace(fact["loss"]):
            return "no trace"
        return "cautious" if self.unexplained_keys else "silent"

    def has_trace(self, loss: Loss) -> bool:
        return loss["in_monitor"] if self.form.startswith("monitor") else loss["in_recording"]

    def losses(self) -> list[Loss]:
        return [fact["loss"] for fact in self.facts if fact["loss"]]

    def has_traced_loss(self) -> bool:
        return any(map(self.has_trace, self.losses()))

    def has_error(self) -> bool:
        return any(finding.is_error for finding in self.findings)

    def reports_loss(self) -> bool:
        """An error is a warning if it rests on a guess, or if its key only may be a lock."""
        is_guessed = any(finding.assumption for finding in self.findings)
        return self.has_error() or is_guessed or bool(self.possible_findings)

    def has_false_error(self) -> bool:
        return not self.failures() and any(finding.is_error for finding in self.wrong())

    def misses(self) -> list[str]:
        """Those in capitals count against a target."""
        labels = [f"SEEN BUT WRONG {finding.cause}" for finding in self.wrongly_seen()]
        labels += ["NO ERROR"] * (
            self.form in TARGETS and self.has_traced_loss() and not self.reports_loss()
        )
        labels += ["FALSE ERROR"] * self.has_false_error()
        labels += [f"assumes {it.assumption}" for it in self.findings if it.assumption]
        labels += [f"false {finding.cause}" for finding in self.wrong()]
        return labels + [
            f"{self.grade(fact)} on {fact['cause']}"
            for fact in self.failures()
            if self.grade(fact) not in ("right", "no trace")
        ]


def key_of(entry: dict[str, Any]) -> str:
    return str(entry["key"]) + (f" (db {entry['database']})" if entry.get("database") else "")


def finding_of(entry: dict[str, Any]) -> Finding:
    counts = entry["count"], entry["seen"]
    guess = entry.get("assumption")
    return Finding(entry["cause"], key_of(entry), entry["severity"], *counts, assumption=guess)


def diagnose(program: Path, run: Path, form: str) -> Diagnosis:
    logs = sorted(map(str, (run / form).glob("node*.log")))
    ended = subprocess.run(
        [str(program), "diagnose", "--json", "--show-tokens", *logs],
        check=False,
        capture_output=True,
        text=True,
    )
    is_empty = ended.returncode == 2 and (
        "the recording has no command" in ended.stderr
        # The program has reached no server.
        or not any("[0 reply]" in log.read_text() for log in (run / "raw").iterdir())
    )
    if ended.returncode not in (0, 1, 3) and not is_empty:
        raise CardError(f"diagnose failed on {run / form} with {ended.returncode}\n{ended.stderr}")
    report = {"findings": []} if is_empty else json.loads(ended.stdout)
    truth = json.loads((run / "truth.json").read_text())
    kinds = {caveat["kind"] for caveat in report.get("caveats", [])}
    return Diagnosis(
        run,
        form,
        plan=truth["plan"],
        facts=truth["facts"],
        findings=list(map(finding_of, report["findings"])),
        possible_findings=list(map(finding_of, report.get("possible_findings", []))),
        unexplained_keys=list(map(key_of, report.get("unexplained", []))),
        keys_without_scripts=[
            key_of(key) for key in report.get("keys", []) if key["blind_spot"] == "unknown_scripts"
        ],
        has_caveat=not kinds.isdisjoint(["no_trace", "unexplained"]),
    )


def share(part: int, whole: int) -> str:
    return f"{part} of {whole}" + (f" ({1000 * part // whole / 10} %)" if whole else "")


def describe(diagnosis: Diagnosis, misses: list[str]) -> str:
    """One line, so that it can be searched."""
    facts = [
        fact["cause"]
        + ("" if fact["is_failure"] else "?")
        + "".join(f"+{name}" for name, holds in (fact["loss"] or {}).items() if holds)
        for fact in diagnosis.facts
    ]
    findings = [f"{f.cause} on {f.key} ({f.seen} of {f.count} seen)" for f in diagnosis.findings]
    findings += [f"possibly {f.cause} on {f.key}" for f in diagnosis.possible_findings]
    findings += [f"unexplained on {key}" for key in sorted(set(diagnosis.unexplained_keys))]
    return " | ".join(
        [
            str((diagnosis.run / diagnosis.form).relative_to(ROOT)),
            ", ".join(misses),
            "plan: " + ("; ".join(diagnosis.plan) or "none"),
            "truth: " + (", ".join(facts) or "none"),
            "found: " + (", ".join(findings) or "none"),
        ]
    )


def published_misses(report: str, names: Iterable[str], form: str) -> int:
    """How many runs of these programs the report lists as not reported in this form.

    A target is a share of the runs of all programs, and a few programs have most of the misses. So
    if only some programs are scored, their published misses do not count against the target.
    """
    misses = 0
    for name in names:
        line = re.search(rf"^\| {re.escape(name)} \| \d+ \|(.*)", report, re.MULTILINE)
        shares = re.findall(r"(\d+) of (\d+)", line[1]) if line else []
        for column, (reported, runs) in zip(FORMS, shares, strict=False):
            misses += int(runs) - int(reported) if column == form else 0
    return misses
