--
-- PostgreSQL database dump
--


-- Dumped from database version 15.18 (Debian 15.18-0+deb12u1)
-- Dumped by pg_dump version 15.18 (Debian 15.18-0+deb12u1)

SET statement_timeout = 0;
SET lock_timeout = 0;
SET idle_in_transaction_session_timeout = 0;
SET client_encoding = 'UTF8';
SET standard_conforming_strings = on;
SELECT pg_catalog.set_config('search_path', '', false);
SET check_function_bodies = false;
SET xmloption = content;
SET client_min_messages = warning;
SET row_security = off;

--
-- Name: beamline_backlog_v2(text, integer[], bigint, bigint); Type: FUNCTION; Schema: public; Owner: -
--

CREATE FUNCTION public.beamline_backlog_v2(the_kind text, the_shards integer[], the_since bigint, the_until bigint) RETURNS json
    LANGUAGE plpgsql
    SET plan_cache_mode TO 'force_generic_plan'
    SET enable_seqscan TO 'off'
    SET enable_hashjoin TO 'off'
    SET enable_mergejoin TO 'off'
    SET enable_bitmapscan TO 'off'
    SET jit TO 'off'
    AS $$ BEGIN DECLARE unchecked json := (
    SELECT json_agg(answer) FROM (
        SELECT count(due) AS due, count(*) - count(due) AS parked FROM (
            (SELECT shard, due FROM beamline_tasks_v1
            WHERE kind = the_kind AND due BETWEEN the_since AND the_until AND shard >= 0 ORDER BY due LIMIT 100000)
            UNION ALL
            (SELECT shard, due FROM beamline_tasks_v1 WHERE kind = the_kind AND due IS NULL AND error IS NOT NULL
                AND attempts + 0 > 0 LIMIT 100000) -- The sum hides the index by entity, which has all tasks of the kind.
        ) waiting WHERE shard = ANY (the_shards)
    ) answer
);
    BEGIN
        IF current_setting('transaction_isolation') <> 'read committed' THEN
            PERFORM beamline_checked_v3(NULL);
        END IF;
        RETURN unchecked;
    END; END $$;


--
-- Name: beamline_belongings_v2(text, text); Type: FUNCTION; Schema: public; Owner: -
--

CREATE FUNCTION public.beamline_belongings_v2(the_kind text, the_id text) RETURNS json
    LANGUAGE plpgsql
    SET plan_cache_mode TO 'force_generic_plan'
    SET enable_seqscan TO 'off'
    SET enable_hashjoin TO 'off'
    SET enable_mergejoin TO 'off'
    SET enable_bitmapscan TO 'off'
    SET jit TO 'off'
    AS $$ BEGIN DECLARE unchecked json := (
    SELECT json_agg(answer) FROM (SELECT
        EXISTS (SELECT FROM beamline_events_v1 WHERE (kind, id) = (the_kind, the_id))::integer AS events,
        EXISTS (SELECT FROM beamline_keys_v1 WHERE (kind, id) = (the_kind, the_id))::integer AS keys,
        EXISTS (SELECT FROM beamline_tasks_v1 WHERE (kind, id) = (the_kind, the_id) AND sender_kind = '')::integer AS alarms,
        EXISTS (SELECT FROM beamline_tasks_v1 WHERE (kind, id) = (the_kind, the_id) AND sender_kind > '')::integer AS messages
    ) answer
);
    BEGIN
        IF current_setting('transaction_isolation') <> 'read committed' THEN
            PERFORM beamline_checked_v3(NULL);
        END IF;
        RETURN unchecked;
    END; END $$;


--
-- Name: beamline_checked_v3(json); Type: FUNCTION; Schema: public; Owner: -
--

CREATE FUNCTION public.beamline_checked_v3(answer json) RETURNS json
    LANGUAGE plpgsql STABLE
    SET enable_seqscan TO 'off'
    SET enable_bitmapscan TO 'off'
    SET jit TO 'off'
    AS $$
    BEGIN
        IF EXISTS (
            SELECT FROM unnest(ARRAY[
                'beamline_store_v1', 'beamline_fences_v1', 'beamline_states_v1', 'beamline_events_v1', 'beamline_keys_v1',
                'beamline_tasks_v1'
            ]) AS wanted
            WHERE (
                SELECT relname = wanted AND relfilenode = coalesce(pg_relation_filenode(oid), 0)
                    -- Without a single transaction, a restore shows each table empty first. It builds the indexes after the rows.
                    AND (SELECT true FROM pg_index WHERE indrelid = pg_class.oid LIMIT 1)
                FROM pg_class WHERE oid = to_regclass(wanted)
            ) IS NOT true
        ) THEN
            RAISE serialization_failure USING MESSAGE = 'a table of Beamline is being rebuilt or restored, or lacks its primary key';
        END IF;
        RETURN answer;
    END $$;


--
-- Name: beamline_commit_v1(text, integer[], bigint[], bigint, integer[], text[], integer[], text[], text, bigint[], bigint[], bigint[], json, json, json); Type: FUNCTION; Schema: public; Owner: -
--

CREATE FUNCTION public.beamline_commit_v1(the_kind text, shards integer[], old_stamps bigint[], new_stamp bigint, owners integer[], ids text[], versions integer[], encodings text[], states text, last_events bigint[], last_tags bigint[], last_messages bigint[], events json, keys json, steps json) RETURNS json
    LANGUAGE plpgsql
    SET plan_cache_mode TO 'force_generic_plan'
    SET enable_seqscan TO 'off'
    SET enable_bitmapscan TO 'off'
    SET enable_hashjoin TO 'off'
    SET enable_mergejoin TO 'off'
    SET jit TO 'off'
    AS $$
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
    DECLARE unchecked json := to_json(owned);
    BEGIN
        IF current_setting('transaction_isolation') <> 'read committed' THEN
            PERFORM beamline_checked_v3(NULL);
        END IF;
        RETURN unchecked;
    END;
END $$;


--
-- Name: beamline_commit_v2(text, integer[], bigint[], bigint, integer[], text[], integer[], text[], text[], bigint[], bigint[], bigint[], integer[], text[], bigint[], bigint[], bigint[], text[], text[], text[], bigint[], bigint[], integer[], text[], text[], text[], text[], bigint[], integer[], text[], text[], text[], text[], bigint[], text[], integer[], text[], text[], text[], text[], bigint[], integer[], text[], text[], text[], text[], text[], bigint[], integer[], text[], json, json, json, json); Type: FUNCTION; Schema: public; Owner: -
--

