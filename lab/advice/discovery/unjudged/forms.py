"""Reports a Helm chart, template or Terraform file beside an audited cluster as unchecked, with the user's next step.

Such files must be rendered first, or replaced by the settings of the running cluster.
"""

from collections.abc import Sequence
from pathlib import Path

from lab.advice.advisors import advisor_named
from lab.advice.discovery.choice import Choice, system_title
from lab.advice.discovery.unread import Unread, UnreadForm, shell_argument
from lab.advice.findings.unjudged_item import Relevance, UnjudgedItem, UnjudgedKind, digest_of
from lab.plan.settings.formats.text_files import TextFile


def unjudged_form(form: Unread, files: Sequence[TextFile], source: Path, relevance: Relevance) -> UnjudgedItem:
    """Return the unjudged item which says that a chart, a template or another form is not read, and how to get it
    judged. ``files`` are all that it consists of, the main one first."""
    step, command = form_next_step(form, source, "lab audit")
    what = f"{form_clause(form)} is not read"
    return UnjudgedItem(UnjudgedKind.FILE, files[0].place(), what, relevance, step, command, files_digest(files))


def files_digest(files: Sequence[TextFile]) -> str:
    """Return a checksum of files that depends neither on their names nor on their order."""
    return digest_of(*sorted(digest_of(file.text) for file in files))


def form_clause(form: Unread) -> str:
    """Return a phrase that says what an unread file is, such as "a Helm chart for Kafka"."""
    if form.form is UnreadForm.OPERATOR:
        return f"a resource of {form.service}"
    if form.service:
        return f"the definition of {form.service}"
    return f"{form.form} for {system_title(form.system)}"


def form_next_step(form: Unread, source: Path, program: str) -> tuple[str, str]:
    """Return what the user must do to get an unread chart, template or compose file judged (render it, run it, or dump
    the cluster), and the command for that."""
    if form.commands:
        pipe = f"{form.commands[0]} | {Choice(form.system).command(program, Path('-'))}"
        return "render it", " && ".join(filter(None, (form.preparation, pipe)))
    if form.form is UnreadForm.COMPOSE:
        return (
            "run its containers",
            f"lab assess {shell_argument(source / form.names[0] if source.is_dir() else source)}",
        )
    return dump_step(form.system, program)


def dump_step(system: str, program: str = "lab audit") -> tuple[str, str]:
    """Return the advice to dump a running cluster, and in one line the commands that dump and then read it."""
    lines = map(str, advisor_named(system).dump_commands)
    return "dump the running cluster into an empty folder", "; ".join([*lines, f"{program} ."])
