"""Scores `leasehold diagnose` on the logs of `leasehold test`, and writes reports/diagnose.md."""

import argparse
import json
import os
import subprocess
import sys
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from pathlib import Path
from typing import TypedDict

import card
from card import BUILD, CARD, LOGS, MODES, ROOT, CardError, row, table

REPORT = ROOT / "reports/diagnose.md"
# The directory of a run that has the logs, and its name in the report.
FORMS = {
    "monitor": "from `MONITOR`",
    "recording": "with replies",
    "monitor-cached": "from `MONITOR`, scripts cached",
    "recording-cached": "with replies, scripts cached",
}
# Of the runs with a lost lease and a trace of it, so many per cent must get an error.
TARGETS = {"monitor": 95, "recording": 100}
GRADES = ["right", "cautious", "silent", "wrong", "no trace"]
HOMEMADE = "homemade"
# The arguments of tests/src/bin/homemade_lock.rs, and the number of servers.
MISTAKES = {
    "plain_del blind_expire": 1,
    "get_then_del": 1,
    "constant_token": 1,
    "setnx no_cleanup": 1,
    "cleanup_del": 1,
    "empty_token deaf": 1,
    "recreates deaf": 1,
    "unjoined deaf renewer_quits only_evalsha": 1,
    "reuses_token": 3,
    "workers=2 deaf": 1,
}


class Loss(TypedDict):
    has_sequel: bool
    in_monitor: bool
    in_recording: bool


class Fact(TypedDict):
    """crates/adversary/src/measure/truth/mod.rs describes the fields."""

    cause: str
    vaguer: list[str]
    key: str
    is_failure: bool
    loss: Loss | None


@dataclass
class Finding:
    cause: str
    key: str
    is_error: bool
    count: int
    seen: int


@dataclass
class Diagnosis:
    """What `diagnose` has said about one form of the logs of one run."""

    run: Path
    form: str
    plan: list[str]
    facts: list[Fact]
    findings: list[Finding]
    has_unexplained: bool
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
        return "cautious" if self.has_unexplained else "silent"

    def has_trace(self, loss: Loss) -> bool:
        return loss["in_monitor"] if self.form.startswith("monitor") else loss["in_recording"]

    def losses(self) -> list[Loss]:
        return [fact["loss"] for fact in self.facts if fact["loss"]]

    def has_traced_loss(self) -> bool:
        return any(map(self.has_trace, self.losses()))

    def has_error(self) -> bool:
        return any(finding.is_error for finding in self.findings)

    def has_false_error(self) -> bool:
        return not self.failures() and any(finding.is_error for finding in self.wrong())

    def misses(self) -> list[str]:
        """Those in capitals count against a target."""
        labels = [f"SEEN BUT WRONG {finding.cause}" for finding in self.wrongly_seen()]
        labels += ["NO ERROR"] * (
            self.form in TARGETS and self.has_traced_loss() and not self.has_error()
        )
        labels += [f"false {finding.cause}" for finding in self.wrong()]
        return labels + [
            f"{self.grade(fact)} on {fact['cause']}"
            for fact in self.failures()
            if self.grade(fact) not in ("right", "no trace")
        ]


# Testing and diagnosing


def tests_of(name: str) -> list[Path]:
    modes = [words.replace(" ", "+") for words in MISTAKES] if name == HOMEMADE else list(MODES)
    return [LOGS / name / mode for mode in modes]


def keep_logs(program: Path, name: str, nodes: int) -> None:
    if name != HOMEMADE:
        card.output_of(card.RUN, name, "--build")
    for logs in tests_of(name):
        if name == HOMEMADE:
            words = logs.name.split("+")
            nodes = MISTAKES[" ".join(words)]
            command = [str(program.with_name("homemade_lock")), *words]
        else:
            command = [card.RUN, name, logs.name]
        saved = BUILD / "runs" / name / logs.name
        arguments = ["--nodes", str(nodes), "--", *command]
        # The truth of a run does not depend on the verdicts of its test.
        card.test_report(program, saved, arguments, varies=lambda _: True, logs=logs)


