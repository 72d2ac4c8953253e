-- The service's own database. Debezium copies each change to the topics video.public.titles and video.public.subscriptions.

CREATE TABLE titles (
    id int PRIMARY KEY,
    name text NOT NULL,
    genre text NOT NULL,
    seconds int NOT NULL,
    next_id int NOT NULL,
    similar_id int NOT NULL,
    likes int NOT NULL,
    changed_at timestamptz NOT NULL
);

CREATE TABLE subscriptions (
    viewer_id int PRIMARY KEY,
    region text NOT NULL,
    plan text NOT NULL,
    monthly_price numeric(6, 2) NOT NULL,
    changed_at timestamptz NOT NULL
);

-- Flink needs the old row in each change event.
ALTER TABLE titles REPLICA IDENTITY FULL;
ALTER TABLE subscriptions REPLICA IDENTITY FULL;
