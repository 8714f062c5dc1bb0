-- The engine and the request of format 3's last run are unknown, so no rerun takes over its failures.
ALTER TABLE last_run ADD COLUMN request TEXT NOT NULL DEFAULT '';
ALTER TABLE last_run ADD COLUMN engine TEXT NOT NULL DEFAULT '';
ALTER TABLE last_run ADD COLUMN engine_command TEXT NOT NULL DEFAULT '';
UPDATE last_run SET engine_command = command;
