-- The queries behind the report. They run in DuckDB, on the views of video.duckdb.

-- name: totals
SELECT count(DISTINCT viewer_id), count(*), sum(watched_seconds) / 3600,
    (SELECT sum(monthly_price) FROM subscriptions), (SELECT count(*) FROM events), (SELECT count(*) FROM events_errors)
FROM sessions;

-- name: plays
-- Playbacks that started in each five minutes, for the three most watched titles.
WITH top AS (SELECT title FROM activity WHERE title IS NOT NULL GROUP BY title ORDER BY count(*) DESC, title LIMIT 3)
SELECT title, time_bucket(INTERVAL 5 MINUTE, event_time), count(*)
FROM activity SEMI JOIN top USING (title)
WHERE action = 'play' AND error IS NULL
GROUP BY ALL ORDER BY ALL;

-- name: errors
SELECT region, time_bucket(INTERVAL 2 MINUTE, event_time), 100 * count(error) / count(*)
FROM activity
WHERE action = 'play'
GROUP BY ALL ORDER BY ALL;

-- name: alerts
SELECT region, min(minute_start), max(minute_start) + INTERVAL 1 MINUTE, sum(errors), sum(plays)
FROM alerts
GROUP BY region ORDER BY region;

-- name: trending
SELECT title, count(*) AS minutes FROM trending WHERE place = 1 GROUP BY title ORDER BY minutes DESC, title LIMIT 5;

-- name: genres
SELECT titles.genre, sum(watched_seconds) / 3600 AS hours
FROM activity JOIN titles ON titles.id = activity.title_id
GROUP BY ALL ORDER BY hours DESC;

-- name: plans
SELECT plan, avg(watched_seconds) / 60 AS minutes
FROM sessions JOIN subscriptions USING (viewer_id)
GROUP BY plan ORDER BY minutes DESC;

-- name: search
SELECT if(searches > 0, 'with a search', 'without a search'), 100 * avg((plays > 0)::int) FROM sessions GROUP BY ALL ORDER BY ALL;

-- name: devices
SELECT device, count(DISTINCT viewer_id) AS viewers FROM activity GROUP BY device ORDER BY viewers DESC;

-- name: recommendations
SELECT reason, count(*) AS viewers FROM recommendations GROUP BY reason ORDER BY viewers DESC;
