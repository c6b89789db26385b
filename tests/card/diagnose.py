"""Scores `leasehold diagnose` on the logs of `leasehold test`, and writes reports/diagnose.md."""

import argparse
import json
import os
import subprocess
import sys
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import card
import copies
import score_copies
from card import BUILD, CARD, LOGS, MODES, CardError, row, table
from diagnosis import FORMS, REPORT, TARGETS, Diagnosis, describe, diagnose, published_misses, share
from score_copies import Case

GRADES = ["right", "cautious", "silent", "wrong", "no trace"]
COPIES = "copies"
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


def diagnose_test(program: Path, test: Path) -> list[Diagnosis]:
    card.write_logs(program, test)
    truths = sorted(test.glob("*/truth.json"))
    runs = [truth.parent for truth in truths if json.loads(truth.read_text()).get("copies", 1) == 1]
    return [diagnose(program, run, form) for run in runs for form in FORMS]


# The report


def errors_for_losses(diagnoses: list[Diagnosis]) -> tuple[int, int]:
    lost = [diagnosis for diagnosis in diagnoses if diagnosis.has_traced_loss()]
    return sum(diagnosis.reports_loss() for diagnosis in lost), len(lost)


def figures(diagnoses: list[Diagnosis]) -> dict[str, str]:
    findings = [finding for diagnosis in diagnoses for finding in diagnosis.findings]
    wider = [d for d in diagnoses if any(loss["has_sequel"] for loss in d.losses())]
    missed = [diagnosis for diagnosis in wider if not diagnosis.has_error()]
    healthy = [diagnosis for diagnosis in diagnoses if not diagnosis.failures()]
    return {
        "runs with a lost lease and a trace of it that are reported": share(
            *errors_for_losses(diagnoses)
        ),
        "of these: only as a possible failure": str(
            sum(d.has_traced_loss() and d.reports_loss() and not d.has_error() for d in diagnoses)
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


def render(
    program: Path, by_form: dict[str, list[Diagnosis]], names: list[str], cases: list[Case]
) -> str:
    return (
        (CARD / "diagnose.md.in")
        .read_text()
        .format(
            version=card.version_of(program),
            runs=len(by_form["monitor"]),
            libraries=len(names) - 1,
            mistakes=len(MISTAKES),
            summary=summary(by_form),
            programs=programs(by_form, names),
            copies_runs=score_copies.count_runs(cases),
            copies_summary=score_copies.summary(cases),
            copies_programs=score_copies.programs(cases),
            **{form: causes(by_form[form]) for form in TARGETS},
        )
    )


def excused(rows: list[str], is_whole: bool) -> dict[str, int]:
    """For each form, how many misses of the programs in these rows of the report do not count."""
    report = "" if is_whole else REPORT.read_text()
    return {form: published_misses(report, rows, form) for form in FORMS}


def missed_targets(by_form: dict[str, list[Diagnosis]], known: dict[str, int]) -> list[str]:
    problems = []
    for form, diagnoses in by_form.items():
        errors, lost = errors_for_losses(diagnoses)
        if not lost:
            problems.append(f"{form}: no run has lost a lease, so nothing was judged")
        if 100 * (errors + known[form]) < TARGETS.get(form, 0) * lost:
            problems.append(f"{form}: {share(errors, lost)} are reported, not {TARGETS[form]} %")
        if wrong := sum(len(diagnosis.wrongly_seen()) for diagnosis in diagnoses):
            problems.append(f"{form}: {wrong} of the findings that are marked as seen are wrong")
        if accused := sum(diagnosis.has_false_error() for diagnosis in diagnoses):
            problems.append(f"{form}: {accused} runs in which nothing went wrong get an error")
    return problems


def print_misses(diagnoses: list[Diagnosis], cases: list[Case]) -> None:
    for diagnosis in diagnoses:
        if misses := diagnosis.misses():
            print(describe(diagnosis, misses))
    for case in cases:
        if misses := case.misses():
            print(describe(case.diagnosis, misses))


def main() -> int:
    nodes = {library.name: library.nodes for library in card.load_libraries()} | {HOMEMADE: 1}
    known_subjects = {f"{COPIES}/{subject.name}": subject for subject in copies.load_subjects()}
    known = [*nodes, COPIES, *known_subjects]
    parser = argparse.ArgumentParser(prog=".ci/diagnose", description=__doc__)
    parser.add_argument("program", metavar="PROGRAM", type=card.find_program, help="a `leasehold`")
    parser.add_argument("--write", action="store_true", help="write the report")
    parser.add_argument("--no-tests", action="store_true", help="score the logs that are on disk")
    parser.add_argument("--no-scores", action="store_true", help="only test, and keep the logs")
    parser.add_argument("--misses", action="store_true", help="list each diagnosis that is off")
    parser.add_argument(
        "names",
        metavar="LIBRARY",
        nargs="*",
        help=f"or {HOMEMADE}, {COPIES} or {COPIES}/NAME; default: all",
    )
    arguments = parser.parse_intermixed_args()
    if unknown := [name for name in arguments.names if name not in known]:
        parser.error(f"unknown library {unknown[0]}; choose from {', '.join(known)}")
    if arguments.write and arguments.names:
        parser.error("the report is about all libraries; with --write, name none")
    if arguments.no_scores and (arguments.no_tests or arguments.write or arguments.misses):
        parser.error("--no-scores only runs the tests; give it no other option")
    program = arguments.program
    chosen = arguments.names or [*nodes, COPIES]
    names = [name for name in nodes if name in chosen]
    subjects = [it for name, it in known_subjects.items() if name in chosen or COPIES in chosen]

    try:
        for name in [] if arguments.no_tests else names:
            keep_logs(program, name, nodes[name])
            print(f"{name}: tested", flush=True)
        for subject in [] if arguments.no_tests else subjects:
            copies.keep_logs(program, subject)
            print(f"{COPIES}/{subject.name}: tested", flush=True)
        if arguments.no_scores:
            return 0
        for subject in subjects:
            card.write_logs(program, subject.logs)
        tests = [test for name in names for test in tests_of(name)]
        with ThreadPoolExecutor(os.cpu_count()) as pool:
            by_test = list(pool.map(lambda test: diagnose_test(program, test), tests))
            by_subject = list(pool.map(lambda it: score_copies.cases_of(program, it), subjects))
    except (CardError, subprocess.CalledProcessError) as error:
        print(error)
        return 1
    diagnoses = [diagnosis for test in by_test for diagnosis in test]
    by_form = {form: [d for d in diagnoses if d.form == form] for form in FORMS}
    cases = [case for own in by_subject for case in own]
    if arguments.misses:
        print_misses(diagnoses, cases)
    problems = []
    if names:
        for form in TARGETS:
            print(f"\n{FORMS[form]}:\n{causes(by_form[form])}")
        print(f"\n{summary(by_form)}")
        problems += missed_targets(by_form, excused(names, len(names) == len(nodes)))
    if subjects:
        print(f"\nreal copies:\n{score_copies.programs(cases)}\n\n{score_copies.summary(cases)}")
        rows = [f"`{subject.name}`" for subject in subjects]
        is_whole = len(subjects) == len(known_subjects)
        problems += score_copies.missed_targets(cases, excused(rows, is_whole))
    if arguments.write:
        REPORT.write_text(render(program, by_form, names, cases))
    for problem in problems:
        print(f"FAILED: {problem}")
    return int(bool(problems))


if __name__ == "__main__":
    sys.exit(main())