CREATE FUNCTION public.beamline_commit_v2(the_kind text, shards integer[], old_stamps bigint[], new_stamp bigint, state_owners integer[] DEFAULT NULL::integer[], state_ids text[] DEFAULT NULL::text[], state_versions integer[] DEFAULT NULL::integer[], state_encodings text[] DEFAULT NULL::text[], states text[] DEFAULT NULL::text[], last_events bigint[] DEFAULT NULL::bigint[], last_tags bigint[] DEFAULT NULL::bigint[], last_messages bigint[] DEFAULT NULL::bigint[], event_owners integer[] DEFAULT NULL::integer[], event_ids text[] DEFAULT NULL::text[], event_numbers bigint[] DEFAULT NULL::bigint[], event_tags bigint[] DEFAULT NULL::bigint[], event_previous_tags bigint[] DEFAULT NULL::bigint[], event_names text[] DEFAULT NULL::text[], event_encodings text[] DEFAULT NULL::text[], events text[] DEFAULT NULL::text[], event_times bigint[] DEFAULT NULL::bigint[], event_expiries bigint[] DEFAULT NULL::bigint[], key_owners integer[] DEFAULT NULL::integer[], key_ids text[] DEFAULT NULL::text[], keys text[] DEFAULT NULL::text[], key_requests text[] DEFAULT NULL::text[], key_replies text[] DEFAULT NULL::text[], key_expiries bigint[] DEFAULT NULL::bigint[], removed_owners integer[] DEFAULT NULL::integer[], removed_kinds text[] DEFAULT NULL::text[], removed_ids text[] DEFAULT NULL::text[], removed_sender_kinds text[] DEFAULT NULL::text[], removed_names text[] DEFAULT NULL::text[], removed_numbers bigint[] DEFAULT NULL::bigint[], removed_delivery_ids text[] DEFAULT NULL::text[], task_owners integer[] DEFAULT NULL::integer[], task_kinds text[] DEFAULT NULL::text[], task_ids text[] DEFAULT NULL::text[], task_sender_kinds text[] DEFAULT NULL::text[], task_names text[] DEFAULT NULL::text[], task_numbers bigint[] DEFAULT NULL::bigint[], task_shards integer[] DEFAULT NULL::integer[], task_delivery_ids text[] DEFAULT NULL::text[], task_methods text[] DEFAULT NULL::text[], task_requests text[] DEFAULT NULL::text[], task_handlers text[] DEFAULT NULL::text[], task_traces text[] DEFAULT NULL::text[], task_times bigint[] DEFAULT NULL::bigint[], task_attempts integer[] DEFAULT NULL::integer[], task_errors text[] DEFAULT NULL::text[], erased json DEFAULT NULL::json, cancelled_alarms json DEFAULT NULL::json, blocked_queues json DEFAULT NULL::json, unblocked_queues json DEFAULT NULL::json) RETURNS json
    LANGUAGE plpgsql
    SET plan_cache_mode TO 'force_generic_plan'
    SET enable_seqscan TO 'off'
    SET enable_hashjoin TO 'off'
    SET enable_mergejoin TO 'off'
    SET enable_bitmapscan TO 'off'
    SET jit TO 'off'
    SET default_toast_compression TO 'lz4'
    AS $$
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
    DECLARE unchecked json := to_json(owned);
    BEGIN
        IF current_setting('transaction_isolation') <> 'read committed' THEN
            PERFORM beamline_checked_v3(NULL);
        END IF;
        RETURN unchecked;
    END;
END $$;


--
-- Name: beamline_counts_v3(text, json, integer); Type: FUNCTION; Schema: public; Owner: -
--

CREATE FUNCTION public.beamline_counts_v3(the_list text, the_start json, the_size integer) RETURNS json
    LANGUAGE plpgsql STABLE
    SET plan_cache_mode TO 'force_generic_plan'
    SET enable_seqscan TO 'off'
    SET enable_bitmapscan TO 'off'
    SET enable_sort TO 'off'
    SET jit TO 'off'
    AS $$ BEGIN RETURN (
        SELECT json_agg(answer) FROM (
            SELECT method, CASE WHEN sender_kind = '' THEN 'alarm' WHEN sender_kind LIKE 'job %' THEN 'result' ELSE 'message' END AS sort,
                (attempts > 0)::integer AS failed, (due IS NOT NULL)::integer AS timed, count(*), min(due) AS due,
                min(substr(ending, 17, 13)::bigint) FILTER (WHERE ending ~ '^ [[]failing since [0-9]{13}]') AS failing_since
            FROM (
                SELECT method, sender_kind, attempts, due, right(error, 30) AS ending FROM beamline_tasks_v1
                WHERE kind = the_list AND (id, sender_kind, name, number)
                    >= (the_start ->> 'id', the_start ->> 'sender_kind', the_start ->> 'name', (the_start ->> 'number')::bigint)
                ORDER BY id, sender_kind, name, number LIMIT the_size
            ) page GROUP BY 1, 2, 3, 4
        ) answer
    ); END $$;


--
-- Name: beamline_due_entities_v2(text, integer[], text[], bigint, bigint); Type: FUNCTION; Schema: public; Owner: -
--

CREATE FUNCTION public.beamline_due_entities_v2(the_kind text, the_shards integer[], the_skipped text[], the_since bigint, the_until bigint) RETURNS json
    LANGUAGE plpgsql
    SET plan_cache_mode TO 'force_generic_plan'
    SET enable_seqscan TO 'off'
    SET enable_hashjoin TO 'off'
    SET enable_mergejoin TO 'off'
    SET enable_bitmapscan TO 'off'
    SET jit TO 'off'
    AS $$ BEGIN DECLARE unchecked json := (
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
);
    BEGIN
        IF current_setting('transaction_isolation') <> 'read committed' THEN
            PERFORM beamline_checked_v3(NULL);
        END IF;
        RETURN unchecked;
    END; END $$;


--
-- Name: beamline_due_jobs_v2(text, text, integer[], text[], bigint, bigint); Type: FUNCTION; Schema: public; Owner: -
--

CREATE FUNCTION public.beamline_due_jobs_v2(the_kind text, the_id text, the_shards integer[], the_skipped text[], the_since bigint, the_until bigint) RETURNS json
    LANGUAGE plpgsql
    SET plan_cache_mode TO 'force_generic_plan'
    SET enable_seqscan TO 'off'
    SET enable_hashjoin TO 'off'
    SET enable_mergejoin TO 'off'
    SET enable_bitmapscan TO 'off'
    SET jit TO 'off'
    AS $$ BEGIN DECLARE unchecked json := (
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
);
    BEGIN
        IF current_setting('transaction_isolation') <> 'read committed' THEN
            PERFORM beamline_checked_v3(NULL);
        END IF;
        RETURN unchecked;
    END; END $$;


--
-- Name: beamline_due_queues_v2(text, text, bigint, bigint, integer); Type: FUNCTION; Schema: public; Owner: -
--

CREATE FUNCTION public.beamline_due_queues_v2(the_kind text, the_id text, the_since bigint, the_until bigint, the_size integer) RETURNS json
    LANGUAGE plpgsql
    SET plan_cache_mode TO 'force_generic_plan'
    SET enable_seqscan TO 'off'
    SET enable_hashjoin TO 'off'
    SET enable_mergejoin TO 'off'
    SET enable_bitmapscan TO 'off'
    SET jit TO 'off'
    AS $$ BEGIN DECLARE unchecked json := (
    SELECT json_agg(answer) FROM (
        SELECT sender_kind, name, min(due) AS since, min(number) AS number, count(*) FROM (
            SELECT sender_kind, name, due, number FROM beamline_tasks_v1
            WHERE (kind, id) = (the_kind, the_id) AND due BETWEEN the_since AND the_until AND attempts >= 0
            ORDER BY due LIMIT the_size
        ) oldest GROUP BY sender_kind, name ORDER BY since, sender_kind, name
    ) answer
);
    BEGIN
        IF current_setting('transaction_isolation') <> 'read committed' THEN
            PERFORM beamline_checked_v3(NULL);
        END IF;
        RETURN unchecked;
    END; END $$;


--
-- Name: beamline_events_v2(text, text, bigint); Type: FUNCTION; Schema: public; Owner: -
--

