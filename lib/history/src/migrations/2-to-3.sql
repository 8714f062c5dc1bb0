-- The failures of format 2 belong to no known run, and have no seed.
ALTER TABLE results ADD COLUMN seed INTEGER;
ALTER TABLE results ADD COLUMN zone TEXT;
ALTER TABLE results ADD COLUMN run INTEGER;
CREATE TABLE last_run (id INTEGER NOT NULL, command TEXT NOT NULL, dir TEXT NOT NULL) STRICT;
