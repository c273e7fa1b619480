CREATE TABLE jobs (
    id bigserial PRIMARY KEY,
    state text NOT NULL DEFAULT 'available',
    changed_at timestamptz NOT NULL DEFAULT now()
);

CREATE TABLE leaders (
    office text PRIMARY KEY,
    holder text NOT NULL,
    expires_at timestamptz NOT NULL
);