CREATE FUNCTION public.beamline_events_v2(the_kind text, the_id text, the_after bigint) RETURNS json
    LANGUAGE plpgsql
    SET plan_cache_mode TO 'force_generic_plan'
    SET enable_seqscan TO 'off'
    SET enable_hashjoin TO 'off'
    SET enable_mergejoin TO 'off'
    SET enable_bitmapscan TO 'off'
    SET jit TO 'off'
    AS $$ BEGIN DECLARE unchecked json := (
    SELECT json_agg(answer) FROM (
        SELECT id, number, tag, previous_tag, name, encoding, event::text, created, expires
        FROM beamline_events_v1 WHERE (kind, id) = (the_kind, the_id) AND number > the_after ORDER BY number LIMIT 64
    ) answer
);
    BEGIN
        IF current_setting('transaction_isolation') <> 'read committed' THEN
            PERFORM beamline_checked_v3(NULL);
        END IF;
        RETURN unchecked;
    END; END $$;


--
-- Name: beamline_expire_v2(bigint, bigint); Type: FUNCTION; Schema: public; Owner: -
--

CREATE FUNCTION public.beamline_expire_v2(since bigint, until bigint) RETURNS json
    LANGUAGE plpgsql
    SET plan_cache_mode TO 'force_generic_plan'
    SET enable_seqscan TO 'off'
    SET enable_hashjoin TO 'off'
    SET enable_mergejoin TO 'off'
    SET enable_bitmapscan TO 'off'
    SET jit TO 'off'
    AS $$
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
    DECLARE unchecked json := coalesce(to_json(rest), 'null');
    BEGIN
        IF current_setting('transaction_isolation') <> 'read committed' THEN
            PERFORM beamline_checked_v3(NULL);
        END IF;
        RETURN unchecked;
    END;
END $$;


--
-- Name: beamline_failed_task_v2(text, text); Type: FUNCTION; Schema: public; Owner: -
--

CREATE FUNCTION public.beamline_failed_task_v2(the_kind text, the_delivery_id text) RETURNS json
    LANGUAGE plpgsql
    SET plan_cache_mode TO 'force_generic_plan'
    SET enable_seqscan TO 'off'
    SET enable_hashjoin TO 'off'
    SET enable_mergejoin TO 'off'
    SET enable_bitmapscan TO 'off'
    SET jit TO 'off'
    AS $$ BEGIN DECLARE unchecked json := (
    SELECT json_agg(answer) FROM (
        SELECT * FROM beamline_tasks_v1
        WHERE kind = the_kind AND error IS NOT NULL AND delivery_id = the_delivery_id
        ORDER BY due DESC LIMIT 1
    ) answer
);
    BEGIN
        IF current_setting('transaction_isolation') <> 'read committed' THEN
            PERFORM beamline_checked_v3(NULL);
        END IF;
        RETURN unchecked;
    END; END $$;


--
-- Name: beamline_fences_v2(text); Type: FUNCTION; Schema: public; Owner: -
--

CREATE FUNCTION public.beamline_fences_v2(the_kind text) RETURNS json
    LANGUAGE plpgsql
    SET plan_cache_mode TO 'force_generic_plan'
    SET enable_seqscan TO 'off'
    SET enable_hashjoin TO 'off'
    SET enable_mergejoin TO 'off'
    SET enable_bitmapscan TO 'off'
    SET jit TO 'off'
    AS $$ BEGIN DECLARE unchecked json := (
    SELECT json_agg(answer) FROM (SELECT shard, token, stamp FROM beamline_fences_v1 WHERE kind = the_kind) answer
);
    BEGIN
        IF current_setting('transaction_isolation') <> 'read committed' THEN
            PERFORM beamline_checked_v3(NULL);
        END IF;
        RETURN unchecked;
    END; END $$;


--
-- Name: beamline_identity_v2(); Type: FUNCTION; Schema: public; Owner: -
--

CREATE FUNCTION public.beamline_identity_v2() RETURNS json
    LANGUAGE plpgsql
    SET plan_cache_mode TO 'force_generic_plan'
    SET enable_seqscan TO 'off'
    SET enable_hashjoin TO 'off'
    SET enable_mergejoin TO 'off'
    SET enable_bitmapscan TO 'off'
    SET jit TO 'off'
    AS $$ BEGIN DECLARE unchecked json := (
    SELECT json_agg(answer) FROM (SELECT identity AS name FROM beamline_store_v1 ORDER BY identity LIMIT 1) answer
);
    BEGIN
        IF current_setting('transaction_isolation') <> 'read committed' THEN
            PERFORM beamline_checked_v3(NULL);
        END IF;
        RETURN unchecked;
    END; END $$;


--
-- Name: beamline_ids_v2(text, text); Type: FUNCTION; Schema: public; Owner: -
--

CREATE FUNCTION public.beamline_ids_v2(the_kind text, the_first text) RETURNS json
    LANGUAGE plpgsql
    SET plan_cache_mode TO 'force_generic_plan'
    SET enable_seqscan TO 'off'
    SET enable_hashjoin TO 'off'
    SET enable_mergejoin TO 'off'
    SET enable_bitmapscan TO 'off'
    SET jit TO 'off'
    AS $$ BEGIN DECLARE unchecked json := (
    SELECT json_agg(answer) FROM (
        SELECT id AS name FROM beamline_states_v1 WHERE kind = the_kind AND id >= the_first AND state IS NOT NULL ORDER BY id LIMIT 1000
    ) answer
);
    BEGIN
        IF current_setting('transaction_isolation') <> 'read committed' THEN
            PERFORM beamline_checked_v3(NULL);
        END IF;
        RETURN unchecked;
    END; END $$;


--
-- Name: beamline_job_v3(text, text); Type: FUNCTION; Schema: public; Owner: -
--

CREATE FUNCTION public.beamline_job_v3(the_sender_kind text, the_delivery_id text) RETURNS json
    LANGUAGE plpgsql STABLE
    SET plan_cache_mode TO 'force_generic_plan'
    SET enable_seqscan TO 'off'
    SET enable_bitmapscan TO 'off'
    SET enable_sort TO 'off'
    SET jit TO 'off'
    AS $$ BEGIN RETURN (
        SELECT json_agg(answer) FROM (
            SELECT * FROM beamline_tasks_v1 WHERE sender_kind = the_sender_kind AND number > 0 AND delivery_id = the_delivery_id
            ORDER BY name LIMIT 1
        ) answer
    ); END $$;


--
-- Name: beamline_jobs_v2(text); Type: FUNCTION; Schema: public; Owner: -
--

CREATE FUNCTION public.beamline_jobs_v2(the_sender_kind text) RETURNS json
    LANGUAGE plpgsql
    SET plan_cache_mode TO 'force_generic_plan'
    SET enable_seqscan TO 'off'
    SET enable_hashjoin TO 'off'
    SET enable_mergejoin TO 'off'
    SET enable_bitmapscan TO 'off'
    SET jit TO 'off'
    AS $$ BEGIN DECLARE unchecked json := (
    SELECT json_agg(answer) FROM (
        SELECT kind, id, sender_kind, name, delivery_id, method, due, attempts, error FROM beamline_tasks_v1
        WHERE sender_kind = the_sender_kind AND number > 0 ORDER BY name LIMIT 1000
    ) answer
);
    BEGIN
        IF current_setting('transaction_isolation') <> 'read committed' THEN
            PERFORM beamline_checked_v3(NULL);
        END IF;
        RETURN unchecked;
    END; END $$;


--
-- Name: beamline_key_v2(text, text, text, bigint); Type: FUNCTION; Schema: public; Owner: -
--

