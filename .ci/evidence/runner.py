"""Builds the program and runs the commands of claims."""
import contextlib
import os
import platform
import re
import shlex
import shutil
import subprocess
import time
from pathlib import Path

import selection
from claims import ROOT, Claim
from records import Record

from results import NoResult, Output, Result

WORK = ROOT / "target" / "evidence"
# The part of a timeout that a command gets to stop its cluster, between SIGTERM and SIGKILL.
STOP_SECONDS = 5.0


def git(*arguments: str) -> str:
    return subprocess.check_output(["git", *arguments], cwd=ROOT, text=True).strip()


def has_same_code(commit: str) -> bool:
    """Returns true if the working tree differs from `commit` only in its documentation."""
    diff = ["git", "diff", "--quiet", commit, "--", ".", ":!docs/data", ":!*.md"]
    return subprocess.run(diff, cwd=ROOT, stderr=subprocess.DEVNULL, check=False).returncode == 0


def hardware() -> str:
    model = re.search(r"^model name\s*: (.*)", Path("/proc/cpuinfo").read_text(), re.MULTILINE)
    return f"{len(os.sched_getaffinity(0))} cores, {model[1] if model else platform.machine()}"


def wait(process: subprocess.Popen[bytes], timeout: float | None) -> float | None:
    """Returns the peak memory in MiB, or None if the process had to be stopped to meet `timeout`."""
    if timeout is None:
        _, status, usage = os.wait4(process.pid, 0)
        process.returncode = os.waitstatus_to_exitcode(status)
        return usage.ru_maxrss / 1024
    with contextlib.suppress(subprocess.TimeoutExpired):
        process.wait(timeout - STOP_SECONDS)
        # Only a slice has a timeout, and it measures no memory.
        return 0
    process.terminate()
    with contextlib.suppress(subprocess.TimeoutExpired):
        process.wait(STOP_SECONDS)
    process.kill()
    process.wait()
    return None


class Runner:
    def __init__(self, is_release: bool) -> None:
        self.is_release = is_release
        self.programs: dict[bool, Path] = {}
        WORK.mkdir(parents=True, exist_ok=True)
        # The example sink needs the Python packages of drivers/check, and Debian's PostgreSQL.
        paths = [ROOT / "target/drivers/venv/bin", *Path("/usr/lib/postgresql").glob("*/bin")]
        self.env = os.environ | {"PATH": ":".join([*map(str, paths), os.environ["PATH"]])}

    def program(self, has_seeded_bugs: bool) -> Path:
        if has_seeded_bugs not in self.programs:
            build = ["build", "--release"] if self.is_release else ["build"]
            features = ["--features", "seeded-bugs"] if has_seeded_bugs else []
            subprocess.run(["cargo", *build, *features, "--locked", "--quiet"], cwd=ROOT, check=True)
            built = ROOT / "target" / ("release" if self.is_release else "debug") / "highwater"
            copy = WORK / ("highwater-seeded" if has_seeded_bugs else "highwater")
            self.programs[has_seeded_bugs] = built.copy(copy, preserve_metadata=True)
        return self.programs[has_seeded_bugs]

    def run(self, claim: Claim, timeout: float | None = None) -> tuple[Result | None, float]:
        """Returns the result, or None if the command gave none, and the command's duration."""
        try:
            output = self.execute(claim, timeout)
            result = claim.read(output)
        except NoResult as reason:
            print(f"{claim.name}: no result: {reason}", flush=True)
            return None, 0
        except (AttributeError, LookupError, TypeError, ValueError) as error:
            print(f"{claim.name}: unexpected output in {directory_of(claim)}: {error!r}", flush=True)
            return None, 0
        state = "holds" if result.holds else f"DOES NOT HOLD: {result.rows}; see {directory_of(claim)}"
        print(f"{claim.name}: {state} ({output.seconds:.0f} s)", flush=True)
        return result, output.seconds

    def execute(self, claim: Claim, timeout: float | None) -> Output:
        program, directory = self.program(claim.needs_seeded_bugs), directory_of(claim)
        shutil.rmtree(directory, ignore_errors=True)
        directory.mkdir(parents=True)
        if claim.setup and subprocess.run(claim.setup, shell=True, cwd=ROOT, check=False).returncode:
            raise NoResult(f"`{claim.setup}` failed")
        flags = ["--format", "json", "--results", str(directory)]
        command = [str(program), *shlex.split(claim.arguments), *flags]
        stdout, stderr = directory / "output.json", directory / "stderr.log"
        with stdout.open("w") as out, stderr.open("w") as err:
            start = time.monotonic()
            process = subprocess.Popen(command, cwd=ROOT, env=self.env, stdout=out, stderr=err)
            peak_mib = wait(process, timeout)
        seconds, code = time.monotonic() - start, process.returncode
        if peak_mib is None:
            raise NoResult("stopped at the end of the budget")
        # Other exit codes mean that nothing was tested, as on a host that lacks a prerequisite.
        if code not in (0, 1, 2) or not stdout.stat().st_size:
            raise NoResult("\n".join([f"exit code {code}", *stderr.read_text().splitlines()[-5:]]))
        return Output(stdout.read_text(), code, seconds, peak_mib)

    def check_slice(self, order: list[Claim], known: dict[str, Record], budget: float) -> bool:
        """Runs claims until the budget is spent. A gate fails if two runs in a row contradict it.

        Any other claim runs once, is stopped when the budget ends, and is only reported.
        """
        deadline = time.monotonic() + budget
        gates: list[bool] = []
        others: list[bool] = []
        for claim in order:
            left, needed = deadline - time.monotonic(), selection.expected_seconds(claim, known)
            if selection.is_gate(claim, known):
                if not gates or needed < left:
                    attempts = (self.run(claim)[0] for _ in range(2))
                    gates.append(any(result and result.holds for result in attempts))
            elif needed + STOP_SECONDS < left:
                result, _ = self.run(claim, timeout=left)
                others.append(result is not None and result.holds)
        print(f"{sum(gates)} of {len(gates)} gates and {sum(others)} of {len(others)} other claims hold")
        return bool(gates) and all(gates)


def directory_of(claim: Claim) -> Path:
    return WORK / re.sub("[/:]", "-", claim.name)
