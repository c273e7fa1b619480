CREATE TABLE leadership (
    service    text PRIMARY KEY,
    epoch      bigint NOT NULL DEFAULT 0,
    expires_at timestamptz NOT NULL DEFAULT '-infinity'
);
INSERT INTO leadership (service) VALUES ('settlement');

CREATE TABLE settlements (
    id    bigint GENERATED ALWAYS AS IDENTITY PRIMARY KEY,
    epoch bigint NOT NULL
);
