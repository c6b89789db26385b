"""The report card's table of frameworks, from the runs of .ci/services."""

import hashlib
import json
import re
import shutil
import tomllib
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import takeover

CARD = Path(__file__).resolve().parent
RUNS = CARD.parents[1] / "target/service-runs"
REPORTS = CARD.parents[1] / "reports"
STORED = REPORTS / "report_card/frameworks"
FRAMEWORKS = tomllib.loads((CARD / "frameworks.toml").read_text())
HEADER = ["framework", "what was seen, with its plan", "a crash blocks the job for", "remark"]


def crash_time(name: str, hazards: dict[str, dict[str, Any]]) -> str:
    if work := FRAMEWORKS[name].get("work"):
        print(f"{name}: timing a crash", flush=True)
        return f"{takeover.seconds(CARD.parent / 'services' / name / 'run.sh', work):.1f}s (timed)"
    if hazards["no_ttl"]["verdict"] == "found":
        return "as long as nobody deletes the lock"
    blocked = re.search(r"blocked for ([^;]+)", hazards["crash_blocks_lock"]["reason"] or "")
    return blocked[1] if blocked else "not measured"


def store(program: Path, version: str) -> None:
    """Replaces all results and plans. Raises before that if a service has no complete report."""
    digest = hashlib.sha256(program.read_bytes()).hexdigest()
    if old := [it for it in FRAMEWORKS if (RUNS / it / "program").read_text() != digest]:
        raise ValueError(f"{old[0]} was tested with another program")
    reports = {name: json.loads((RUNS / name / "report.json").read_text()) for name in FRAMEWORKS}
    if cut := [name for name, report in reports.items() if report["interrupted"]]:
        raise ValueError(f"the test of {cut[0]} was interrupted")
    by_name = {name: {it["name"]: it for it in reports[name]["hazards"]} for name in reports}
    crashes = {name: crash_time(name, hazards) for name, hazards in by_name.items()}
    shutil.rmtree(STORED, ignore_errors=True)
    for name, hazards in by_name.items():
        (STORED / name).mkdir(parents=True)
        for hazard in hazards.values():
            if hazard["verdict"] == "found" and hazard["plan_file"]:
                plan = STORED / name / f"{hazard['name']}.toml"
                shutil.copy(RUNS / name / hazard["plan_file"], plan)
        result = {
            "measured_with": version,
            "crash": crashes[name],
            "verdicts": {name: hazard["verdict"] for name, hazard in hazards.items()},
        }
        (STORED / name / "result.json").write_text(json.dumps(result, indent=1) + "\n")


def results() -> dict[str, dict[str, Any]]:
    files = sorted(STORED.glob("*/result.json"))
    return {file.parent.name: json.loads(file.read_text()) for file in files}


def rows() -> Iterator[list[str]]:
    for name, result in results().items():
        verdicts, seen = result["verdicts"], []
        for hazard in sorted(it for it in verdicts if verdicts[it] == "found"):
            plan = STORED / name / f"{hazard}.toml"
            seen.append(f"[{hazard}]({plan.relative_to(REPORTS)})" if plan.exists() else hazard)
        seen = seen or ["no failure" if "clean" in verdicts.values() else "nothing was checked"]
        for verdict in ("not_checked", "inconclusive"):
            if count := list(verdicts.values()).count(verdict):
                seen.append(f"({count} {verdict.replace('_', ' ')})")
        title = f"[{FRAMEWORKS[name]['title']}](../tests/services/{name})"
        yield [title, "<br>".join(seen), result["crash"], FRAMEWORKS[name]["remark"]]