CREATE FUNCTION public.beamline_key_v2(the_kind text, the_id text, the_key text, the_now bigint) RETURNS json
    LANGUAGE plpgsql
    SET plan_cache_mode TO 'force_generic_plan'
    SET enable_seqscan TO 'off'
    SET enable_hashjoin TO 'off'
    SET enable_mergejoin TO 'off'
    SET enable_bitmapscan TO 'off'
    SET jit TO 'off'
    AS $$ BEGIN DECLARE unchecked json := (
    SELECT json_agg(answer) FROM (
        SELECT id, key, request, reply, expires FROM beamline_keys_v1 WHERE (kind, id, key) = (the_kind, the_id, the_key)
            AND expires + 0 > the_now -- The sum hides the index on expires, which would lead through all keys.
    ) answer
);
    BEGIN
        IF current_setting('transaction_isolation') <> 'read committed' THEN
            PERFORM beamline_checked_v3(NULL);
        END IF;
        RETURN unchecked;
    END; END $$;


--
-- Name: beamline_keys_v2(text, text); Type: FUNCTION; Schema: public; Owner: -
--

CREATE FUNCTION public.beamline_keys_v2(the_kind text, the_id text) RETURNS json
    LANGUAGE plpgsql
    SET plan_cache_mode TO 'force_generic_plan'
    SET enable_seqscan TO 'off'
    SET enable_hashjoin TO 'off'
    SET enable_mergejoin TO 'off'
    SET enable_bitmapscan TO 'off'
    SET jit TO 'off'
    AS $$ BEGIN DECLARE unchecked json := (
    SELECT json_agg(answer) FROM (SELECT key AS name FROM beamline_keys_v1 WHERE (kind, id) = (the_kind, the_id) LIMIT 64) answer
);
    BEGIN
        IF current_setting('transaction_isolation') <> 'read committed' THEN
            PERFORM beamline_checked_v3(NULL);
        END IF;
        RETURN unchecked;
    END; END $$;


--
-- Name: beamline_named_jobs_v2(text, text[]); Type: FUNCTION; Schema: public; Owner: -
--

CREATE FUNCTION public.beamline_named_jobs_v2(the_sender_kind text, the_names text[]) RETURNS json
    LANGUAGE plpgsql
    SET plan_cache_mode TO 'force_generic_plan'
    SET enable_seqscan TO 'off'
    SET enable_hashjoin TO 'off'
    SET enable_mergejoin TO 'off'
    SET enable_bitmapscan TO 'off'
    SET jit TO 'off'
    AS $$ BEGIN DECLARE unchecked json := (
    SELECT json_agg(answer) FROM unnest(the_names) AS wanted, LATERAL (
        -- While the table is small, reading all of the primary key looks as cheap as the index by sender. Only that has this order.
        SELECT * FROM beamline_tasks_v1 WHERE sender_kind = the_sender_kind AND name BETWEEN wanted AND wanted AND number > 0
        ORDER BY name LIMIT 1
    ) answer
);
    BEGIN
        IF current_setting('transaction_isolation') <> 'read committed' THEN
            PERFORM beamline_checked_v3(NULL);
        END IF;
        RETURN unchecked;
    END; END $$;


--
-- Name: beamline_next_alarms_v2(text, text, bigint); Type: FUNCTION; Schema: public; Owner: -
--

CREATE FUNCTION public.beamline_next_alarms_v2(the_kind text, the_id text, the_since bigint) RETURNS json
    LANGUAGE plpgsql
    SET plan_cache_mode TO 'force_generic_plan'
    SET enable_seqscan TO 'off'
    SET enable_hashjoin TO 'off'
    SET enable_mergejoin TO 'off'
    SET enable_bitmapscan TO 'off'
    SET jit TO 'off'
    AS $$ BEGIN DECLARE unchecked json := (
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
);
    BEGIN
        IF current_setting('transaction_isolation') <> 'read committed' THEN
            PERFORM beamline_checked_v3(NULL);
        END IF;
        RETURN unchecked;
    END; END $$;


--
-- Name: beamline_next_tasks_v2(json); Type: FUNCTION; Schema: public; Owner: -
--

CREATE FUNCTION public.beamline_next_tasks_v2(questions json) RETURNS json[]
    LANGUAGE plpgsql
    SET plan_cache_mode TO 'force_generic_plan'
    SET enable_seqscan TO 'off'
    SET enable_hashjoin TO 'off'
    SET enable_mergejoin TO 'off'
    SET enable_bitmapscan TO 'off'
    SET jit TO 'off'
    AS $$ BEGIN DECLARE unchecked json[] := ARRAY(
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
);
    BEGIN
        IF current_setting('transaction_isolation') <> 'read committed' THEN
            PERFORM beamline_checked_v3(NULL);
        END IF;
        RETURN unchecked;
    END; END $$;


--
-- Name: beamline_parked_v2(text); Type: FUNCTION; Schema: public; Owner: -
--

CREATE FUNCTION public.beamline_parked_v2(the_kind text) RETURNS json
    LANGUAGE plpgsql
    SET plan_cache_mode TO 'force_generic_plan'
    SET enable_seqscan TO 'off'
    SET enable_hashjoin TO 'off'
    SET enable_mergejoin TO 'off'
    SET enable_bitmapscan TO 'off'
    SET jit TO 'off'
    AS $$ BEGIN DECLARE unchecked json := (
    SELECT json_agg(answer) FROM (
        SELECT kind, id, sender_kind, name, delivery_id, method, due, attempts, error FROM beamline_tasks_v1
        WHERE kind = the_kind AND error IS NOT NULL AND attempts + 0 > 0 -- The sum hides the index by entity.
        ORDER BY due DESC LIMIT 1000
    ) answer
);
    BEGIN
        IF current_setting('transaction_isolation') <> 'read committed' THEN
            PERFORM beamline_checked_v3(NULL);
        END IF;
        RETURN unchecked;
    END; END $$;


--
-- Name: beamline_read_v1(text, json); Type: FUNCTION; Schema: public; Owner: -
--

CREATE FUNCTION public.beamline_read_v1(the_kind text, queries json) RETURNS SETOF json
    LANGUAGE plpgsql
    SET plan_cache_mode TO 'force_generic_plan'
    SET enable_seqscan TO 'off'
    SET enable_bitmapscan TO 'off'
    SET enable_hashjoin TO 'off'
    SET enable_mergejoin TO 'off'
    SET jit TO 'off'
    AS $$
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
        DECLARE unchecked json := coalesce(answer, '[]');
    BEGIN
        IF current_setting('transaction_isolation') <> 'read committed' THEN
            PERFORM beamline_checked_v3(NULL);
        END IF;
        RETURN NEXT unchecked;
    END;
    END LOOP;
END $$;


--
-- Name: beamline_send_v1(); Type: FUNCTION; Schema: public; Owner: -
--

CREATE FUNCTION public.beamline_send_v1() RETURNS trigger
    LANGUAGE plpgsql SECURITY DEFINER
    SET search_path TO 'public', 'pg_temp'
    SET plan_cache_mode TO 'force_generic_plan'
    SET enable_seqscan TO 'off'
    SET enable_bitmapscan TO 'off'
    SET jit TO 'off'
    AS $$
DECLARE
    sent record;
    the_number bigint;
    least_number bigint := floor(extract(epoch FROM clock_timestamp()) * 1000000) - 1000000;
