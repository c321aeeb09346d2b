-- A function keeps its plans even behind a pooler. The settings make those use the indexes, however small the tables were.

CREATE FUNCTION beamline_take_v1(the_kind text, claims json) RETURNS json LANGUAGE sql AS $$
    -- pg_restore fills the tables one by one, and that with the identity after the states.
    INSERT INTO beamline_fences_v1
    SELECT the_kind, shard, 0, 0 FROM json_to_recordset(claims) AS claim (shard integer)
    WHERE EXISTS (TABLE beamline_store_v1) AND shard NOT IN (SELECT shard FROM beamline_fences_v1 WHERE kind = the_kind)
    ORDER BY shard ON CONFLICT DO NOTHING;

    -- Waiting for a shard could deadlock with a commit.
    WITH free AS MATERIALIZED (
        SELECT shard, claim.token
        FROM beamline_fences_v1 fence JOIN json_to_recordset(claims) AS claim (shard integer, token bigint) USING (shard)
        WHERE EXISTS (TABLE beamline_store_v1) AND kind = the_kind AND fence.token <= claim.token FOR UPDATE OF fence SKIP LOCKED
    ), taken AS (
        UPDATE beamline_fences_v1 fence SET token = free.token, stamp = hashtextextended(gen_random_uuid()::text, 0)
        FROM free WHERE (kind, fence.shard) = (the_kind, free.shard) RETURNING fence.shard, fence.token, stamp
    ) SELECT coalesce(json_agg(taken), '[]') FROM taken;
$$;

-- The shards are sorted. Each row names the shard that writes it as its owner, and an empty JSON list is NULL. States come as columns,
-- and are separated by the character 1, which JSON cannot contain: that spares them escapes. A deleted state is a dash.
CREATE FUNCTION beamline_commit_v1(
    the_kind text, shards integer[], old_stamps bigint[], new_stamp bigint,
    owners integer[], ids text[], versions integer[], encodings text[], states text,
    last_events bigint[], last_tags bigint[], last_messages bigint[],
    events json, keys json, steps json
) RETURNS json
LANGUAGE plpgsql SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off
SET enable_hashjoin = off SET enable_mergejoin = off SET jit = off AS $$
DECLARE
    stale integer[] := '{}';
    owned integer[];
    step record;
