"""Draws results as SVG: one panel per drill, on a common time axis."""

import math
import re
from collections.abc import Sequence
from xml.etree import ElementTree

from .report import milliseconds
from .runner import Result

WIDTH, LEFT, RIGHT, TOP, PANEL, PLOT = 960, 250, 20, 70, 92, 64
BUCKET_SECONDS = 0.1
MIN_LATENCY_SECONDS, LATENCY_DECADES = 0.001, 3.5
FAULT, LATENCY, GAP, FAILED, GRID, INK = "#fdebc8", "#2166ac", "#b2182b", "#777777", "#dddddd", "#222222"
NOT_XML = re.compile("[\x00-\x1f\ud800-\udfff\ufffe\uffff]")


class _Canvas:
    def __init__(self, height: int) -> None:
        self.root = ElementTree.Element("svg", {
            "xmlns": "http://www.w3.org/2000/svg", "viewBox": f"0 0 {WIDTH} {height}", "width": str(WIDTH),
            "height": str(height), "font-family": "sans-serif", "font-size": "12"})
        self.box(0, 0, WIDTH, height, "white")

    def box(self, x: float, y: float, width: float, height: float, color: str) -> None:
        self.boxes([(x, y, width, height)], color)

    def boxes(self, boxes: Sequence[tuple[float, float, float, float]], color: str) -> None:
        path = "".join(f"M{x:.1f} {y:.1f}h{w:.1f}v{h:.1f}h{-w:.1f}z" for x, y, w, h in boxes)
        if path:
            ElementTree.SubElement(self.root, "path", d=path, fill=color)

    def text(self, x: float, y: float, text: str, color: str = INK, anchor: str = "start", bold: bool = False) -> None:
        attributes = {"x": f"{x:.1f}", "y": f"{y:.1f}", "fill": color, "text-anchor": anchor}
        if bold:
            attributes["font-weight"] = "bold"
        ElementTree.SubElement(self.root, "text", attributes).text = NOT_XML.sub("\ufffd", text)


def _height(latency: float) -> float:
    decades = math.log10(max(latency, MIN_LATENCY_SECONDS) / MIN_LATENCY_SECONDS)
    return max(1, PLOT * min(1, decades / LATENCY_DECADES))


def _panel(canvas: _Canvas, result: Result, top: float, scale: float) -> None:
    def x(moment: float) -> float:
        return LEFT + (moment - result.start) * scale

    bottom, (gap_start, gap_end) = top + PLOT, result.gap
    canvas.box(x(result.injected), top, (result.healed - result.injected) * scale, PLOT, FAULT)
    for latency, label in ((0.001, "1 ms"), (0.01, "10 ms"), (0.1, "100 ms"), (1, "1 s")):
        canvas.box(LEFT, bottom - _height(latency), WIDTH - LEFT - RIGHT, 0.5, GRID)
        canvas.text(LEFT - 6, bottom - _height(latency) + 4, label, FAILED, "end")
    slowest: dict[int, float] = {}
    failed: set[int] = set()
    for write in result.history.writes:
        if write.revision is None:
            failed.add(int((write.start - result.start) / BUCKET_SECONDS))
        elif write.end <= result.end:
            bucket = int((write.end - result.start) / BUCKET_SECONDS)
            slowest[bucket] = max(slowest.get(bucket, 0), write.end - write.start)
    width = BUCKET_SECONDS * scale
    canvas.boxes([(LEFT + b * width, bottom - _height(s), width, _height(s)) for b, s in slowest.items()], LATENCY)
    canvas.box(x(gap_start), bottom + 2, max(1, (gap_end - gap_start) * scale), 5, GAP)
    canvas.boxes([(LEFT + bucket * width, bottom + 9, width, 3) for bucket in sorted(failed)], FAILED)
    canvas.text(12, top + 14, result.name, bold=True)
    canvas.text(12, top + 31, f"no writes for {milliseconds(gap_end - gap_start)}")
    canvas.text(12, top + 47, f"put p99 {milliseconds(result.p99_seconds)}")
    if broken := [f"{kind}: {len(lines)}" for kind, lines in result.violations.items() if lines]:
        canvas.text(12, top + 63, "BROKEN", GAP, bold=True)
        canvas.text(WIDTH - RIGHT, top + 10, ", ".join(broken), GAP, "end", bold=True)
    else:
        canvas.text(12, top + 63, "guarantees held")


def draw(title: str, results: Sequence[Result]) -> str:
    axis = TOP + PANEL * len(results)
    canvas = _Canvas(axis + 24)
    canvas.text(12, 22, title, bold=True)
    legend = [
        (FAULT, "fault"), (LATENCY, "slowest put per 100 ms"), (GAP, "longest time without writes"),
        (FAILED, "failed puts"),
    ]
    left = 12
    for color, label in legend:
        canvas.box(left, 36, 12, 12, color)
        canvas.text(left + 17, 46, label)
        left += 45 + 7 * len(label)
    seconds = math.ceil(max((result.end - result.start for result in results), default=1))
    scale = (WIDTH - LEFT - RIGHT) / seconds
    for row, result in enumerate(results):
        _panel(canvas, result, TOP + PANEL * row, scale)
    for second in range(0, seconds + 1, math.ceil(seconds / 12)):
        canvas.box(LEFT + second * scale, axis - 8, 1, 5, INK)
        canvas.text(LEFT + second * scale, axis + 10, f"{second} s", anchor="middle")
    return ElementTree.tostring(canvas.root, encoding="unicode") + "\n"
