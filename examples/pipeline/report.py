"""The report: one HTML file with the answers to questions.sql."""

from html import escape
from pathlib import Path

from examples.pipeline.charts import bars, lines
from examples.pipeline.evening import START
from examples.pipeline.expected import Row


def card(question: str, note: str, chart: str) -> str:
    return f"<section><h2>{question}</h2><p>{escape(note)}</p>{chart}</section>"


def page(answers: dict[str, list[Row]]) -> str:
    [(viewers, sessions, hours, revenue, events, garbled)] = answers["totals"]
    figures = {"Viewers": f"{viewers:,}", "Sessions": f"{sessions:,}", "Hours watched": f"{hours:,.0f}", "Monthly revenue": f"${revenue:,.0f}"}
    alerts = [
        f"Alert in {region} from {start:%H:%M} to {end:%H:%M}: {errors} of {plays} attempts failed."
        for region, start, end, errors, plays in answers["alerts"]
    ]
    shaded = [(row[1], row[2]) for row in answers["alerts"]]
    over_time = [
        card("What caught on?", "Playbacks started per five minutes, for the top three titles.", lines("Playbacks over time", answers["plays"])),
        card("Where did playback fail?", " ".join(alerts), lines("Error rate over time", answers["errors"], "%", shaded)),
    ]
    breakdowns = [
        card("What was trending?", "Minutes in first place.", bars(answers["trending"])),
        card("Which genres are watched?", "Hours watched.", bars(answers["genres"])),
        card("On which devices?", "Viewers.", bars(answers["devices"])),
        card("Do higher plans watch more?", "Minutes watched per session.", bars(answers["plans"])),
        card("Does search help?", "Sessions in which a playback started.", bars(answers["search"], "%")),
        card("What is recommended next?", "Viewers, by their current recommendation.", bars(answers["recommendations"])),
    ]
    return f"""<!doctype html>
<html lang="en">
<meta charset="utf-8">
<meta name="viewport" content="width=device-width, initial-scale=1">
<title>One evening of a video service</title>
<style>{Path(__file__).with_name("report.css").read_text()}</style>
<header>
<h1>One evening of a video service</h1>
<p>{START:%A, %-d %B %Y}, in UTC. Synthetic data, from Caudal topics to Iceberg tables, queried by DuckDB.</p>
</header>
<main>
<dl>{"".join(f"<div><dt>{name}</dt><dd>{value}</dd></div>" for name, value in figures.items())}</dl>
<div class="wide">{"".join(over_time)}</div>
<div class="narrow">{"".join(breakdowns)}</div>
</main>
<footer>{events:,} events were loaded, and {garbled} malformed records went to the error table. One of three brokers was killed during the
run. Every table equals a direct computation from the same data.</footer>
</html>
"""