BEGIN
    IF steps IS NOT NULL THEN
        -- After a restore, a host may have run a message that was never sent.
        stale := ARRAY(
            SELECT owner FROM json_to_recordset(steps)
                AS s (owner integer, step text, id text, sender_kind text, name text, number bigint, delivery_id text)
            WHERE s.step = 'finish' AND s.sender_kind <> '' AND s.delivery_id IS DISTINCT FROM (
                SELECT delivery_id FROM beamline_tasks_v1
                WHERE (kind, id, sender_kind, name, number) = (the_kind, s.id, s.sender_kind, s.name, s.number)));
    END IF;

    WITH fenced AS (
        UPDATE beamline_fences_v1 SET stamp = new_stamp
        WHERE kind = the_kind AND shard = ANY (shards) AND stamp = old_stamps[width_bucket(shard, shards)] AND shard <> ALL (stale)
        RETURNING shard
    ) SELECT ARRAY(TABLE fenced) INTO owned;

    IF states <> '' THEN
        INSERT INTO beamline_states_v1
        SELECT the_kind, id, version, encoding, state::json, last_event, last_tag, last_message
        FROM (SELECT
            unnest(owners), unnest(ids), unnest(versions), unnest(encodings), unnest(string_to_array(states, chr(1), '-')),
            unnest(last_events), unnest(last_tags), unnest(last_messages)
        ) AS s (owner, id, version, encoding, state, last_event, last_tag, last_message)
        WHERE cardinality(owned) = cardinality(shards) OR owner = ANY (owned)
        ON CONFLICT (kind, id) DO UPDATE SET (version, encoding, state, last_event, last_tag, last_message) =
            (excluded.version, excluded.encoding, excluded.state, excluded.last_event, excluded.last_tag, excluded.last_message);
    END IF;

    IF events IS NOT NULL THEN
        INSERT INTO beamline_events_v1
        SELECT the_kind, id, number, tag, previous_tag, name, encoding, event::json, created, expires
        FROM json_to_recordset(events) AS e (
            owner integer, id text, number bigint, tag bigint, previous_tag bigint, name text, encoding text, event text,
            created bigint, expires bigint)
        WHERE owner = ANY (owned);
    END IF;

    IF keys IS NOT NULL THEN
        INSERT INTO beamline_keys_v1
        SELECT the_kind, id, key, request, reply, expires
        FROM json_to_recordset(keys) AS k (owner integer, id text, key text, request text, reply text, expires bigint)
        WHERE owner = ANY (owned)
        ON CONFLICT (kind, id, key) DO UPDATE SET (request, reply, expires) = (excluded.request, excluded.reply, excluded.expires);
    END IF;

    IF steps IS NOT NULL THEN
        FOR step IN SELECT * FROM json_to_recordset(steps) AS s (
            owner integer, step text, kind text, id text, sender_kind text, name text, number bigint, shard integer,
            delivery_id text, method text, request text, on_refusal text, trace text, due bigint, attempts integer, error text)
        WHERE owner = ANY (owned) LOOP
            IF step.step IN ('put', 'finish', 'cancel') THEN
                DELETE FROM beamline_tasks_v1
                WHERE (kind, id, sender_kind, name) = (step.kind, step.id, step.sender_kind, step.name) AND number = coalesce(step.number, 0);
            END IF;
            IF step.step = 'put' THEN
                INSERT INTO beamline_tasks_v1 VALUES (
                    step.kind, step.id, step.sender_kind, step.name, step.number, step.shard, step.delivery_id, step.method,
                    step.request, step.on_refusal, step.trace, step.due, step.attempts, step.error);
            ELSIF step.step = 'cancel_alarms' THEN
                DELETE FROM beamline_tasks_v1 WHERE (kind, id, sender_kind) = (step.kind, step.id, '');
            ELSIF step.step = 'block' THEN
                -- The rest of a long queue follows when the host comes across it.
                UPDATE beamline_tasks_v1 SET due = NULL WHERE ctid = ANY (ARRAY(
                    SELECT ctid FROM beamline_tasks_v1
                    WHERE (kind, id, sender_kind || '', name || '') = (step.kind, step.id, step.sender_kind, step.name)
                        AND due IS NOT NULL AND attempts = 0
                    ORDER BY due LIMIT 1000));
            ELSIF step.step = 'unblock' THEN
                UPDATE beamline_tasks_v1 SET due = step.due WHERE ctid = (
                    SELECT ctid FROM beamline_tasks_v1
                    WHERE (kind, id, sender_kind, name) = (step.kind, step.id, step.sender_kind, step.name) ORDER BY number DESC LIMIT 1);
            END IF;
        END LOOP;
    END IF;

    IF cardinality(owned) < cardinality(shards) THEN
        -- An earlier copy of this request may have been applied.
        owned := ARRAY(SELECT shard FROM beamline_fences_v1 WHERE kind = the_kind AND shard = ANY (shards) AND stamp = new_stamp);
    END IF;
    RETURN to_json(owned);
END $$;

CREATE FUNCTION beamline_read_v1(the_kind text, queries json) RETURNS SETOF json
LANGUAGE plpgsql SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off
SET enable_hashjoin = off SET enable_mergejoin = off SET jit = off AS $$
DECLARE
    q record;
    answer json;
