-- Beamline's stored entities, version 1. Query the views beamline_states and beamline_events; only hosts write the tables.
-- Times are milliseconds since 1970. Requests, replies and traces are Erlang terms in Base64.

CREATE TABLE IF NOT EXISTS beamline_leases_v1 (name text PRIMARY KEY, record text NOT NULL);

-- A write only applies if it names the shard's current stamp.
CREATE TABLE beamline_fences_v1 (
    kind text COLLATE "C" NOT NULL,
    shard integer NOT NULL,
    token bigint NOT NULL,
    stamp bigint NOT NULL,
    PRIMARY KEY (kind, shard)
) WITH (fillfactor = 20);

CREATE TABLE beamline_states_v1 (
    kind text COLLATE "C" NOT NULL,
    id text COLLATE "C" NOT NULL,
    version integer NOT NULL,
    encoding text NOT NULL,
    state json, -- NULL once the entity is deleted
    last_event bigint NOT NULL,
    last_tag bigint NOT NULL,
    last_message bigint NOT NULL,
    PRIMARY KEY (kind, id)
) WITH (fillfactor = 80);

CREATE TABLE beamline_events_v1 (
    kind text COLLATE "C" NOT NULL,
    id text COLLATE "C" NOT NULL,
    number bigint NOT NULL,
    tag bigint NOT NULL, -- random, so that a reader notices a number that was reused after a restore
    previous_tag bigint NOT NULL,
    name text NOT NULL,
    encoding text NOT NULL,
    event json NOT NULL,
    created bigint NOT NULL,
    expires bigint,
    PRIMARY KEY (kind, id, number)
);
CREATE INDEX beamline_events_v1_expires ON beamline_events_v1 (expires) WHERE expires IS NOT NULL;

CREATE TABLE beamline_keys_v1 (
    kind text COLLATE "C" NOT NULL,
    id text COLLATE "C" NOT NULL,
    key text COLLATE "C" NOT NULL,
    request text NOT NULL,
    reply text NOT NULL,
    expires bigint NOT NULL,
    PRIMARY KEY (kind, id, key)
);
CREATE INDEX beamline_keys_v1_expires ON beamline_keys_v1 (expires);

-- Alarms, and the messages that wait for an entity.
CREATE TABLE beamline_tasks_v1 (
    kind text COLLATE "C" NOT NULL,
    id text COLLATE "C" NOT NULL,
    sender_kind text COLLATE "C" NOT NULL, -- empty for an alarm
    name text COLLATE "C" NOT NULL, -- the alarm's name, or the sender's id
    number bigint NOT NULL,
    shard integer NOT NULL,
    delivery_id text NOT NULL,
    method text NOT NULL,
    request text NOT NULL,
    on_refusal text,
    trace text,
    due bigint, -- NULL while it is parked, or has had to wait behind one that failed
    attempts integer NOT NULL,
    error text,
    PRIMARY KEY (kind, id, sender_kind, name, number)
);
-- Each condition also keeps other queries from choosing that index while the table is still empty.
CREATE INDEX beamline_tasks_v1_due ON beamline_tasks_v1 (kind, due) WHERE shard >= 0;
CREATE INDEX beamline_tasks_v1_entity ON beamline_tasks_v1 (kind, id, due) WHERE attempts >= 0;
CREATE INDEX beamline_tasks_v1_failed ON beamline_tasks_v1 (kind, due) WHERE error IS NOT NULL;
CREATE INDEX beamline_tasks_v1_sender ON beamline_tasks_v1 (sender_kind, name) WHERE number > 0;

-- A view of a single table could be written to.
CREATE VIEW beamline_states AS
    SELECT kind, id, version, encoding, state FROM beamline_states_v1, (SELECT) AS read_only WHERE state IS NOT NULL;
CREATE VIEW beamline_events AS
    SELECT kind, id, number, name, encoding, event, to_timestamp(created / 1000.0) AS created
    FROM beamline_events_v1, (SELECT) AS read_only;

-- Hosts that read different identities do not share a kind.
CREATE TABLE beamline_store_v1 (identity text PRIMARY KEY);
