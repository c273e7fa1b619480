CREATE TABLE cron_runs (
    job text,
    scheduled_for timestamptz,
    PRIMARY KEY (job, scheduled_for)
);