BEGIN
    FOR q IN SELECT * FROM json_to_recordset(queries) AS x (
        query text, id text, key text, now bigint, after bigint, shards integer[], busy text[], first text, delivery_id text)
    LOOP
        CASE q.query
        WHEN 'state' THEN SELECT json_agg(r) INTO answer FROM (
            SELECT id, version, encoding, state::text, last_event, last_tag, last_message
            FROM beamline_states_v1 WHERE (kind, id) = (the_kind, q.id)
        ) r;
        WHEN 'key' THEN SELECT json_agg(r) INTO answer FROM (
            SELECT * FROM beamline_keys_v1 WHERE (kind, id, key) = (the_kind, q.id, q.key) AND expires + 0 > q.now
        ) r;
        WHEN 'keys' THEN SELECT json_agg(r) INTO answer FROM (
            SELECT key AS name FROM beamline_keys_v1 WHERE (kind, id) = (the_kind, q.id) LIMIT 64
        ) r;
        WHEN 'events' THEN SELECT json_agg(r) INTO answer FROM (
            SELECT id, number, tag, previous_tag, name, encoding, event::text, created, expires
            FROM beamline_events_v1 WHERE (kind, id) = (the_kind, q.id) AND number > q.after ORDER BY number LIMIT 64
        ) r;
        WHEN 'due_tasks' THEN SELECT json_agg(r) INTO answer FROM (
            SELECT task.* FROM (
                SELECT sender_kind, name, min(due) AS since FROM (
                    SELECT sender_kind, name, due FROM beamline_tasks_v1
                    WHERE (kind, id) = (the_kind, q.id) AND due <= q.now AND attempts >= 0 ORDER BY due LIMIT 64
                ) oldest GROUP BY sender_kind, name
            ) queue, LATERAL (
                SELECT * FROM beamline_tasks_v1
                WHERE (kind, id, sender_kind, name) = (the_kind, q.id, queue.sender_kind, queue.name) ORDER BY number LIMIT 64
            ) task ORDER BY since, task.sender_kind, task.name, number LIMIT 64
        ) r;
        WHEN 'due_entities' THEN SELECT json_agg(r) INTO answer FROM (
            SELECT id AS name FROM beamline_tasks_v1
            WHERE kind = the_kind AND due <= q.now AND shard >= 0 AND shard = ANY (q.shards) AND id <> ALL (q.busy)
            ORDER BY due LIMIT 1000
        ) r;
        WHEN 'fences' THEN SELECT json_agg(r) INTO answer FROM (
            SELECT shard, token, stamp FROM beamline_fences_v1 WHERE kind = the_kind
        ) r;
        WHEN 'backlog' THEN SELECT json_agg(r) INTO answer FROM (
            SELECT count(due) AS due, count(*) - count(due) AS parked FROM (
                (SELECT due FROM beamline_tasks_v1
                WHERE kind = the_kind AND due <= q.now AND shard >= 0 AND shard = ANY (q.shards) ORDER BY due LIMIT 100000)
                UNION ALL (SELECT due FROM beamline_tasks_v1
                WHERE kind = the_kind AND due IS NULL AND error IS NOT NULL AND shard = ANY (q.shards) LIMIT 100000)
            ) waiting
        ) r;
        WHEN 'ids' THEN SELECT json_agg(r) INTO answer FROM (
            SELECT id AS name FROM beamline_states_v1
            WHERE kind = the_kind AND id >= q.first AND state IS NOT NULL ORDER BY id LIMIT 1000
        ) r;
        WHEN 'tasks' THEN SELECT json_agg(r) INTO answer FROM (
            SELECT kind, id, sender_kind, name, delivery_id, method, due, attempts, error FROM (
                (SELECT * FROM beamline_tasks_v1 WHERE (kind, id) = (the_kind, q.id) LIMIT 1000)
                UNION (SELECT * FROM beamline_tasks_v1 WHERE (sender_kind, name) = (the_kind, q.id) AND number > 0 LIMIT 1000)
            ) tasks ORDER BY kind, id, sender_kind, name, number LIMIT 1000
        ) r;
        WHEN 'parked' THEN SELECT json_agg(r) INTO answer FROM (
            SELECT kind, id, sender_kind, name, delivery_id, method, due, attempts, error
            FROM beamline_tasks_v1 WHERE kind = the_kind AND error IS NOT NULL ORDER BY due DESC LIMIT 1000
        ) r;
        WHEN 'task' THEN SELECT json_agg(r) INTO answer FROM (
            SELECT * FROM beamline_tasks_v1 WHERE (kind, id, delivery_id) = (the_kind, q.id, q.delivery_id)
        ) r;
        END CASE;
        RETURN NEXT coalesce(answer, '[]');
    END LOOP;
END $$;
