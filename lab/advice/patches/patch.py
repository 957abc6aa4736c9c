"""The type for a proposed configuration patch: its file, the command that applies it, and the steps around that."""

from collections import Counter
from dataclasses import dataclass
from pathlib import Path
from typing import Any, Final

from checkers.text.formatting import many
from lab.advice.config_parsing.editing import ManualStep, StepKind

STEPS_SHOWN: Final = 12  # of each kind


@dataclass(frozen=True, slots=True)
class Patch:
    """How to apply one step of the advice. Without a ``path``, no file can be patched."""

    title: str
    path: Path | None = None
    command: str = ""
    settings: tuple[str, ...] = ()  # that the patch sets, as KEY=VALUE
    corrected: tuple[str, ...] = ()  # the misread lines that it corrects, as FILE:LINE
    files: tuple[str, ...] = ()
    steps: tuple[ManualStep, ...] = ()

    def instructions(self, limit: int | None = STEPS_SHOWN) -> list[ManualStep]:
        """Return all that the user does, in its order. Beyond ``limit`` steps of a kind, the others are counted."""
        edits = [f"correct {many(len(self.corrected), 'misread line')}"] if self.corrected else []
        edits += [f"set {', '.join(f'`{one}`' for one in self.settings)}"] if self.settings else []
        text = f"{' and '.join(edits)} in your files"
        text = f"{text[0].upper()}{text[1:]}:"
        applying = [ManualStep(StepKind.EDIT, text, self.command)] if self.path else []
        steps = [*applying, *self.steps]
        counts = Counter(step.kind for step in steps)
        shown = []
        for kind in StepKind:
            shown += [step for step in steps if step.kind is kind][:limit]
            if limit is not None and counts[kind] > limit:
                shown.append(ManualStep(kind, f"--json lists {counts[kind] - limit:,} more such steps."))
        return shown or [ManualStep(StepKind.EDIT, "There is no setting to change in your files, and so no patch.")]

    def to_json(self) -> dict[str, Any]:
        """Return it as plain JSON values."""
        return {
            "title": self.title,
            "path": self.path and str(self.path),
            "command": self.command or None,
            "settings": list(self.settings),
            "corrected": list(self.corrected),
            "files": list(self.files),
            "binary_files": [],  # programs may still read this key
            "steps": [{"kind": one.kind.value, "text": one.text, "command": one.command or None} for one in self.steps],
        }
