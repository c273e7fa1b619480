-- The first statement marks the work, which must last long enough for a fault to hit it.
SELECT pg_sleep(0.5);
CREATE TABLE reports (id integer PRIMARY KEY);
