-- The stream job. RunSql.java runs these statements, and replaces ${bootstrap} with the brokers' addresses.

-- Connector options that the tables below inherit.
CREATE TABLE kafka WITH (
    'connector' = 'kafka',
    'properties.bootstrap.servers' = '${bootstrap}',
    'properties.group.id' = 'flink',
    'properties.isolation.level' = 'read_committed',
    'scan.startup.mode' = 'earliest-offset'
);

CREATE TABLE changes WITH (
    'format' = 'debezium-json',
    'debezium-json.schema-include' = 'true',
    'debezium-json.timestamp-format.standard' = 'ISO-8601'
) LIKE kafka;

CREATE TABLE json_topic WITH (
    'format' = 'json',
    'json.timestamp-format.standard' = 'ISO-8601',
    'json.encode.ignore-null-fields' = 'true',
    'sink.delivery-guarantee' = 'exactly-once'
) LIKE kafka;

-- Inputs.

CREATE TABLE events (
    event_id BIGINT, event_time TIMESTAMP_LTZ(3), viewer_id INT, action STRING, device STRING,
    title_id INT, watched_seconds INT, error STRING,
    WATERMARK FOR event_time AS event_time - INTERVAL '5' SECOND
) WITH ('topic' = 'events', 'json.ignore-parse-errors' = 'true') LIKE json_topic;

CREATE TABLE titles (
    id INT PRIMARY KEY NOT ENFORCED, name STRING, genre STRING, `seconds` INT, next_id INT, similar_id INT,
    changed_at TIMESTAMP_LTZ(3),
    WATERMARK FOR changed_at AS changed_at - INTERVAL '1' SECOND
) WITH ('topic' = 'video.public.titles') LIKE changes;

CREATE TABLE subscriptions (
    viewer_id INT PRIMARY KEY NOT ENFORCED, region STRING, `plan` STRING,
    changed_at TIMESTAMP_LTZ(3),
    WATERMARK FOR changed_at AS changed_at - INTERVAL '1' SECOND
) WITH ('topic' = 'video.public.subscriptions') LIKE changes;

-- Outputs.

CREATE TABLE activity (
    event_id BIGINT, event_time TIMESTAMP_LTZ(3), viewer_id INT, action STRING, device STRING,
    title_id INT, watched_seconds INT, error STRING, region STRING, `plan` STRING,
    title STRING, genre STRING, title_seconds INT, next_id INT, similar_id INT
) WITH (
    'topic' = 'activity', 'sink.transactional-id-prefix' = 'activity', 'key.format' = 'json', 'key.fields' = 'viewer_id'
) LIKE json_topic;

CREATE TABLE sessions (
    viewer_id INT, started_at TIMESTAMP_LTZ(3), ended_at TIMESTAMP_LTZ(3),
    events BIGINT, searches BIGINT, plays BIGINT, watched_seconds INT
) WITH ('topic' = 'sessions', 'sink.transactional-id-prefix' = 'sessions') LIKE json_topic;

CREATE TABLE trending (
    minute_start TIMESTAMP_LTZ(3), place BIGINT, title STRING, plays BIGINT
) WITH ('topic' = 'trending', 'sink.transactional-id-prefix' = 'trending') LIKE json_topic;

CREATE TABLE alerts (
    minute_start TIMESTAMP_LTZ(3), region STRING, plays BIGINT, errors BIGINT
) WITH ('topic' = 'alerts', 'sink.transactional-id-prefix' = 'alerts') LIKE json_topic;

-- Drops crawlers, and adds the subscription and the title as they were at the time of the event.
CREATE VIEW enriched AS
SELECT e.*, s.region, s.`plan`, t.name AS title, t.genre, t.`seconds` AS title_seconds, t.next_id, t.similar_id
FROM events AS e
JOIN subscriptions FOR SYSTEM_TIME AS OF e.event_time AS s ON s.viewer_id = e.viewer_id
LEFT JOIN titles FOR SYSTEM_TIME AS OF e.event_time AS t ON t.id = e.title_id
WHERE e.device <> 'crawler';

CREATE VIEW plays_by_title AS
SELECT window_start, window_end, title, COUNT(*) AS plays
FROM TUMBLE(TABLE enriched, DESCRIPTOR(event_time), INTERVAL '1' MINUTE)
WHERE action = 'play' AND error IS NULL
GROUP BY window_start, window_end, title;

CREATE VIEW errors_by_region AS
SELECT window_start, window_time, region, COUNT(*) AS plays, COUNT(error) AS errors
FROM TUMBLE(TABLE enriched, DESCRIPTOR(event_time), INTERVAL '1' MINUTE)
WHERE action = 'play'
GROUP BY window_start, window_end, window_time, region;

EXECUTE STATEMENT SET BEGIN

-- The recommender needs each viewer's events in order.
INSERT INTO activity SELECT * FROM enriched ORDER BY event_time;

-- A session ends after 30 minutes without an event.
INSERT INTO sessions
SELECT viewer_id, MIN(event_time), MAX(event_time), COUNT(*),
    COUNT(*) FILTER (WHERE action = 'search'),
    COUNT(*) FILTER (WHERE action = 'play' AND error IS NULL),
    COALESCE(SUM(watched_seconds), 0)
FROM SESSION(TABLE enriched PARTITION BY viewer_id, DESCRIPTOR(event_time), INTERVAL '30' MINUTE)
GROUP BY viewer_id, window_start, window_end;

-- The three titles that were started most often in each minute.
INSERT INTO trending
SELECT window_start, place, title, plays
FROM (SELECT *, ROW_NUMBER() OVER (PARTITION BY window_start, window_end ORDER BY plays DESC, title) AS place FROM plays_by_title)
WHERE place <= 3;

-- At least ten errors in a minute, at more than three times the region's rate in the preceding half hour.
INSERT INTO alerts
SELECT window_start, region, plays, errors
FROM (
    SELECT *, SUM(plays) OVER recent - plays AS earlier_plays, SUM(errors) OVER recent - errors AS earlier_errors
    FROM errors_by_region
    WINDOW recent AS (PARTITION BY region ORDER BY window_time RANGE BETWEEN INTERVAL '30' MINUTE PRECEDING AND CURRENT ROW)
)
WHERE errors >= 10 AND errors * earlier_plays > 3 * earlier_errors * plays;

END;
