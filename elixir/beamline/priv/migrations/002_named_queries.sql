-- Step 2 of Beamline's stored entities: one function for each request of a host, the views' column data, and the outbox. It changes
-- no table, and holds up no host. The functions of step 1 stay for the hosts that call them.
DO $step$
DECLARE
    store record;
    routine regprocedure;
    caller_path text := current_setting('search_path');
    caller_lock_timeout text := current_setting('lock_timeout');
    addition record;
    old_relations oid[];
    old_functions oid[];
    command text;
BEGIN
PERFORM pg_advisory_xact_lock(hashtext('beamline_store_v1'));

-- The number of the last step is a comment on the table, so a restore brings back the number that belongs to the tables.
SELECT relnamespace AS schema, coalesce(substring(obj_description(pg_class.oid, 'pg_class') FROM '^Beamline schema (\d+)')::integer, 1) AS number
INTO store FROM pg_class JOIN pg_namespace ON pg_namespace.oid = relnamespace
WHERE relname = 'beamline_store_v1' AND nspname = ANY (current_schemas(false))
ORDER BY array_position(current_schemas(false), nspname) LIMIT 1;
IF NOT FOUND THEN
    RAISE 'the tables of Beamline are missing; run step 1 first';
END IF;

-- The type json keeps the exact text, but cannot be compared, which Ecto and most reports need. Hosts do not read the views, so
-- the step does not wait for a report that has one open. Its next run adds that column.
FOR addition IN
    SELECT relname AS view, 'WITH (' || array_to_string(reloptions, ', ') || ')' AS options, definition FROM pg_class JOIN (VALUES
        ('beamline_states', 'version, encoding, state, state::jsonb AS data
            FROM %1$s.beamline_states_v1, (SELECT) AS read_only WHERE state IS NOT NULL'),
        ('beamline_events', 'number, name, encoding, event, to_timestamp(created / 1000.0) AS created, event::jsonb AS data
            FROM %1$s.beamline_events_v1, (SELECT) AS read_only')
    ) AS wanted (relname, definition) USING (relname)
    WHERE relnamespace = store.schema AND NOT EXISTS (SELECT FROM pg_attribute WHERE attrelid = pg_class.oid AND attname = 'data')
LOOP
    BEGIN
        PERFORM set_config('lock_timeout', '100ms', true);
        -- Replacing a view resets the options that are not repeated, such as security_invoker.
        EXECUTE format('CREATE OR REPLACE VIEW %s.%I %s AS SELECT kind, id, ' || addition.definition,
            store.schema::regnamespace, addition.view, addition.options);
        PERFORM set_config('lock_timeout', caller_lock_timeout, true);
    EXCEPTION WHEN lock_not_available THEN
        RAISE WARNING 'the view % is in use, so it has no column data yet; run this step again', addition.view;
    END;
END LOOP;

IF store.number < 2 THEN
    EXECUTE format('COMMENT ON TABLE %s.beamline_store_v1 IS %L', store.schema::regnamespace,
        concat_ws('; ', 'Beamline schema 2', obj_description(to_regclass('beamline_store_v1'), 'pg_class')));
END IF;

-- They also remain when a backup of step 1 is restored. Replacing them would reset an operator's settings.
IF EXISTS (SELECT FROM pg_proc WHERE proname = 'beamline_commit_v2' AND pronamespace = store.schema) THEN
    RETURN;
END IF;

old_relations := ARRAY(SELECT oid FROM pg_class WHERE relname IN ('outbox_to_beamline_v1', 'beamline_outbox_numbers_v1'));
old_functions := ARRAY(SELECT oid FROM pg_proc WHERE pronamespace = store.schema AND proname ~ '^beamline_');

-- The functions belong next to the tables.
PERFORM set_config('search_path', store.schema::regnamespace::text, true);

-- Writes -------------------------------------------------------------------------------------------------------------------

-- Gives each claimed shard a new stamp, unless it has a higher token or is locked. Returns those shards.
CREATE OR REPLACE FUNCTION beamline_take_v2(the_kind text, claims json) RETURNS json LANGUAGE plpgsql AS $$
DECLARE
    fences json;
BEGIN
    -- Without a single transaction, pg_restore fills the tables one by one, and that with the identity after the states.
    IF NOT EXISTS (TABLE beamline_store_v1) THEN
        RETURN '[]';
    END IF;

    INSERT INTO beamline_fences_v1 (kind, shard, token, stamp)
    SELECT the_kind, shard, 0, 0 FROM json_to_recordset(claims) AS claim (shard integer)
    WHERE shard NOT IN (SELECT shard FROM beamline_fences_v1 WHERE kind = the_kind)
    ORDER BY shard ON CONFLICT DO NOTHING;

    -- Waiting for a shard could deadlock with a commit.
    WITH free AS MATERIALIZED (
        SELECT shard, claim.token
        FROM json_to_recordset(claims) AS claim (shard integer, token bigint) JOIN beamline_fences_v1 fence USING (shard)
        WHERE kind = the_kind AND fence.token <= claim.token FOR UPDATE OF fence SKIP LOCKED
    ), taken AS (
        UPDATE beamline_fences_v1 fence SET token = free.token, stamp = hashtextextended(gen_random_uuid()::text, 0)
        FROM free WHERE (kind, fence.shard) = (the_kind, free.shard) RETURNING fence.shard, fence.token, stamp
    )
    SELECT coalesce(json_agg(taken), '[]') INTO fences FROM taken;
    RETURN fences;
END $$;

-- Applies the rows of each shard that still has its old stamp, and returns the shards that have the new one. Without a new
-- stamp, it only tests whether those shards can be written.
--
-- The shards are sorted. Each row names the shard that writes it as its owner. A set that is left out is skipped, while an empty
-- one still checks the table's locks and rights. The frequent sets come as columns, because parsing JSON would take as long as
-- writing the rows. Side by side in a select list, arrays are not copied first.
CREATE OR REPLACE FUNCTION beamline_commit_v2(
    the_kind text, shards integer[], old_stamps bigint[], new_stamp bigint,

    state_owners integer[] = NULL, state_ids text[] = NULL, state_versions integer[] = NULL, state_encodings text[] = NULL,
    states text[] = NULL, last_events bigint[] = NULL, last_tags bigint[] = NULL, last_messages bigint[] = NULL,

    event_owners integer[] = NULL, event_ids text[] = NULL, event_numbers bigint[] = NULL, event_tags bigint[] = NULL,
    event_previous_tags bigint[] = NULL, event_names text[] = NULL, event_encodings text[] = NULL, events text[] = NULL,
    event_times bigint[] = NULL, event_expiries bigint[] = NULL,

    key_owners integer[] = NULL, key_ids text[] = NULL, keys text[] = NULL, key_requests text[] = NULL, key_replies text[] = NULL,
    key_expiries bigint[] = NULL,

    removed_owners integer[] = NULL, removed_kinds text[] = NULL, removed_ids text[] = NULL, removed_sender_kinds text[] = NULL,
    removed_names text[] = NULL, removed_numbers bigint[] = NULL, removed_delivery_ids text[] = NULL,

    task_owners integer[] = NULL, task_kinds text[] = NULL, task_ids text[] = NULL, task_sender_kinds text[] = NULL,
    task_names text[] = NULL, task_numbers bigint[] = NULL, task_shards integer[] = NULL, task_delivery_ids text[] = NULL,
    task_methods text[] = NULL, task_requests text[] = NULL, task_handlers text[] = NULL, task_traces text[] = NULL,
    task_times bigint[] = NULL, task_attempts integer[] = NULL, task_errors text[] = NULL,

    erased json = NULL, cancelled_alarms json = NULL, blocked_queues json = NULL, unblocked_queues json = NULL
) RETURNS json LANGUAGE plpgsql AS $$
DECLARE
    stale integer[];
    owned integer[];
    -- This spares the usual batch a search for each row's owner.
    owns_all boolean;
    found_tasks tid[];
    found_owners integer[];
BEGIN
    IF removed_ids IS NOT NULL THEN
        -- After a restore, a host may have run a message that was never sent. Only its receiver's commits change a task, so the
        -- addresses stay valid for the shards that still have their stamps.
        SELECT array_agg(task.ctid), array_agg(owner),
            array_agg(owner) FILTER (WHERE ran.delivery_id IS NOT NULL AND ran.delivery_id IS DISTINCT FROM task.delivery_id)
        INTO found_tasks, found_owners, stale
        FROM (SELECT
            unnest(removed_owners), unnest(removed_kinds), unnest(removed_ids), unnest(removed_sender_kinds), unnest(removed_names),
            unnest(removed_numbers), unnest(removed_delivery_ids)
        ) AS ran (owner, kind, id, sender_kind, name, number, delivery_id)
        LEFT JOIN LATERAL (
            SELECT ctid, delivery_id FROM beamline_tasks_v1
            WHERE (kind, id, sender_kind, name, number) = (ran.kind, ran.id, ran.sender_kind, ran.name, ran.number) LIMIT 1
        ) task ON true;
    END IF;

    -- width_bucket finds a shard's place in the sorted array by bisection.
    WITH fenced AS (
        UPDATE beamline_fences_v1 SET stamp = coalesce(new_stamp, stamp)
        WHERE kind = the_kind AND shard = ANY (shards) AND stamp = old_stamps[width_bucket(shard, shards)]
            AND (stale IS NULL OR shard <> ALL (stale))
        RETURNING shard
    )
    SELECT ARRAY(TABLE fenced) INTO owned;
    owns_all := cardinality(owned) = cardinality(shards);

    IF state_ids IS NOT NULL THEN
        INSERT INTO beamline_states_v1 (kind, id, version, encoding, state, last_event, last_tag, last_message)
        SELECT the_kind, id, version, encoding, state::json, last_event, last_tag, last_message
        FROM (SELECT
            unnest(state_owners), unnest(state_ids), unnest(state_versions), unnest(state_encodings), unnest(states),
            unnest(last_events), unnest(last_tags), unnest(last_messages)
        ) AS changed (owner, id, version, encoding, state, last_event, last_tag, last_message)
        WHERE owns_all OR owner = ANY (owned)
        ON CONFLICT (kind, id) DO UPDATE SET (version, encoding, state, last_event, last_tag, last_message) =
            (excluded.version, excluded.encoding, excluded.state, excluded.last_event, excluded.last_tag, excluded.last_message);
    END IF;

    IF event_ids IS NOT NULL THEN
        INSERT INTO beamline_events_v1 (kind, id, number, tag, previous_tag, name, encoding, event, created, expires)
        SELECT the_kind, id, number, tag, previous_tag, name, encoding, event::json, created, expires
        FROM (SELECT
            unnest(event_owners), unnest(event_ids), unnest(event_numbers), unnest(event_tags), unnest(event_previous_tags),
            unnest(event_names), unnest(event_encodings), unnest(events), unnest(event_times), unnest(event_expiries)
        ) AS emitted (owner, id, number, tag, previous_tag, name, encoding, event, created, expires)
        WHERE owns_all OR owner = ANY (owned);
    END IF;

    IF key_ids IS NOT NULL THEN
        INSERT INTO beamline_keys_v1 (kind, id, key, request, reply, expires)
        SELECT the_kind, id, key, request, reply, expires
        FROM (SELECT
            unnest(key_owners), unnest(key_ids), unnest(keys), unnest(key_requests), unnest(key_replies), unnest(key_expiries)
        ) AS used (owner, id, key, request, reply, expires)
        WHERE owns_all OR owner = ANY (owned)
        ON CONFLICT (kind, id, key) DO UPDATE SET (request, reply, expires) = (excluded.request, excluded.reply, excluded.expires);
    END IF;

    -- From here on, a subquery finds each row's address through the index that fits. A join would leave that to the planner,
    -- and a DELETE has no LIMIT.
    IF erased IS NOT NULL THEN
        WITH entity AS (
            SELECT id FROM json_to_recordset(erased) AS entity (owner integer, id text) WHERE owner = ANY (owned)
        ), events_gone AS (
            DELETE FROM beamline_events_v1 WHERE ctid = ANY (ARRAY(SELECT doomed.ctid FROM entity, LATERAL (
                SELECT ctid FROM beamline_events_v1 WHERE (kind, id) = (the_kind, entity.id) LIMIT 5000) doomed))
        ), keys_gone AS (
            DELETE FROM beamline_keys_v1 WHERE ctid = ANY (ARRAY(SELECT doomed.ctid FROM entity, LATERAL (
                SELECT ctid FROM beamline_keys_v1 WHERE (kind, id) = (the_kind, entity.id) LIMIT 5000) doomed))
        )
        DELETE FROM beamline_tasks_v1 WHERE ctid = ANY (ARRAY(SELECT doomed.ctid FROM entity, LATERAL (
            SELECT ctid FROM beamline_tasks_v1 WHERE (kind, id, sender_kind) = (the_kind, entity.id, '') LIMIT 5000) doomed));
    END IF;

    IF cancelled_alarms IS NOT NULL THEN
        DELETE FROM beamline_tasks_v1 WHERE ctid = ANY (ARRAY(
            SELECT unnest(ARRAY(SELECT ctid FROM beamline_tasks_v1 WHERE (kind, id, sender_kind) = (the_kind, entity.id, '')))
            FROM json_to_recordset(cancelled_alarms) AS entity (owner integer, id text) WHERE owner = ANY (owned)));
    END IF;

    IF removed_ids IS NOT NULL THEN
        DELETE FROM beamline_tasks_v1 WHERE ctid = ANY (ARRAY(
            SELECT address FROM (SELECT unnest(found_tasks), unnest(found_owners)) AS gone (address, owner)
            WHERE owns_all OR owner = ANY (owned)));
    END IF;

    IF task_ids IS NOT NULL THEN
        INSERT INTO beamline_tasks_v1 (
            kind, id, sender_kind, name, number, shard, delivery_id, method, request, on_refusal, trace, due, attempts, error)
        SELECT kind, id, sender_kind, name, number, shard, delivery_id, method, request, on_refusal, trace, due, attempts, error
        FROM (SELECT
            unnest(task_owners), unnest(task_kinds), unnest(task_ids), unnest(task_sender_kinds), unnest(task_names),
            unnest(task_numbers), unnest(task_shards), unnest(task_delivery_ids), unnest(task_methods), unnest(task_requests),
            unnest(task_handlers), unnest(task_traces), unnest(task_times), unnest(task_attempts), unnest(task_errors)
        ) AS task (owner, kind, id, sender_kind, name, number, shard, delivery_id, method, request, on_refusal, trace, due, attempts, error)
        WHERE owns_all OR owner = ANY (owned)
        ON CONFLICT (kind, id, sender_kind, name, number) DO UPDATE
        SET (delivery_id, method, request, on_refusal, trace, due, attempts, error) = (
            excluded.delivery_id, excluded.method, excluded.request, excluded.on_refusal, excluded.trace, excluded.due,
            excluded.attempts, excluded.error);
    END IF;

    IF blocked_queues IS NOT NULL THEN
        -- The rest of a long queue follows when the host comes across it.
        UPDATE beamline_tasks_v1 SET due = NULL WHERE ctid = ANY (ARRAY(
            SELECT behind.ctid
            FROM json_to_recordset(blocked_queues) AS queue (owner integer, id text, sender_kind text, name text, number bigint),
            LATERAL (
                SELECT ctid, due, attempts FROM beamline_tasks_v1
                WHERE (kind, id, sender_kind, name) = (the_kind, queue.id, queue.sender_kind, queue.name) AND number >= queue.number
                ORDER BY number LIMIT 1000
            ) behind
            WHERE owner = ANY (owned) AND behind.due IS NOT NULL AND behind.attempts = 0));
    END IF;

    IF unblocked_queues IS NOT NULL THEN
        UPDATE beamline_tasks_v1 task SET due = queue.due
        FROM json_to_recordset(unblocked_queues) AS queue (owner integer, id text, sender_kind text, name text, due bigint)
        WHERE owner = ANY (owned) AND task.attempts + 0 = 0 -- The sum hides the indexes that have a condition on attempts.
            AND task.ctid = (
                SELECT ctid FROM beamline_tasks_v1
                WHERE (kind, id, sender_kind, name) = (the_kind, queue.id, queue.sender_kind, queue.name)
                ORDER BY number DESC LIMIT 1);
    END IF;

    IF NOT owns_all THEN
        -- An earlier copy of this request may have been applied without reaching a synchronous standby. Only a transaction that
        -- writes waits for the standby, so this must not be a SELECT.
        WITH confirmed AS (
            UPDATE beamline_fences_v1 SET stamp = new_stamp WHERE kind = the_kind AND shard = ANY (shards) AND stamp = new_stamp
            RETURNING shard
        )
        SELECT ARRAY(TABLE confirmed) INTO owned;
    END IF;
    RETURN to_json(owned);
END $$;

-- Removes the first 1000 keys and events that have expired in this period. Returns the time from which others may be left.
CREATE OR REPLACE FUNCTION beamline_expire_v2(since bigint, until bigint) RETURNS json LANGUAGE plpgsql AS $$
DECLARE
    rest bigint;
BEGIN
    WITH keys AS (
        DELETE FROM beamline_keys_v1 WHERE ctid = ANY (ARRAY(
            SELECT ctid FROM beamline_keys_v1 WHERE expires BETWEEN since AND until ORDER BY expires LIMIT 1000 FOR UPDATE SKIP LOCKED
        )) RETURNING expires
    ), events AS (
        DELETE FROM beamline_events_v1 WHERE ctid = ANY (ARRAY(
            SELECT ctid FROM beamline_events_v1 WHERE expires BETWEEN since AND until ORDER BY expires LIMIT 1000 FOR UPDATE SKIP LOCKED
        )) RETURNING expires
    )
    SELECT least((SELECT max(expires) FROM keys HAVING count(*) = 1000), (SELECT max(expires) FROM events HAVING count(*) = 1000))
    INTO rest;
    RETURN coalesce(to_json(rest), 'null');
END $$;

-- Reads --------------------------------------------------------------------------------------------------------------------
--
-- Each returns a list of rows, or NULL for none. Three indexes of the tasks have a condition that is always true, such as
-- shard >= 0. A query repeats that to use the index, and no other query can choose it by mistake.

CREATE OR REPLACE FUNCTION beamline_identity_v2() RETURNS json LANGUAGE plpgsql STABLE AS $$ BEGIN RETURN (
    SELECT json_agg(answer) FROM (SELECT identity AS name FROM beamline_store_v1 ORDER BY identity LIMIT 1) answer
); END $$;

CREATE OR REPLACE FUNCTION beamline_fences_v2(the_kind text) RETURNS json LANGUAGE plpgsql STABLE AS $$ BEGIN RETURN (
    SELECT json_agg(answer) FROM (SELECT shard, token, stamp FROM beamline_fences_v1 WHERE kind = the_kind) answer
); END $$;

CREATE OR REPLACE FUNCTION beamline_state_v2(the_kind text, the_id text) RETURNS json LANGUAGE plpgsql STABLE AS $$ BEGIN RETURN (
    SELECT json_agg(answer) FROM (
        SELECT id, version, encoding, state::text, last_event, last_tag, last_message
        FROM beamline_states_v1 WHERE (kind, id) = (the_kind, the_id)
    ) answer
); END $$;

CREATE OR REPLACE FUNCTION beamline_key_v2(the_kind text, the_id text, the_key text, the_now bigint)
RETURNS json LANGUAGE plpgsql STABLE AS $$ BEGIN RETURN (
    SELECT json_agg(answer) FROM (
        SELECT id, key, request, reply, expires FROM beamline_keys_v1 WHERE (kind, id, key) = (the_kind, the_id, the_key)
            AND expires + 0 > the_now -- The sum hides the index on expires, which would lead through all keys.
    ) answer
); END $$;

CREATE OR REPLACE FUNCTION beamline_keys_v2(the_kind text, the_id text) RETURNS json LANGUAGE plpgsql STABLE AS $$ BEGIN RETURN (
    SELECT json_agg(answer) FROM (SELECT key AS name FROM beamline_keys_v1 WHERE (kind, id) = (the_kind, the_id) LIMIT 64) answer
); END $$;

CREATE OR REPLACE FUNCTION beamline_used_keys_v2(the_kind text, the_id text, the_keys text[])
RETURNS json LANGUAGE plpgsql STABLE AS $$ BEGIN RETURN (
    -- The limit keeps this a lookup for each key. Otherwise the planner may go through all of the entity's keys.
    SELECT json_agg(answer) FROM unnest(the_keys) AS wanted, LATERAL (
        SELECT key AS name FROM beamline_keys_v1 WHERE (kind, id, key) = (the_kind, the_id, wanted) LIMIT 1
    ) answer
); END $$;

CREATE OR REPLACE FUNCTION beamline_events_v2(the_kind text, the_id text, the_after bigint)
RETURNS json LANGUAGE plpgsql STABLE AS $$ BEGIN RETURN (
    SELECT json_agg(answer) FROM (
        SELECT id, number, tag, previous_tag, name, encoding, event::text, created, expires
        FROM beamline_events_v1 WHERE (kind, id) = (the_kind, the_id) AND number > the_after ORDER BY number LIMIT 64
    ) answer
); END $$;

-- The queues of an entity's oldest due tasks.
CREATE OR REPLACE FUNCTION beamline_due_queues_v2(the_kind text, the_id text, the_since bigint, the_until bigint, the_size integer)
RETURNS json LANGUAGE plpgsql STABLE AS $$ BEGIN RETURN (
    SELECT json_agg(answer) FROM (
        SELECT sender_kind, name, min(due) AS since, min(number) AS number, count(*) FROM (
            SELECT sender_kind, name, due, number FROM beamline_tasks_v1
            WHERE (kind, id) = (the_kind, the_id) AND due BETWEEN the_since AND the_until AND attempts >= 0
            ORDER BY due LIMIT the_size
        ) oldest GROUP BY sender_kind, name ORDER BY since, sender_kind, name
    ) answer
); END $$;

-- The first tasks of each entity's queues, but beyond 64 only up to a megabyte. There is a question for each message, and a call
-- would cost as much as its answer, so this takes all of them. The lateral join keeps the order of the queues without a sort.
CREATE OR REPLACE FUNCTION beamline_next_tasks_v2(questions json) RETURNS json[] LANGUAGE plpgsql STABLE AS $$ BEGIN RETURN ARRAY(
    SELECT (
        SELECT json_agg(task) FROM (
            SELECT task, count(*) OVER running AS place, sum(bytes) OVER running AS total
            FROM json_to_recordset(question.queues) AS queue (sender_kind text, name text, number bigint),
            LATERAL (
                SELECT task, octet_length(request) + coalesce(octet_length(on_refusal), 0) + coalesce(octet_length(trace), 0) AS bytes
                FROM beamline_tasks_v1 task
                WHERE (kind, id, sender_kind, name) = (question.kind, question.id, queue.sender_kind, queue.name) AND number >= queue.number
                ORDER BY number LIMIT question.size
            ) head
            WINDOW running AS (ROWS UNBOUNDED PRECEDING) LIMIT question.size
        ) page WHERE place <= 64 OR total <= 1048576
    ) FROM json_to_recordset(questions) AS question (kind text, id text, queues json, size integer)
); END $$;

-- An entity's earliest alarms that have not failed. The index by time leads through all of its messages too, so only an entity
-- with many alarms uses it. The sum and the empty text hide the other indexes there.
CREATE OR REPLACE FUNCTION beamline_next_alarms_v2(the_kind text, the_id text, the_since bigint)
RETURNS json LANGUAGE plpgsql STABLE AS $$ BEGIN RETURN (
    WITH few AS MATERIALIZED (
        SELECT name, due, attempts FROM beamline_tasks_v1 WHERE (kind, id, sender_kind) = (the_kind, the_id, '') LIMIT 200
    )
    SELECT json_agg(answer) FROM (
        (SELECT name, due FROM few WHERE (SELECT count(*) FROM few) < 200 AND due >= the_since AND attempts = 0 ORDER BY due LIMIT 64)
        UNION ALL
        (SELECT name, due FROM beamline_tasks_v1
        WHERE (SELECT count(*) FROM few) = 200 AND (kind, id) = (the_kind, the_id) AND due >= the_since AND attempts >= 0
            AND attempts + 0 = 0 AND sender_kind || '' = ''
        ORDER BY due LIMIT 64)
    ) answer
); END $$;

-- The oldest tasks in a period, by entity. Those of other hosts count towards the limit too, and form one group. A host that
-- goes on from the last time of a page skips the entities that it has found there.
CREATE OR REPLACE FUNCTION beamline_due_entities_v2(
    the_kind text, the_shards integer[], the_skipped text[], the_since bigint, the_until bigint
) RETURNS json LANGUAGE plpgsql STABLE AS $$ BEGIN RETURN (
    SELECT json_agg(answer) FROM (
        SELECT CASE WHEN shard = ANY (the_shards) THEN id END AS id, min(due) AS since, max(due) AS until, count(*),
            count(*) FILTER (WHERE sender_kind IN ('', 'a transaction')) AS unannounced
        FROM (
            SELECT id, shard, due, sender_kind FROM beamline_tasks_v1
            WHERE kind = the_kind AND due BETWEEN the_since AND the_until AND shard >= 0
                -- Unlike <> ALL, NOT IN looks the ids up in a hash table.
                AND (due > the_since OR shard = ANY (the_shards) AND id NOT IN (SELECT unnest(the_skipped)))
            ORDER BY due LIMIT 1000
        ) page GROUP BY 1
    ) answer
); END $$;

-- How many of a host's tasks are due or parked, among the first 100 000 of the kind.
CREATE OR REPLACE FUNCTION beamline_backlog_v2(the_kind text, the_shards integer[], the_since bigint, the_until bigint)
RETURNS json LANGUAGE plpgsql STABLE AS $$ BEGIN RETURN (
    SELECT json_agg(answer) FROM (
        SELECT count(due) AS due, count(*) - count(due) AS parked FROM (
            (SELECT shard, due FROM beamline_tasks_v1
            WHERE kind = the_kind AND due BETWEEN the_since AND the_until AND shard >= 0 ORDER BY due LIMIT 100000)
            UNION ALL
            (SELECT shard, due FROM beamline_tasks_v1 WHERE kind = the_kind AND due IS NULL AND error IS NOT NULL
                AND attempts + 0 > 0 LIMIT 100000) -- The sum hides the index by entity, which has all tasks of the kind.
        ) waiting WHERE shard = ANY (the_shards)
    ) answer
); END $$;

-- The kinds that have messages but no host. The recursion jumps from one kind to the next in the index, past all of its rows.
CREATE OR REPLACE FUNCTION beamline_unhosted_v2(the_hosted text[]) RETURNS json LANGUAGE plpgsql STABLE AS $$ BEGIN RETURN (
    WITH RECURSIVE kinds (kind) AS (
        SELECT min(kind) FROM beamline_tasks_v1
        UNION ALL
        SELECT (SELECT min(kind) FROM beamline_tasks_v1 WHERE kind > kinds.kind) FROM kinds WHERE kind IS NOT NULL
    )
    SELECT json_agg(answer) FROM (
        SELECT kind, (
            SELECT count(*) FILTER (WHERE sender_kind <> '')
            FROM (SELECT sender_kind FROM beamline_tasks_v1 WHERE kind = kinds.kind LIMIT 100000) waiting
        ) AS messages
        FROM kinds WHERE kind IS NOT NULL AND kind <> ALL (the_hosted)
    ) answer
); END $$;

CREATE OR REPLACE FUNCTION beamline_ids_v2(the_kind text, the_first text) RETURNS json LANGUAGE plpgsql STABLE AS $$ BEGIN RETURN (
    SELECT json_agg(answer) FROM (
        SELECT id AS name FROM beamline_states_v1 WHERE kind = the_kind AND id >= the_first AND state IS NOT NULL ORDER BY id LIMIT 1000
    ) answer
); END $$;

-- An entity's tasks, and the messages that it has sent.
CREATE OR REPLACE FUNCTION beamline_tasks_v2(the_kind text, the_id text) RETURNS json LANGUAGE plpgsql STABLE AS $$ BEGIN RETURN (
    SELECT json_agg(answer) FROM (
        SELECT kind, id, sender_kind, name, delivery_id, method, due, attempts, error FROM (
            (SELECT * FROM beamline_tasks_v1 WHERE (kind, id) = (the_kind, the_id) LIMIT 1000)
            UNION
            (SELECT * FROM beamline_tasks_v1 WHERE (sender_kind, name) = (the_kind, the_id) AND number > 0 LIMIT 1000)
        ) tasks ORDER BY kind, id, sender_kind, name, number LIMIT 1000
    ) answer
); END $$;

CREATE OR REPLACE FUNCTION beamline_parked_v2(the_kind text) RETURNS json LANGUAGE plpgsql STABLE AS $$ BEGIN RETURN (
    SELECT json_agg(answer) FROM (
        SELECT kind, id, sender_kind, name, delivery_id, method, due, attempts, error FROM beamline_tasks_v1
        WHERE kind = the_kind AND error IS NOT NULL AND attempts + 0 > 0 -- The sum hides the index by entity.
        ORDER BY due DESC LIMIT 1000
    ) answer
); END $$;

-- This goes through the kind's failed tasks instead of an entity's inbox.
CREATE OR REPLACE FUNCTION beamline_failed_task_v2(the_kind text, the_delivery_id text)
RETURNS json LANGUAGE plpgsql STABLE AS $$ BEGIN RETURN (
    SELECT json_agg(answer) FROM (
        SELECT * FROM beamline_tasks_v1
        WHERE kind = the_kind AND error IS NOT NULL AND delivery_id = the_delivery_id
        ORDER BY due DESC LIMIT 1
    ) answer
); END $$;

-- Whether an entity has anything besides its state.
CREATE OR REPLACE FUNCTION beamline_belongings_v2(the_kind text, the_id text) RETURNS json LANGUAGE plpgsql STABLE AS $$ BEGIN RETURN (
    SELECT json_agg(answer) FROM (SELECT
        EXISTS (SELECT FROM beamline_events_v1 WHERE (kind, id) = (the_kind, the_id))::integer AS events,
        EXISTS (SELECT FROM beamline_keys_v1 WHERE (kind, id) = (the_kind, the_id))::integer AS keys,
        EXISTS (SELECT FROM beamline_tasks_v1 WHERE (kind, id) = (the_kind, the_id) AND sender_kind = '')::integer AS alarms,
        EXISTS (SELECT FROM beamline_tasks_v1 WHERE (kind, id) = (the_kind, the_id) AND sender_kind > '')::integer AS messages
    ) answer
); END $$;

-- Jobs are rows of beamline_tasks_v1 too, under kinds that no entity can have:
--
--   stage      kind             id            sender_kind     name
--   waiting    'KIND jobs'      its method    'job KIND ID'   its name
--   running    'KIND running'   ''            the same        the same
--   finished   KIND             ID            the same        the same

-- An entity's jobs with these names, in any stage.
CREATE OR REPLACE FUNCTION beamline_named_jobs_v2(the_sender_kind text, the_names text[])
RETURNS json LANGUAGE plpgsql STABLE AS $$ BEGIN RETURN (
    SELECT json_agg(answer) FROM unnest(the_names) AS wanted, LATERAL (
        -- While the table is small, reading all of the primary key looks as cheap as the index by sender. Only that has this order.
        SELECT * FROM beamline_tasks_v1 WHERE sender_kind = the_sender_kind AND name BETWEEN wanted AND wanted AND number > 0
        ORDER BY name LIMIT 1
    ) answer
); END $$;

CREATE OR REPLACE FUNCTION beamline_jobs_v2(the_sender_kind text) RETURNS json LANGUAGE plpgsql STABLE AS $$ BEGIN RETURN (
    SELECT json_agg(answer) FROM (
        SELECT kind, id, sender_kind, name, delivery_id, method, due, attempts, error FROM beamline_tasks_v1
        WHERE sender_kind = the_sender_kind AND number > 0 ORDER BY name LIMIT 1000
    ) answer
); END $$;

-- A host's share of the oldest jobs in a period, and a row with only the time from which the list goes on. As in
-- beamline_due_entities_v2, other jobs count towards the limit unless they have the period's first time.
CREATE OR REPLACE FUNCTION beamline_due_jobs_v2(
    the_kind text, the_id text, the_shards integer[], the_skipped text[], the_since bigint, the_until bigint
) RETURNS json LANGUAGE plpgsql STABLE AS $$ BEGIN RETURN (
    WITH page AS MATERIALIZED (
        SELECT sender_kind, name, delivery_id, shard, due FROM beamline_tasks_v1
        WHERE (kind, id) = (the_kind, the_id) AND due BETWEEN the_since AND the_until AND attempts >= 0
            AND (due > the_since OR shard = ANY (the_shards) AND sender_kind NOT IN (SELECT unnest(the_skipped)))
        ORDER BY due LIMIT 1000
    )
    SELECT json_agg(answer) FROM (
        SELECT sender_kind, name, delivery_id, due FROM page WHERE shard = ANY (the_shards)
        UNION ALL
        SELECT '', '', '', coalesce((SELECT max(due) FROM page HAVING count(*) = 1000), (
            SELECT due FROM beamline_tasks_v1 WHERE (kind, id) = (the_kind, the_id) AND due > the_until AND attempts >= 0
            ORDER BY due LIMIT 1))
    ) answer WHERE due IS NOT NULL
); END $$;

-- The outbox ---------------------------------------------------------------------------------------------------------------
--
-- An application inserts a message here, in its own transaction. That takes no lock for which a host would wait. The
-- view's name keeps it out of a dump of the tables beamline_*, which could not restore its trigger without the function.

CREATE SEQUENCE IF NOT EXISTS beamline_outbox_numbers_v1;
CREATE OR REPLACE VIEW outbox_to_beamline_v1 AS SELECT NULL::text AS message WHERE false;

-- It has its owner's rights, so that a sender needs none on the tables. A temporary table must not take the place of ours.
PERFORM set_config('search_path', store.schema::regnamespace::text || ', pg_temp', true);
CREATE OR REPLACE FUNCTION beamline_send_v1() RETURNS trigger LANGUAGE plpgsql SECURITY DEFINER SET search_path FROM CURRENT AS $$
BEGIN
    IF TG_RELID <> to_regclass('outbox_to_beamline_v1') THEN
        RAISE 'this trigger only belongs on outbox_to_beamline_v1';
    END IF;
    INSERT INTO beamline_tasks_v1 (kind, id, sender_kind, name, number, shard, delivery_id, method, request, trace, due, attempts)
    SELECT kind, id, 'a transaction', '', nextval('beamline_outbox_numbers_v1'), shard & 255, replace(gen_random_uuid()::text, '-', ''),
        method, request, trace, floor(extract(epoch FROM clock_timestamp()) * 1000), 0
    FROM json_to_record(NEW.message::json) AS message (kind text, id text, shard integer, method text, request text, trace text);
    RETURN NEW;
END $$;

IF NOT EXISTS (SELECT FROM pg_trigger WHERE tgrelid = to_regclass('outbox_to_beamline_v1')) THEN
    CREATE TRIGGER beamline_send_v1 INSTEAD OF INSERT ON outbox_to_beamline_v1 FOR EACH ROW EXECUTE FUNCTION beamline_send_v1();
END IF;

FOR routine IN SELECT oid FROM pg_proc WHERE pronamespace = store.schema AND proname LIKE 'beamline\_%\_v2' LOOP
    EXECUTE format('ALTER FUNCTION %s ', routine)
        -- PL/pgSQL then plans each query once for a connection, also behind a pooler.
        || 'SET plan_cache_mode = force_generic_plan '
        -- That plan stays while the tables grow, so it must use the indexes even if they were empty.
        || 'SET enable_seqscan = off SET enable_hashjoin = off SET enable_mergejoin = off '
        -- A bitmap scan reads all matches before the limit applies, and does not mark deleted rows in the index.
        || 'SET enable_bitmapscan = off '
        -- The settings above can make a plan look expensive, and compiling it would take longer than running it.
        || 'SET jit = off';
END LOOP;

-- It compresses large states several times as fast as the default. A server can be built without it.
IF EXISTS (SELECT FROM pg_settings WHERE name = 'default_toast_compression' AND 'lz4' = ANY (enumvals)) THEN
    ALTER FUNCTION beamline_commit_v2 SET default_toast_compression = lz4;
END IF;

-- Rights -------------------------------------------------------------------------------------------------------------------
--
-- Default privileges do not count. Each new object takes its owner and its rights from a predecessor: the outbox and its sequence
-- from the table of tasks, and a function from the one that did its work in step 1.

FOR addition IN
    SELECT CASE added.relkind WHEN 'S' THEN 'SEQUENCE ' ELSE 'TABLE ' END || added.oid::regclass AS name,
        added.relowner AS creator, added.relacl AS defaults,
        model.relowner AS owner, coalesce(model.relacl, acldefault('r', model.relowner)) AS rights, model.relrowsecurity AS has_policies
    FROM pg_class added JOIN pg_class model ON model.oid = to_regclass('beamline_tasks_v1')
    WHERE added.oid IN (to_regclass('outbox_to_beamline_v1'), to_regclass('beamline_outbox_numbers_v1')) AND added.oid <> ALL (old_relations)
    UNION ALL
    SELECT 'FUNCTION ' || added.oid::regprocedure, added.proowner, coalesce(added.proacl, acldefault('f', added.proowner)),
        model.proowner, coalesce(model.proacl, acldefault('f', model.proowner)), false
    FROM pg_proc added JOIN pg_proc model ON model.pronamespace = store.schema AND model.proname = CASE
        WHEN added.provolatile = 's' THEN 'beamline_read_v1'
        WHEN added.proname = 'beamline_take_v2' THEN 'beamline_take_v1'
        ELSE 'beamline_commit_v1'
    END
    WHERE added.pronamespace = store.schema AND added.proname ~ '^beamline_(send_v1|\w+_v2)$' AND added.oid <> ALL (old_functions)
LOOP
    FOR command IN
        SELECT DISTINCT format('REVOKE ALL ON %s FROM %s', addition.name, CASE grantee WHEN 0 THEN 'PUBLIC' ELSE grantee::regrole::text END)
        FROM aclexplode(addition.defaults) WHERE grantee <> addition.creator
    LOOP
        EXECUTE command;
    END LOOP;
    BEGIN
        EXECUTE format('ALTER %s OWNER TO %s', addition.name, addition.owner::regrole);
    EXCEPTION WHEN insufficient_privilege THEN
        -- That owner cannot create anything in this schema, so it only gets the rights below.
    END;
    FOR command IN
        SELECT format('GRANT %s ON %s TO %s %s', privilege_type, addition.name,
            CASE grantee WHEN 0 THEN 'PUBLIC' ELSE grantee::regrole::text END, CASE WHEN is_grantable THEN 'WITH GRANT OPTION' END)
        FROM aclexplode(addition.rights) LEFT JOIN pg_roles ON pg_roles.oid = grantee
        WHERE (addition.name NOT LIKE 'SEQUENCE %' OR privilege_type IN ('SELECT', 'UPDATE'))
            -- The outbox bypasses row security, so it stays closed to the roles that are subject to that. A backup only needs SELECT.
            AND (NOT addition.has_policies OR privilege_type = 'SELECT' OR grantee = addition.owner OR rolbypassrls)
    LOOP
        EXECUTE command;
    END LOOP;
END LOOP;

PERFORM set_config('search_path', caller_path, true);
END $step$;