BEGIN
    IF TG_RELID IS DISTINCT FROM to_regclass('outbox_to_beamline_v1') THEN
        RAISE 'this trigger only belongs on outbox_to_beamline_v1';
    END IF;
    SELECT * INTO sent
    FROM json_to_record(NEW.message::json) AS message (kind text, id text, shard integer, method text, request text, trace text);
    the_number := nextval('beamline_outbox_numbers_v1');

    -- The former server's clock may have been ahead. Under SERIALIZABLE, this query would make senders fail each other.
    IF current_setting('transaction_isolation') <> 'serializable' AND has_table_privilege('beamline_tasks_v1', 'SELECT') THEN
        least_number := greatest(least_number, (
            SELECT number + 1 FROM beamline_tasks_v1
            WHERE (kind, id, sender_kind, name) = (sent.kind, sent.id, 'a transaction', '') AND number >= the_number
            ORDER BY number DESC LIMIT 1));
    END IF;

    IF the_number < least_number AND has_sequence_privilege('beamline_outbox_numbers_v1', 'UPDATE') THEN
        BEGIN
            -- Two jumps at once could move the sequence back. Other senders go on, so the jump leaves room for their numbers.
            PERFORM pg_advisory_xact_lock(hashtext('beamline_outbox_numbers_v1'));
            IF nextval('beamline_outbox_numbers_v1') < least_number THEN
                PERFORM setval('beamline_outbox_numbers_v1', least_number + 1000000);
            END IF;
            RAISE 'undoing this block frees the lock, and keeps the jump';
        EXCEPTION WHEN raise_exception THEN
            the_number := nextval('beamline_outbox_numbers_v1');
        END;
    END IF;

    INSERT INTO beamline_tasks_v1 (kind, id, sender_kind, name, number, shard, delivery_id, method, request, trace, due, attempts)
    VALUES (
        sent.kind, sent.id, 'a transaction', '', the_number, sent.shard & 255, replace(gen_random_uuid()::text, '-', ''),
        sent.method, sent.request, sent.trace, floor(extract(epoch FROM clock_timestamp()) * 1000), 0);
    RETURN NEW;
END $$;


--
-- Name: beamline_state_v2(text, text); Type: FUNCTION; Schema: public; Owner: -
--

CREATE FUNCTION public.beamline_state_v2(the_kind text, the_id text) RETURNS json
    LANGUAGE plpgsql
    SET plan_cache_mode TO 'force_generic_plan'
    SET enable_seqscan TO 'off'
    SET enable_hashjoin TO 'off'
    SET enable_mergejoin TO 'off'
    SET enable_bitmapscan TO 'off'
    SET jit TO 'off'
    AS $$ BEGIN DECLARE unchecked json := (
    SELECT json_agg(answer) FROM (
        SELECT id, version, encoding, state::text, last_event, last_tag, last_message
        FROM beamline_states_v1 WHERE (kind, id) = (the_kind, the_id)
    ) answer
);
    BEGIN
        IF current_setting('transaction_isolation') <> 'read committed' THEN
            PERFORM beamline_checked_v3(NULL);
        END IF;
        RETURN unchecked;
    END; END $$;


--
-- Name: beamline_stranded_v3(text, text[], integer[]); Type: FUNCTION; Schema: public; Owner: -
--

CREATE FUNCTION public.beamline_stranded_v3(the_list text, the_known text[], the_shards integer[]) RETURNS json
    LANGUAGE plpgsql STABLE
    SET plan_cache_mode TO 'force_generic_plan'
    SET enable_seqscan TO 'off'
    SET enable_bitmapscan TO 'off'
    SET enable_sort TO 'off'
    SET jit TO 'off'
    AS $$ BEGIN RETURN (
        WITH RECURSIVE ids (id) AS (
            (SELECT id FROM beamline_tasks_v1 WHERE kind = the_list ORDER BY id LIMIT 1)
            UNION ALL
            SELECT (SELECT id FROM beamline_tasks_v1 WHERE kind = the_list AND id > ids.id ORDER BY id LIMIT 1)
            FROM ids WHERE id IS NOT NULL
        )
        SELECT json_agg(answer) FROM (
            SELECT method, count(*) AS jobs FROM ids, LATERAL (
                SELECT method, shard FROM beamline_tasks_v1 WHERE (kind, id) = (the_list, ids.id) LIMIT 100000
            ) job
            WHERE ids.id <> ALL (the_known) AND shard = ANY (the_shards) AND method <> ALL (the_known) GROUP BY method
        ) answer
    ); END $$;


--
-- Name: beamline_take_v1(text, json); Type: FUNCTION; Schema: public; Owner: -
--

CREATE FUNCTION public.beamline_take_v1(the_kind text, claims json) RETURNS json
    LANGUAGE sql
    AS $$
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


--
-- Name: beamline_take_v2(text, json); Type: FUNCTION; Schema: public; Owner: -
--

CREATE FUNCTION public.beamline_take_v2(the_kind text, claims json) RETURNS json
    LANGUAGE plpgsql
    SET plan_cache_mode TO 'force_generic_plan'
    SET enable_seqscan TO 'off'
    SET enable_hashjoin TO 'off'
    SET enable_mergejoin TO 'off'
    SET enable_bitmapscan TO 'off'
    SET jit TO 'off'
    AS $$
DECLARE
    fences json;
BEGIN
    -- Without a single transaction, pg_restore fills the tables one by one, and that with the identity after the states.
    IF NOT EXISTS (TABLE beamline_store_v1) THEN
        DECLARE unchecked json := '[]';
    BEGIN
        IF current_setting('transaction_isolation') <> 'read committed' THEN
            PERFORM beamline_checked_v3(NULL);
        END IF;
        RETURN unchecked;
    END;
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
    DECLARE unchecked json := fences;
    BEGIN
        IF current_setting('transaction_isolation') <> 'read committed' THEN
            PERFORM beamline_checked_v3(NULL);
        END IF;
        RETURN unchecked;
    END;
END $$;


--
-- Name: beamline_tasks_v2(text, text); Type: FUNCTION; Schema: public; Owner: -
--

CREATE FUNCTION public.beamline_tasks_v2(the_kind text, the_id text) RETURNS json
    LANGUAGE plpgsql
    SET plan_cache_mode TO 'force_generic_plan'
    SET enable_seqscan TO 'off'
    SET enable_hashjoin TO 'off'
    SET enable_mergejoin TO 'off'
    SET enable_bitmapscan TO 'off'
    SET jit TO 'off'
    AS $$ BEGIN DECLARE unchecked json := (
    SELECT json_agg(answer) FROM (
        SELECT kind, id, sender_kind, name, delivery_id, method, due, attempts, error FROM (
            (SELECT * FROM beamline_tasks_v1 WHERE (kind, id) = (the_kind, the_id) LIMIT 1000)
            UNION
            (SELECT * FROM beamline_tasks_v1 WHERE (sender_kind, name) = (the_kind, the_id) AND number > 0 LIMIT 1000)
        ) tasks ORDER BY kind, id, sender_kind, name, number LIMIT 1000
    ) answer
);
    BEGIN
        IF current_setting('transaction_isolation') <> 'read committed' THEN
            PERFORM beamline_checked_v3(NULL);
        END IF;
        RETURN unchecked;
    END; END $$;


--
-- Name: beamline_unhosted_v2(text[]); Type: FUNCTION; Schema: public; Owner: -
--

CREATE FUNCTION public.beamline_unhosted_v2(the_hosted text[]) RETURNS json
    LANGUAGE plpgsql
    SET plan_cache_mode TO 'force_generic_plan'
    SET enable_seqscan TO 'off'
    SET enable_hashjoin TO 'off'
    SET enable_mergejoin TO 'off'
    SET enable_bitmapscan TO 'off'
    SET jit TO 'off'
    AS $$ BEGIN DECLARE unchecked json := (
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
);
    BEGIN
        IF current_setting('transaction_isolation') <> 'read committed' THEN
            PERFORM beamline_checked_v3(NULL);
        END IF;
        RETURN unchecked;
    END; END $$;


