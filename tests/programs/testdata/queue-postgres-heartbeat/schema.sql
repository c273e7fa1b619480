CREATE TABLE tasks (
    id bigserial PRIMARY KEY,
    worker text,
    available_at timestamptz NOT NULL DEFAULT '-infinity'
);