def diagnose(program: Path, run: Path, form: str) -> Diagnosis:
    logs = sorted(map(str, (run / form).glob("node*.log")))
    ended = subprocess.run(
        [str(program), "diagnose", "--json", *logs], check=False, capture_output=True, text=True
    )
    # A program that has reached no server leaves a recording without a command.
    is_empty = ended.returncode == 2 and not any(
        "[0 reply]" in log.read_text() for log in (run / "raw").iterdir()
    )
    if ended.returncode not in (0, 1) and not is_empty:
        raise CardError(f"diagnose failed on {run / form} with {ended.returncode}\n{ended.stderr}")
    report = {"findings": []} if is_empty else json.loads(ended.stdout)
    findings = [
        Finding(
            cause=found["cause"],
            key=found["key"] + (f" (db {found['database']})" if found["database"] else ""),
            is_error=found["severity"] == "error",
            count=found["count"],
            seen=found["seen"],
        )
        for found in report["findings"]
    ]
    truth = json.loads((run / "truth.json").read_text())
    has_unexplained = bool(report.get("unexplained"))
    kinds = {caveat["kind"] for caveat in report.get("caveats", [])}
    has_caveat = not kinds.isdisjoint(["no_trace", "unexplained"])
    plan, facts = truth["plan"], truth["facts"]
    return Diagnosis(run, form, plan, facts, findings, has_unexplained, has_caveat)


def diagnose_test(program: Path, test: Path) -> list[Diagnosis]:
    if not (test / "profile.json").exists():
        raise CardError(f"{test.relative_to(ROOT)} has no logs: leave out --no-tests")
    # The recording and the truth are those of this program, not of the one that ran the test.
    card.output_of(program, "test-logs", test)
    # A run with several copies has neither logs nor a truth.
    runs = sorted(truth.parent for truth in test.glob("*/truth.json"))
    return [diagnose(program, run, form) for run in runs for form in FORMS]


# The report


def share(part: int, whole: int) -> str:
    return f"{part} of {whole}" + (f" ({1000 * part // whole / 10} %)" if whole else "")


def errors_for_losses(diagnoses: list[Diagnosis]) -> tuple[int, int]:
    lost = [diagnosis for diagnosis in diagnoses if diagnosis.has_traced_loss()]
    return sum(diagnosis.has_error() for diagnosis in lost), len(lost)


def figures(diagnoses: list[Diagnosis]) -> dict[str, str]:
    findings = [finding for diagnosis in diagnoses for finding in diagnosis.findings]
    wider = [d for d in diagnoses if any(loss["has_sequel"] for loss in d.losses())]
    missed = [diagnosis for diagnosis in wider if not diagnosis.has_error()]
    healthy = [diagnosis for diagnosis in diagnoses if not diagnosis.failures()]
    return {
        "runs with a lost lease and a trace of it that get an error": share(
            *errors_for_losses(diagnoses)
        ),
        "runs with a lost lease whose holder came back at all that get an error": share(
            len(wider) - len(missed), len(wider)
        ),
        "the rest of those that get the caveat `no_trace` or `unexplained`": share(
            sum(diagnosis.has_caveat for diagnosis in missed), len(missed)
        ),
        "findings marked as seen that are wrong": share(
            sum(len(diagnosis.wrongly_seen()) for diagnosis in diagnoses),
            sum(finding.seen > 0 for finding in findings),
        ),
        "all findings that are wrong": share(
            sum(len(diagnosis.wrong()) for diagnosis in diagnoses), len(findings)
        ),
        "runs in which nothing went wrong that get a false error": share(
            sum(diagnosis.has_false_error() for diagnosis in healthy), len(healthy)
        ),
    }


def summary(by_form: dict[str, list[Diagnosis]]) -> str:
    columns = [figures(diagnoses) for diagnoses in by_form.values()]
    rows = [row(name, *(column[name] for column in columns)) for name in columns[0]]
    return table(["", *FORMS.values()], rows)


def causes(diagnoses: list[Diagnosis]) -> str:
    counts: Counter[tuple[str, str]] = Counter()
    for diagnosis in diagnoses:
        for fact in diagnosis.failures():
            counts[fact["cause"], diagnosis.grade(fact)] += 1
        counts.update((finding.cause, "falsely claimed") for finding in diagnosis.wrong())
    columns = [*GRADES, "falsely claimed"]
    rows = [
        row(f"`{cause}`", *(counts[cause, column] for column in columns))
        for cause in sorted({cause for cause, _ in counts})
    ]
    return table(["cause", *columns], rows)


def programs(by_form: dict[str, list[Diagnosis]], names: list[str]) -> str:
    rows = []
    for name in names:
        own = [[d for d in by_form[form] if d.run.parents[1].name == name] for form in TARGETS]
        errors = [share(*errors_for_losses(diagnoses)) for diagnoses in own]
        rows.append(row(name, len(own[0]), *errors))
    return table(["program", "runs", *(FORMS[form] for form in TARGETS)], rows)


