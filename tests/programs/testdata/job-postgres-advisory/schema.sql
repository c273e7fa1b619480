CREATE TABLE schema_version (version integer NOT NULL);
INSERT INTO schema_version VALUES (0);

CREATE TABLE accounts (
    id serial PRIMARY KEY,
    balance bigint NOT NULL,
    unit text NOT NULL DEFAULT 'euro',
    welcomed boolean NOT NULL DEFAULT false
);
INSERT INTO accounts (balance) SELECT generate_series(1, 20);