--
-- Name: beamline_used_keys_v2(text, text, text[]); Type: FUNCTION; Schema: public; Owner: -
--

CREATE FUNCTION public.beamline_used_keys_v2(the_kind text, the_id text, the_keys text[]) RETURNS json
    LANGUAGE plpgsql
    SET plan_cache_mode TO 'force_generic_plan'
    SET enable_seqscan TO 'off'
    SET enable_hashjoin TO 'off'
    SET enable_mergejoin TO 'off'
    SET enable_bitmapscan TO 'off'
    SET jit TO 'off'
    AS $$ BEGIN DECLARE unchecked json := (
    -- The limit keeps this a lookup for each key. Otherwise the planner may go through all of the entity's keys.
    SELECT json_agg(answer) FROM unnest(the_keys) AS wanted, LATERAL (
        SELECT key AS name FROM beamline_keys_v1 WHERE (kind, id, key) = (the_kind, the_id, wanted) LIMIT 1
    ) answer
);
    BEGIN
        IF current_setting('transaction_isolation') <> 'read committed' THEN
            PERFORM beamline_checked_v3(NULL);
        END IF;
        RETURN unchecked;
    END; END $$;


--
-- Name: beamline_walk_v3(text, json, integer, text[], integer); Type: FUNCTION; Schema: public; Owner: -
--

CREATE FUNCTION public.beamline_walk_v3(the_list text, the_start json, the_size integer, the_methods text[], the_least_attempts integer) RETURNS json
    LANGUAGE plpgsql STABLE
    SET plan_cache_mode TO 'force_generic_plan'
    SET enable_seqscan TO 'off'
    SET enable_bitmapscan TO 'off'
    SET enable_sort TO 'off'
    SET jit TO 'off'
    AS $$ BEGIN RETURN (
        SELECT json_agg(answer) FROM (
            SELECT * FROM (
                SELECT *, row_number() OVER (ROWS UNBOUNDED PRECEDING) AS ordinal FROM (
                    SELECT id, sender_kind, name, number, delivery_id, method, due, attempts FROM beamline_tasks_v1
                    WHERE kind = the_list AND (id, sender_kind, name, number)
                        >= (the_start ->> 'id', the_start ->> 'sender_kind', the_start ->> 'name', (the_start ->> 'number')::bigint)
                    ORDER BY id, sender_kind, name, number LIMIT the_size
                ) page
            ) numbered WHERE ordinal = the_size OR method = ANY (the_methods) AND attempts >= the_least_attempts LIMIT 250
        ) answer
    ); END $$;


SET default_tablespace = '';

SET default_table_access_method = heap;

--
-- Name: beamline_events_v1; Type: TABLE; Schema: public; Owner: -
--

CREATE TABLE public.beamline_events_v1 (
    kind text NOT NULL COLLATE pg_catalog."C",
    id text NOT NULL COLLATE pg_catalog."C",
    number bigint NOT NULL,
    tag bigint NOT NULL,
    previous_tag bigint NOT NULL,
    name text NOT NULL,
    encoding text NOT NULL,
    event json NOT NULL,
    created bigint NOT NULL,
    expires bigint
);


--
-- Name: beamline_events; Type: VIEW; Schema: public; Owner: -
--

CREATE VIEW public.beamline_events AS
 SELECT beamline_events_v1.kind,
    beamline_events_v1.id,
    beamline_events_v1.number,
    beamline_events_v1.name,
    beamline_events_v1.encoding,
    beamline_events_v1.event,
    to_timestamp((((beamline_events_v1.created)::numeric / 1000.0))::double precision) AS created,
    (beamline_events_v1.event)::jsonb AS data
   FROM public.beamline_events_v1,
    ( SELECT) read_only;


--
-- Name: beamline_fences_v1; Type: TABLE; Schema: public; Owner: -
--

CREATE TABLE public.beamline_fences_v1 (
    kind text NOT NULL COLLATE pg_catalog."C",
    shard integer NOT NULL,
    token bigint NOT NULL,
    stamp bigint NOT NULL
)
WITH (fillfactor='20');


--
-- Name: beamline_keys_v1; Type: TABLE; Schema: public; Owner: -
--

CREATE TABLE public.beamline_keys_v1 (
    kind text NOT NULL COLLATE pg_catalog."C",
    id text NOT NULL COLLATE pg_catalog."C",
    key text NOT NULL COLLATE pg_catalog."C",
    request text NOT NULL,
    reply text NOT NULL,
    expires bigint NOT NULL
);


--
-- Name: beamline_leases_v1; Type: TABLE; Schema: public; Owner: -
--

CREATE TABLE public.beamline_leases_v1 (
    name text NOT NULL,
    record text NOT NULL
);


--
-- Name: beamline_outbox_numbers_v1; Type: SEQUENCE; Schema: public; Owner: -
--

CREATE SEQUENCE public.beamline_outbox_numbers_v1
    START WITH 1
    INCREMENT BY 1
    NO MINVALUE
    NO MAXVALUE
    CACHE 1;


--
-- Name: beamline_states_v1; Type: TABLE; Schema: public; Owner: -
--

CREATE TABLE public.beamline_states_v1 (
    kind text NOT NULL COLLATE pg_catalog."C",
    id text NOT NULL COLLATE pg_catalog."C",
    version integer NOT NULL,
    encoding text NOT NULL,
    state json,
    last_event bigint NOT NULL,
    last_tag bigint NOT NULL,
    last_message bigint NOT NULL
)
WITH (fillfactor='80');


--
-- Name: beamline_states; Type: VIEW; Schema: public; Owner: -
--

CREATE VIEW public.beamline_states AS
 SELECT beamline_states_v1.kind,
    beamline_states_v1.id,
    beamline_states_v1.version,
    beamline_states_v1.encoding,
    beamline_states_v1.state,
    (beamline_states_v1.state)::jsonb AS data
   FROM public.beamline_states_v1,
    ( SELECT) read_only
  WHERE (beamline_states_v1.state IS NOT NULL);


--
-- Name: beamline_store_v1; Type: TABLE; Schema: public; Owner: -
--

CREATE TABLE public.beamline_store_v1 (
    identity text NOT NULL
);


--
-- Name: TABLE beamline_store_v1; Type: COMMENT; Schema: public; Owner: -
--

COMMENT ON TABLE public.beamline_store_v1 IS 'Beamline schema 3';


--
-- Name: beamline_tasks_v1; Type: TABLE; Schema: public; Owner: -
--

CREATE TABLE public.beamline_tasks_v1 (
    kind text NOT NULL COLLATE pg_catalog."C",
    id text NOT NULL COLLATE pg_catalog."C",
    sender_kind text NOT NULL COLLATE pg_catalog."C",
    name text NOT NULL COLLATE pg_catalog."C",
    number bigint NOT NULL,
    shard integer NOT NULL,
    delivery_id text NOT NULL,
    method text NOT NULL,
    request text NOT NULL,
    on_refusal text,
    trace text,
    due bigint,
    attempts integer NOT NULL,
    error text
);


--
-- Name: outbox_to_beamline_v1; Type: VIEW; Schema: public; Owner: -
--

CREATE VIEW public.outbox_to_beamline_v1 AS
 SELECT NULL::text AS message
  WHERE false;


--
-- Data for Name: beamline_events_v1; Type: TABLE DATA; Schema: public; Owner: -
--