def render(by_form: dict[str, list[Diagnosis]], names: list[str]) -> str:
    return (
        (CARD / "diagnose.md.in")
        .read_text()
        .format(
            runs=len(by_form["monitor"]),
            libraries=len(names) - 1,
            mistakes=len(MISTAKES),
            summary=summary(by_form),
            programs=programs(by_form, names),
            **{form: causes(by_form[form]) for form in TARGETS},
        )
    )


def missed_targets(by_form: dict[str, list[Diagnosis]]) -> list[str]:
    problems = []
    for form, diagnoses in by_form.items():
        errors, lost = errors_for_losses(diagnoses)
        if not lost:
            problems.append(f"{form}: no run has lost a lease, so nothing was judged")
        if 100 * errors < TARGETS.get(form, 0) * lost:
            problems.append(f"{form}: {share(errors, lost)} get an error, not {TARGETS[form]} %")
        if wrong := sum(len(diagnosis.wrongly_seen()) for diagnosis in diagnoses):
            problems.append(f"{form}: {wrong} of the findings that are marked as seen are wrong")
    return problems


def describe(diagnosis: Diagnosis) -> str:
    """One line, so that it can be searched."""
    facts = [
        fact["cause"]
        + ("" if fact["is_failure"] else "?")
        + "".join(f"+{name}" for name, holds in (fact["loss"] or {}).items() if holds)
        for fact in diagnosis.facts
    ]
    findings = [f"{f.cause} ({f.seen} of {f.count} seen)" for f in diagnosis.findings]
    findings += ["unexplained"] * diagnosis.has_unexplained
    return " | ".join(
        [
            str((diagnosis.run / diagnosis.form).relative_to(ROOT)),
            ", ".join(diagnosis.misses()),
            "plan: " + ("; ".join(diagnosis.plan) or "none"),
            "truth: " + (", ".join(facts) or "none"),
            "found: " + (", ".join(findings) or "none"),
        ]
    )


def main() -> int:
    nodes = {library.name: library.nodes for library in card.load_libraries()} | {HOMEMADE: 1}
    parser = argparse.ArgumentParser(prog=".ci/diagnose", description=__doc__)
    parser.add_argument("program", metavar="PROGRAM", type=card.find_program, help="a `leasehold`")
    parser.add_argument("--write", action="store_true", help="write the report")
    parser.add_argument("--no-tests", action="store_true", help="score the logs that are on disk")
    parser.add_argument("--no-scores", action="store_true", help="only test, and keep the logs")
    parser.add_argument("--misses", action="store_true", help="list each diagnosis that is off")
    parser.add_argument("names", metavar="LIBRARY", nargs="*", help=f"or {HOMEMADE}; default: all")
    arguments = parser.parse_intermixed_args()
    if unknown := [name for name in arguments.names if name not in nodes]:
        parser.error(f"unknown library {unknown[0]}; choose from {', '.join(nodes)}")
    if arguments.write and arguments.names:
        parser.error("the report is about all libraries; with --write, name none")
    if arguments.no_scores and (arguments.no_tests or arguments.write or arguments.misses):
        parser.error("--no-scores only runs the tests; give it no other option")
    names = [name for name in nodes if name in (arguments.names or nodes)]

    try:
        for name in [] if arguments.no_tests else names:
            keep_logs(arguments.program, name, nodes[name])
            print(f"{name}: tested", flush=True)
        if arguments.no_scores:
            return 0
        tests = [test for name in names for test in tests_of(name)]
        with ThreadPoolExecutor(os.cpu_count()) as pool:
            by_test = list(pool.map(lambda test: diagnose_test(arguments.program, test), tests))
    except (CardError, subprocess.CalledProcessError) as error:
        print(error)
        return 1
    diagnoses = [diagnosis for test in by_test for diagnosis in test]
    by_form = {form: [d for d in diagnoses if d.form == form] for form in FORMS}
    for diagnosis in diagnoses:
        if arguments.misses and diagnosis.misses():
            print(describe(diagnosis))
    for form in TARGETS:
        print(f"\n{FORMS[form]}:\n{causes(by_form[form])}")
    print(f"\n{summary(by_form)}")
    if arguments.write:
        REPORT.write_text(render(by_form, names))
    for problem in (problems := missed_targets(by_form)):
        print(f"FAILED: {problem}")
    return int(bool(problems))


if __name__ == "__main__":
    sys.exit(main())
