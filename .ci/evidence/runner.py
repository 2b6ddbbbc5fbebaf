"""Builds the program and runs the command of a claim."""
import os
import platform
import re
import shlex
import shutil
import subprocess
import time
from pathlib import Path

from claims import ROOT, Claim
from results import Output, Result

WORK = ROOT / "target" / "evidence"


def git(*arguments: str) -> str:
    return subprocess.check_output(["git", *arguments], cwd=ROOT, text=True).strip()


def has_same_code(commit: str) -> bool:
    """Returns true if the working tree differs from `commit` only in its documentation."""
    diff = ["git", "diff", "--quiet", commit, "--", ".", ":!docs/data", ":!*.md"]
    return subprocess.run(diff, cwd=ROOT, stderr=subprocess.DEVNULL).returncode == 0


def hardware() -> str:
    model = re.search(r"^model name\s*: (.*)", Path("/proc/cpuinfo").read_text(), re.MULTILINE)
    return f"{len(os.sched_getaffinity(0))} cores, {model[1] if model else platform.machine()}"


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
            self.programs[has_seeded_bugs] = shutil.copy(built, copy)
        return self.programs[has_seeded_bugs]

    def run(self, claim: Claim) -> tuple[Result | None, float]:
        """Returns the result, or None if the command gave none, and the command's duration."""
        program, directory = self.program(claim.needs_seeded_bugs), directory_of(claim)
        shutil.rmtree(directory, ignore_errors=True)
        directory.mkdir(parents=True)
        if claim.setup:
            subprocess.run(claim.setup, shell=True, cwd=ROOT, check=True)
        flags = ["--format", "json", "--results", str(directory)]
        command = [str(program), *shlex.split(claim.arguments), *flags]
        stdout, stderr = directory / "output.json", directory / "stderr.log"
        with stdout.open("w") as out, stderr.open("w") as err:
            start = time.monotonic()
            process = subprocess.Popen(command, cwd=ROOT, env=self.env, stdout=out, stderr=err)
            _, status, usage = os.wait4(process.pid, 0)
        seconds, code = time.monotonic() - start, os.waitstatus_to_exitcode(status)
        # Other exit codes mean that nothing was tested, as on a host that lacks a prerequisite.
        if code not in (0, 1, 2) or not stdout.stat().st_size:
            last = "\n".join(stderr.read_text().splitlines()[-5:])
            print(f"{claim.name}: no result (exit code {code})\n{last}", flush=True)
            return None, seconds
        result = claim.read(Output(stdout.read_text(), code, seconds, usage.ru_maxrss / 1024))
        state = "holds" if result.holds else f"DOES NOT HOLD: {result.rows}; see {directory}"
        print(f"{claim.name}: {state} ({seconds:.0f} s)", flush=True)
        return result, seconds


def directory_of(claim: Claim) -> Path:
    return WORK / re.sub("[/:]", "-", claim.name)
