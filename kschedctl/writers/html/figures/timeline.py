"""Timelines with one row per pod, colored by state."""

from __future__ import annotations

from collections.abc import Sequence
from types import MappingProxyType
from typing import Final

from kschedctl.reports.layout.charts import TimeLane, TimelineChart
from kschedctl.reports.layout.tone import Tone
from kschedctl.writers.html.elements import Markup, element, stretched_svg
from kschedctl.writers.html.figures.axes import ticks, x_axis
from kschedctl.writers.html.figures.legend import legend_line

_COLORS_BY_TONE: Final = MappingProxyType(
    {Tone.YES: (0, 1), Tone.NO: (2, 3), Tone.MIXED: (6, 4), Tone.PLAIN: (8, 5, 9)}
)
_WIDTH: Final = 1000
_HINT: Final = "Hover over a row, or use the arrow keys, to see its events."


def render_timeline(chart: TimelineChart) -> Markup:
    """Render the rows on a shared time axis."""
    span_end_times = (span.end for lane in chart.lanes for span in lane.spans)
    duration = max(chart.seconds, *span_end_times, 0.0) or 1.0
    colors = _state_colors([tone for _, tone in chart.states])
    used_states = {span.state for lane in chart.lanes for span in lane.spans}
    lane_rows = [_render_lane(lane, colors, duration, is_first=index == 0) for index, lane in enumerate(chart.lanes)]
    time_axis = element("div", element("span"), x_axis(ticks(0, duration), "seconds"))
    legend = [(label, colors[index], "") for index, (label, _) in enumerate(chart.states) if index in used_states]
    notes = [element("p", chart.note, class_="dim")] if chart.note else []
    return element(
        "figure",
        element("figcaption", chart.title),
        legend_line(legend),
        element("p", _HINT, class_="told", aria_live="polite"),
        element("div", *lane_rows, time_axis, class_="lanes"),
        *notes,
        class_="story",
    )


def _state_colors(tones: Sequence[Tone]) -> list[int]:
    """Give each state a distinct color that suits its tone."""
    unused_colors = {tone: iter(colors) for tone, colors in _COLORS_BY_TONE.items()}
    return [next(unused_colors[tone], 10) for tone in tones]


def _render_lane(lane: TimeLane, colors: Sequence[int], duration: float, *, is_first: bool) -> Markup:
    lane_rects = [element("rect", class_="track", width=_WIDTH, height=10)]
    for span in lane.spans:
        start, end = (_WIDTH * seconds / duration for seconds in (span.start, span.end))
        width = f"{max(end - start, 2):.1f}"
        lane_rects.append(element("rect", class_=f"k{colors[span.state]}", x=f"{start:.1f}", width=width, height=10))
    for seconds in dict.fromkeys(seconds for seconds, _ in lane.told):
        position = min(_WIDTH * seconds / duration, _WIDTH - 3)
        lane_rects.append(element("rect", class_="mark-line", x=f"{position:.1f}", width=3, height=10))
    lane_svg = stretched_svg(*lane_rects, width=_WIDTH, height=10)
    events_text = "; ".join(f"{seconds:g} s {text}" for seconds, text in lane.told)
    return element(
        "div",
        element("span", lane.label, class_="who"),
        lane_svg,
        role="img",
        tabindex=0 if is_first else -1,
        aria_label=f"{lane.label}: {events_text}" if events_text else lane.label,
        class_="lane",
    )