INSERT INTO public.beamline_events_v1 VALUES ('account', 'ada', 1, 3532098725, 0, 'Movement', 'json', '{"type":"received","cents":1000,"balance":1000,"from":null}', 1799578529656, NULL);
INSERT INTO public.beamline_events_v1 VALUES ('account', 'ada', 2, 2744330336, 3532098725, 'Movement', 'json', '{"type":"sent","cents":100,"balance":900,"to":"zoë \"☃\""}', 1799578529732, NULL);
INSERT INTO public.beamline_events_v1 VALUES ('account', 'zoë "☃"', 1, 1475363771, 0, 'Movement', 'json', '{"type":"received","cents":100,"balance":100,"from":"ada"}', 1799578529813, NULL);
INSERT INTO public.beamline_events_v1 VALUES ('account', 'ada', 3, 1091465409, 2744330336, 'Movement', 'json', '{"type":"sent","cents":200,"balance":700,"to":"carol"}', 1799578529920, NULL);
INSERT INTO public.beamline_events_v1 VALUES ('account', 'ada', 4, 3927566328, 1091465409, 'Movement', 'json', '{"type":"withdrawn","cents":50,"balance":650}', 1799578530019, NULL);


--
-- Data for Name: beamline_fences_v1; Type: TABLE DATA; Schema: public; Owner: -
--

INSERT INTO public.beamline_fences_v1 VALUES ('account', 182, 1799578529451244, -3070412331803494335);
INSERT INTO public.beamline_fences_v1 VALUES ('account', 29, 1799578529451244, 3638962639678232516);


--
-- Data for Name: beamline_keys_v1; Type: TABLE DATA; Schema: public; Owner: -
--

INSERT INTO public.beamline_keys_v1 VALUES ('account', 'ada', 'first', 'aAJ3B2RlcG9zaXR0AAAAAXcFY2VudHNiAAAD6A==', 'aAJ3Am9rYgAAA+g=', 1799664929656);
INSERT INTO public.beamline_keys_v1 VALUES ('account', 'ada', 'paid', 'aAJ3CHRyYW5zZmVydAAAAAJ3AnRvbQAAAAp6b8OrICLimIMidwVjZW50c2Fk', 'aAJ3Am9rYgAAA4Q=', 1799664929732);
INSERT INTO public.beamline_keys_v1 VALUES ('account', 'ada', 'refused', 'aAJ3CHRyYW5zZmVydAAAAAJ3AnRvbQAAAAVjYXJvbHcFY2VudHNiAAADhQ==', 'aAJ3BWVycm9ydwp0b29fbGl0dGxl', 1799664929827);
INSERT INTO public.beamline_keys_v1 VALUES ('account', 'ada', 'later', 'aAJ3CHRyYW5zZmVydAAAAAN3AnRvbQAAAAVjYXJvbHcFY2VudHNhyHcIYWZ0ZXJfbXNiADbugA==', 'aAJ3Am9rYgAAArw=', 1799664929920);
INSERT INTO public.beamline_keys_v1 VALUES ('account', 'ada', 'cash', 'aAJ3CHdpdGhkcmF3dAAAAAF3BWNlbnRzYTI=', 'aAJ3Am9rYgAAAoo=', 1799664930019);


--
-- Data for Name: beamline_leases_v1; Type: TABLE DATA; Schema: public; Owner: -
--

INSERT INTO public.beamline_leases_v1 VALUES ('fields/account', '{"format":1,"releases":[{"version":1,"fields":{"":["balance","held"]}}]}');
INSERT INTO public.beamline_leases_v1 VALUES ('entities/account', '{"version":1,"revision":1799578529451244,"hosts":{"6741843814157572":{"node":"bank@127.0.0.1","renewed":1799578534850711,"milliseconds":3000,"shards":[0,1,2,3,4,5,6,7,8,9,10,11,12,13,14,15,16,17,18,19,20,21,22,23,24,25,26,27,28,29,30,31,32,33,34,35,36,37,38,39,40,41,42,43,44,45,46,47,48,49,50,51,52,53,54,55,56,57,58,59,60,61,62,63,64,65,66,67,68,69,70,71,72,73,74,75,76,77,78,79,80,81,82,83,84,85,86,87,88,89,90,91,92,93,94,95,96,97,98,99,100,101,102,103,104,105,106,107,108,109,110,111,112,113,114,115,116,117,118,119,120,121,122,123,124,125,126,127,128,129,130,131,132,133,134,135,136,137,138,139,140,141,142,143,144,145,146,147,148,149,150,151,152,153,154,155,156,157,158,159,160,161,162,163,164,165,166,167,168,169,170,171,172,173,174,175,176,177,178,179,180,181,182,183,184,185,186,187,188,189,190,191,192,193,194,195,196,197,198,199,200,201,202,203,204,205,206,207,208,209,210,211,212,213,214,215,216,217,218,219,220,221,222,223,224,225,226,227,228,229,230,231,232,233,234,235,236,237,238,239,240,241,242,243,244,245,246,247,248,249,250,251,252,253,254,255],"unheard":[],"patience":0,"machine":12800808653343862115}},"tokens":[1799578529451244,1799578529451244,1799578529451244,1799578529451244,1799578529451244,1799578529451244,1799578529451244,1799578529451244,1799578529451244,1799578529451244,1799578529451244,1799578529451244,1799578529451244,1799578529451244,1799578529451244,1799578529451244,1799578529451244,1799578529451244,1799578529451244,1799578529451244,1799578529451244,1799578529451244,1799578529451244,1799578529451244,1799578529451244,1799578529451244,1799578529451244,1799578529451244,1799578529451244,1799578529451244,1799578529451244,1799578529451244,1799578529451244,1799578529451244,1799578529451244,1799578529451244,1799578529451244,1799578529451244,1799578529451244,1799578529451244,1799578529451244,1799578529451244,1799578529451244,1799578529451244,1799578529451244,1799578529451244,1799578529451244,1799578529451244,1799578529451244,1799578529451244,1799578529451244,1799578529451244,1799578529451244,1799578529451244,1799578529451244,1799578529451244,1799578529451244,1799578529451244,1799578529451244,1799578529451244,1799578529451244,1799578529451244,1799578529451244,1799578529451244,1799578529451244,1799578529451244,1799578529451244,1799578529451244,1799578529451244,1799578529451244,1799578529451244,1799578529451244,1799578529451244,1799578529451244,1799578529451244,1799578529451244,1799578529451244,1799578529451244,1799578529451244,1799578529451244,1799578529451244,1799578529451244,1799578529451244,1799578529451244,1799578529451244,1799578529451244,1799578529451244,1799578529451244,1799578529451244,1799578529451244,1799578529451244,1799578529451244,1799578529451244,1799578529451244,1799578529451244,1799578529451244,1799578529451244,1799578529451244,1799578529451244,1799578529451244,1799578529451244,1799578529451244,1799578529451244,1799578529451244,1799578529451244,1799578529451244,1799578529451244,1799578529451244,1799578529451244,1799578529451244,1799578529451244,1799578529451244,1799578529451244,1799578529451244,1799578529451244,1799578529451244,1799578529451244,1799578529451244,1799578529451244,1799578529451244,1799578529451244,1799578529451244,1799578529451244,1799578529451244,1799578529451244,1799578529451244,1799578529451244,1799578529451244,1799578529451244,1799578529451244,1799578529451244,1799578529451244,1799578529451244,1799578529451244,1799578529451244,1799578529451244,1799578529451244,1799578529451244,1799578529451244,1799578529451244,1799578529451244,1799578529451244,1799578529451244,1799578529451244,1799578529451244,1799578529451244,1799578529451244,1799578529451244,1799578529451244,1799578529451244,1799578529451244,1799578529451244,1799578529451244,1799578529451244,1799578529451244,1799578529451244,1799578529451244,1799578529451244,1799578529451244,1799578529451244,1799578529451244,1799578529451244,1799578529451244,1799578529451244,1799578529451244,1799578529451244,1799578529451244,1799578529451244,1799578529451244,1799578529451244,1799578529451244,1799578529451244,1799578529451244,1799578529451244,1799578529451244,1799578529451244,1799578529451244,1799578529451244,1799578529451244,1799578529451244,1799578529451244,1799578529451244,1799578529451244,1799578529451244,1799578529451244,1799578529451244,1799578529451244,1799578529451244,1799578529451244,1799578529451244,1799578529451244,1799578529451244,1799578529451244,1799578529451244,1799578529451244,1799578529451244,1799578529451244,1799578529451244,1799578529451244,1799578529451244,1799578529451244,1799578529451244,1799578529451244,1799578529451244,1799578529451244,1799578529451244,1799578529451244,1799578529451244,1799578529451244,1799578529451244,1799578529451244,1799578529451244,1799578529451244,1799578529451244,1799578529451244,1799578529451244,1799578529451244,1799578529451244,1799578529451244,1799578529451244,1799578529451244,1799578529451244,1799578529451244,1799578529451244,1799578529451244,1799578529451244,1799578529451244,1799578529451244,1799578529451244,1799578529451244,1799578529451244,1799578529451244,1799578529451244,1799578529451244,1799578529451244,1799578529451244,1799578529451244,1799578529451244,1799578529451244,1799578529451244,1799578529451244,1799578529451244,1799578529451244,1799578529451244,1799578529451244,1799578529451244,1799578529451244,1799578529451244,1799578529451244,1799578529451244,1799578529451244,1799578529451244,1799578529451244,1799578529451244,1799578529451244,1799578529451244]}');


