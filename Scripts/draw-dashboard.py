#!/usr/bin/env python3
"""Renders monitoring/grafana-dashboard.json as an HTML page, with data from a Prometheus server.

Use it for the screenshot in docs/, or to preview a change of the dashboard without Grafana:

    Scripts/draw-dashboard.py http://localhost:9090 JOB MINUTES > dashboard.html
"""

import html
import json
import pathlib
import sys
import time
import urllib.parse
import urllib.request

DASHBOARD = pathlib.Path(__file__).resolve().parent.parent / "monitoring/grafana-dashboard.json"
COLUMN, ROW, GAP, POINTS = 60, 34, 8, 240
COLORS = ["#73bf69", "#f2cc0c", "#5794f2", "#ff9830", "#f2495c", "#b877d9"]

STYLE = """
body { margin: 0; background: #111217; color: #ccccdc; font: 13px system-ui, sans-serif; }
section { position: absolute; background: #181b1f; border: 1px solid #2a2d33; border-radius: 2px; }
h2 { font-size: 13px; font-weight: 500; margin: 8px 10px; }
.stat { font-size: 40px; text-align: center; color: #73bf69; }
svg { display: block; } text { fill: #8e8e9c; font-size: 11px; }
p { margin: 2px 10px; font-size: 11px; white-space: nowrap; overflow: hidden; }
b { display: inline-block; width: 12px; height: 3px; margin-right: 6px; vertical-align: middle; }
"""


def quantity(value, unit):
    """A number as Grafana writes it."""
    if unit == "s":
        factor, name = next(((f, n) for f, n in ((1, "s"), (1e3, "ms")) if value * f >= 1), (1e6, "µs"))
        return f"{value * factor:.3g} {name}"
    if unit == "percent":
        return f"{value:.3g} %"
    names = {"bytes": ["B", "KiB", "MiB", "GiB", "TiB"], "Bps": ["B/s", "kB/s", "MB/s", "GB/s"]}
    suffix = {"reqps": " req/s", "ops": " ops/s"}.get(unit, "")
    step = 1024 if unit == "bytes" else 1000
    names = names.get(unit, [suffix, " K" + suffix.strip(), " M" + suffix.strip()])
    place = 0
    while value >= step and place < len(names) - 1:
        value /= step
        place += 1
    return f"{value:.3g} {names[place].strip()}".strip()


class Prometheus:
    def __init__(self, address, job, minutes):
        self.address, self.job = address, job
        self.end = time.time()
        self.start = self.end - 60 * minutes

    def series(self, expression):
        """What Grafana would get for a panel: lists of times and values, by their labels."""
        expression = expression.replace("$job", self.job).replace("$__rate_interval", "1m")
        step = (self.end - self.start) / POINTS
        query = urllib.parse.urlencode(
            {"query": expression, "start": self.start, "end": self.end, "step": step})
        with urllib.request.urlopen(f"{self.address}/api/v1/query_range?{query}") as answer:
            for result in json.load(answer)["data"]["result"]:
                points = [(at, float(value)) for at, value in result["values"]]
                yield result["metric"], [point for point in points if point[1] == point[1]]


def legend(template, labels):
    for name, value in labels.items():
        template = template.replace("{{" + name + "}}", value)
    return template


def chart(prometheus, panel, width, height):
    """The lines of a panel, and their names below."""
    unit = panel["fieldConfig"]["defaults"]["unit"]
    lines = [(legend(target["legendFormat"], labels), points)
             for target in panel["targets"] for labels, points in prometheus.series(target["expr"])]
    lines = sorted(line for line in lines if line[1])
    top = max((value for _, points in lines for _, value in points), default=0) * 1.1 or 1
    left, bottom = 62, height - 56 - 14 * min(len(lines), 4)
    span = prometheus.end - prometheus.start

    def place(at, value):
        x = left + (width - left - 12) * (at - prometheus.start) / span
        return f"{x:.1f},{bottom - (bottom - 8) * value / top:.1f}"

    out = [f'<svg width="{width}" height="{bottom + 18}">']
    for part in range(5):
        y = bottom - (bottom - 8) * part / 4
        out.append(f'<path d="M{left} {y}H{width - 12}" stroke="#2a2d33"/>'
                   f'<text x="{left - 6}" y="{y + 4}" text-anchor="end">'
                   f"{quantity(top * part / 4, unit)}</text>")
    for part in range(4):
        at = prometheus.start + span * (part + 0.5) / 4
        out.append(f'<text x="{place(at, 0).split(",")[0]}" y="{bottom + 14}" text-anchor="middle">'
                   f'{time.strftime("%H:%M:%S", time.gmtime(at))}</text>')
    names = []
    for number, (name, points) in enumerate(lines):
        color = COLORS[number % len(COLORS)]
        path = " ".join(place(*point) for point in points)
        out.append(f'<polyline points="{path}" fill="none" stroke="{color}" stroke-width="1.5"/>')
        names.append(f'<p><b style="background:{color}"></b>{html.escape(name)}</p>')
    return "".join(out) + "</svg>" + "".join(names[:4])


def main():
    address, job, minutes = sys.argv[1:]
    prometheus = Prometheus(address, job, float(minutes))
    print(f"<!doctype html><meta charset=utf-8><title>Martlet</title><style>{STYLE}</style>")
    for panel in json.loads(DASHBOARD.read_text())["panels"]:
        at = panel["gridPos"]
        width, height = at["w"] * COLUMN - GAP, at["h"] * ROW - GAP
        if panel["type"] == "stat":
            found = [points[-1][1] for target in panel["targets"]
                     for _, points in prometheus.series(target["expr"]) if points]
            unit = panel["fieldConfig"]["defaults"]["unit"]
            text = quantity(found[0], unit) if found else "No data"
            content = f'<div class="stat">{text}</div>'
        else:
            content = chart(prometheus, panel, width, height)
        print(f'<section style="left:{at["x"] * COLUMN + GAP}px;top:{at["y"] * ROW + GAP}px;'
              f'width:{width}px;height:{height}px"><h2>{html.escape(panel["title"])}</h2>{content}'
              "</section>")


main()
