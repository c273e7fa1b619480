-- The first and the last statement mark the work, which must last long enough for an overlap to show.
SELECT pg_sleep(0.5);
CREATE TABLE reports (id integer PRIMARY KEY);
SELECT pg_sleep(0);