--
-- Data for Name: beamline_states_v1; Type: TABLE DATA; Schema: public; Owner: -
--

INSERT INTO public.beamline_states_v1 VALUES ('account', 'zoë "☃"', 1, 'json', '{"balance":100}', 1, 1475363771, 0);
INSERT INTO public.beamline_states_v1 VALUES ('account', 'ada', 1, 'json', '{"balance":650}', 4, 3927566328, 1);


--
-- Data for Name: beamline_store_v1; Type: TABLE DATA; Schema: public; Owner: -
--

INSERT INTO public.beamline_store_v1 VALUES ('b4defb0f1ee112be7f94406c3a61a4e4');


--
-- Data for Name: beamline_tasks_v1; Type: TABLE DATA; Schema: public; Owner: -
--

INSERT INTO public.beamline_tasks_v1 VALUES ('account', 'ada', '', 'transfer 3', 0, 29, '9739595fcdcaed92746b5cb72c1c1e80', 'pay', 'aAJ3A3BheXQAAAACdwJ0b20AAAAFY2Fyb2x3BWNlbnRzYcg=', NULL, NULL, 1799582129920, 0, NULL);
INSERT INTO public.beamline_tasks_v1 VALUES ('account jobs', 'pay_out', 'job account ada', 'withdrawal 4', 1, 29, '48e31b2837ee476689a4e23d2ec7e5e3', 'pay_out', 'aAJ3B3BheV9vdXR0AAAAAXcFY2VudHNhMg==', 'dAAAAAd3B3ZlcnNpb25hAXcJb25fcmVzdWx0aAJ3CHBhaWRfb3V0dAAAAAF3BWNlbnRzYTJ3BnN0YXJ0c2EDdwhmYWlsdXJlc2EDdwZydW5uZXJ3A25pbHcFcGxhY2VuBgAKPD3/ogF3DG1heF9hdHRlbXB0c2EI', NULL, 1799578537468, 3, 'the provider has answered with 404 Not Found [failing since 1799578530080]');


--
-- Name: beamline_outbox_numbers_v1; Type: SEQUENCE SET; Schema: public; Owner: -
--

SELECT pg_catalog.setval('public.beamline_outbox_numbers_v1', 1, false);


--
-- Name: beamline_events_v1 beamline_events_v1_pkey; Type: CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.beamline_events_v1
    ADD CONSTRAINT beamline_events_v1_pkey PRIMARY KEY (kind, id, number);


--
-- Name: beamline_fences_v1 beamline_fences_v1_pkey; Type: CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.beamline_fences_v1
    ADD CONSTRAINT beamline_fences_v1_pkey PRIMARY KEY (kind, shard);


--
-- Name: beamline_keys_v1 beamline_keys_v1_pkey; Type: CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.beamline_keys_v1
    ADD CONSTRAINT beamline_keys_v1_pkey PRIMARY KEY (kind, id, key);


--
-- Name: beamline_leases_v1 beamline_leases_v1_pkey; Type: CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.beamline_leases_v1
    ADD CONSTRAINT beamline_leases_v1_pkey PRIMARY KEY (name);


--
-- Name: beamline_states_v1 beamline_states_v1_pkey; Type: CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.beamline_states_v1
    ADD CONSTRAINT beamline_states_v1_pkey PRIMARY KEY (kind, id);


--
-- Name: beamline_store_v1 beamline_store_v1_pkey; Type: CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.beamline_store_v1
    ADD CONSTRAINT beamline_store_v1_pkey PRIMARY KEY (identity);


--
-- Name: beamline_tasks_v1 beamline_tasks_v1_pkey; Type: CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.beamline_tasks_v1
    ADD CONSTRAINT beamline_tasks_v1_pkey PRIMARY KEY (kind, id, sender_kind, name, number);


--
-- Name: beamline_events_v1_expires; Type: INDEX; Schema: public; Owner: -
--

CREATE INDEX beamline_events_v1_expires ON public.beamline_events_v1 USING btree (expires) WHERE (expires IS NOT NULL);


--
-- Name: beamline_keys_v1_expires; Type: INDEX; Schema: public; Owner: -
--

CREATE INDEX beamline_keys_v1_expires ON public.beamline_keys_v1 USING btree (expires);


--
-- Name: beamline_tasks_v1_due; Type: INDEX; Schema: public; Owner: -
--

CREATE INDEX beamline_tasks_v1_due ON public.beamline_tasks_v1 USING btree (kind, due) WHERE (shard >= 0);


--
-- Name: beamline_tasks_v1_entity; Type: INDEX; Schema: public; Owner: -
--

CREATE INDEX beamline_tasks_v1_entity ON public.beamline_tasks_v1 USING btree (kind, id, due) WHERE (attempts >= 0);


--
-- Name: beamline_tasks_v1_failed; Type: INDEX; Schema: public; Owner: -
--

CREATE INDEX beamline_tasks_v1_failed ON public.beamline_tasks_v1 USING btree (kind, due) WHERE (error IS NOT NULL);


--
-- Name: beamline_tasks_v1_sender; Type: INDEX; Schema: public; Owner: -
--

CREATE INDEX beamline_tasks_v1_sender ON public.beamline_tasks_v1 USING btree (sender_kind, name) WHERE (number > 0);


--
-- Name: outbox_to_beamline_v1 beamline_send_v1; Type: TRIGGER; Schema: public; Owner: -
--

CREATE TRIGGER beamline_send_v1 INSTEAD OF INSERT ON public.outbox_to_beamline_v1 FOR EACH ROW EXECUTE FUNCTION public.beamline_send_v1();


--
-- PostgreSQL database dump complete
--


