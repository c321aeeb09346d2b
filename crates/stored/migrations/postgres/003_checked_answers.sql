-- Step 3 of Beamline's stored entities: no request takes a rebuilt table for an empty or older one, the outbox repairs its
-- numbering, and operators can count and walk through work. It adds and changes no table, and holds up no host.
-- The functions that it corrects keep their rights and settings.
DO $step$
DECLARE
    store record;
    routine record;
    grantee_name text;
    body text;
    checked_functions name[] := ARRAY[
        'beamline_read_v1', 'beamline_commit_v1', 'beamline_take_v2', 'beamline_commit_v2', 'beamline_expire_v2',
        'beamline_identity_v2', 'beamline_fences_v2', 'beamline_state_v2', 'beamline_key_v2', 'beamline_keys_v2',
        'beamline_used_keys_v2', 'beamline_events_v2', 'beamline_due_queues_v2', 'beamline_next_tasks_v2',
        'beamline_next_alarms_v2', 'beamline_due_entities_v2', 'beamline_backlog_v2', 'beamline_unhosted_v2', 'beamline_ids_v2',
        'beamline_tasks_v2', 'beamline_parked_v2', 'beamline_failed_task_v2', 'beamline_belongings_v2',
        'beamline_named_jobs_v2', 'beamline_jobs_v2', 'beamline_due_jobs_v2'
    ];
    caller_path text := current_setting('search_path');
BEGIN
PERFORM pg_advisory_xact_lock(hashtext('beamline_store_v1'));

SELECT relnamespace AS schema, relowner AS owner,
    coalesce(substring(obj_description(pg_class.oid, 'pg_class') FROM '^Beamline schema (\d+)')::integer, 1) AS number
INTO store FROM pg_class JOIN pg_namespace ON pg_namespace.oid = relnamespace
WHERE relname = 'beamline_store_v1' AND nspname = ANY (current_schemas(false))
ORDER BY array_position(current_schemas(false), nspname) LIMIT 1;
IF NOT FOUND OR store.number < 2 OR NOT EXISTS (SELECT FROM pg_proc WHERE proname = 'beamline_commit_v2' AND pronamespace = store.schema) THEN
    RAISE 'the schema of Beamline lacks an earlier step; run steps 1 and 2 first';
END IF;

-- The functions belong next to the tables.
PERFORM set_config('search_path', store.schema::regnamespace::text, true);

IF store.number >= 3 AND to_regproc('beamline_checked_v3') IS NOT NULL AND to_regproc('beamline_walk_v3') IS NOT NULL THEN
    PERFORM set_config('search_path', caller_path, true);
    RETURN;
END IF;

-- The check ----------------------------------------------------------------------------------------------------------------
--
-- A statement takes its snapshot before a function waits for a table's lock. If a restore, ALTER TABLE or pg_repack has written
-- the rows again by then, that snapshot shows none of them, or older ones. It also shows the table's former file in pg_class.
--
-- Hosts pass the result of each statement through this function, so the tables that were used are locked when it runs. It is
-- STABLE because it needs the statement's snapshot. Restoring an older backup leaves it in place.

IF to_regproc('beamline_checked_v3') IS NULL THEN
    CREATE FUNCTION beamline_checked_v3(answer json) RETURNS json LANGUAGE plpgsql STABLE
    SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off AS $$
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

    BEGIN
        EXECUTE format('ALTER FUNCTION beamline_checked_v3 OWNER TO %s', store.owner::regrole);
    EXCEPTION WHEN insufficient_privilege THEN
        -- The owner of the tables cannot create anything in this schema, so it only gets the right below.
    END;

    -- Default privileges do not count. The function is for the roles that can call one of those whose results it checks.
    FOR grantee_name IN
        SELECT CASE grantee WHEN 0 THEN 'PUBLIC' ELSE grantee::regrole::text END
        FROM pg_proc, aclexplode(coalesce(proacl, acldefault('f', proowner)))
        WHERE oid = to_regproc('beamline_checked_v3') AND grantee <> proowner
    LOOP
        EXECUTE 'REVOKE ALL ON FUNCTION beamline_checked_v3 FROM ' || grantee_name;
    END LOOP;
    FOR grantee_name IN
        SELECT CASE grantee WHEN 0 THEN 'PUBLIC' ELSE grantee::regrole::text END
            || CASE WHEN bool_or(is_grantable) THEN ' WITH GRANT OPTION' ELSE '' END
        FROM pg_proc, aclexplode(coalesce(proacl, acldefault('f', proowner)))
        WHERE pronamespace = store.schema AND proname = ANY (checked_functions) GROUP BY grantee
    LOOP
        EXECUTE 'GRANT EXECUTE ON FUNCTION beamline_checked_v3 TO ' || grantee_name;
    END LOOP;
END IF;

-- The functions of steps 1 and 2 -------------------------------------------------------------------------------------------
--
-- Older hosts call these without the check. Under READ COMMITTED, a VOLATILE function takes a new snapshot once it has its
-- locks. Under a stricter level, each RETURN now runs the check. Starting from the present definition keeps an operator's settings.

FOR routine IN
    SELECT oid, prosrc, prorettype FROM pg_proc
    WHERE pronamespace = store.schema AND proname = ANY (checked_functions) AND strpos(prosrc, 'beamline_checked_v3') = 0
LOOP
    body := regexp_replace(routine.prosrc, 'RETURN (NEXT )?([^;]+);', format($$DECLARE unchecked %s := \2;
    BEGIN
        IF current_setting('transaction_isolation') <> 'read committed' THEN
            PERFORM beamline_checked_v3(NULL);
        END IF;
        RETURN \1unchecked;
    END;$$, routine.prorettype::regtype), 'g');
    EXECUTE replace(pg_get_functiondef(routine.oid), routine.prosrc, body);
    EXECUTE format('ALTER FUNCTION %s VOLATILE', routine.oid::regprocedure);
END LOOP;

-- The outbox ---------------------------------------------------------------------------------------------------------------
--
-- Logical replication copies the waiting messages, but not their sequence. So the numbers keep up with the clock, in
-- microseconds: a sequence that is more than a second behind jumps ahead. If an operator has left the function without the
-- rights for that, it still sends.

body := $$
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
FOR routine IN SELECT oid, prosrc FROM pg_proc WHERE oid = to_regproc('beamline_send_v1') AND prosrc <> body LOOP
    EXECUTE replace(pg_get_functiondef(routine.oid), routine.prosrc, body);
    -- As in step 2, its query must use the primary key even if the table was empty when it was planned.
    ALTER FUNCTION beamline_send_v1
        SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off;
END LOOP;

-- The queries for operators ------------------------------------------------------------------------------------------------
--
-- They use the indexes that exist, so they cost healthy work nothing. Being STABLE, those of one request see the same rows.

IF to_regproc('beamline_walk_v3') IS NULL THEN
    -- The order selects the index by sender.
    CREATE OR REPLACE FUNCTION beamline_job_v3(the_sender_kind text, the_delivery_id text)
    RETURNS json LANGUAGE plpgsql STABLE AS $$ BEGIN RETURN (
        SELECT json_agg(answer) FROM (
            SELECT * FROM beamline_tasks_v1 WHERE sender_kind = the_sender_kind AND number > 0 AND delivery_id = the_delivery_id
            ORDER BY name LIMIT 1
        ) answer
    ); END $$;

    -- Counts a page of a kind's tasks. An error ends with the time of its task's first failure.
    CREATE OR REPLACE FUNCTION beamline_counts_v3(the_list text, the_start json, the_size integer)
    RETURNS json LANGUAGE plpgsql STABLE AS $$ BEGIN RETURN (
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

    -- The first wanted tasks of such a page, and the last task of a full one, after which the walk goes on.
    CREATE FUNCTION beamline_walk_v3(the_list text, the_start json, the_size integer, the_methods text[], the_least_attempts integer)
    RETURNS json LANGUAGE plpgsql STABLE AS $$ BEGIN RETURN (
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

    -- The jobs whose method a host lacks. A waiting job's id is its method, so the recursion jumps past those of the known ones.
    CREATE OR REPLACE FUNCTION beamline_stranded_v3(the_list text, the_known text[], the_shards integer[])
    RETURNS json LANGUAGE plpgsql STABLE AS $$ BEGIN RETURN (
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

    -- They get the settings that step 2 explains, and the owner and the rights of the function that lists parked work.
    FOR routine IN
        SELECT added.oid::regprocedure AS name, added.proowner AS creator, model.proowner AS owner,
            coalesce(added.proacl, acldefault('f', added.proowner)) AS defaults,
            coalesce(model.proacl, acldefault('f', model.proowner)) AS rights
        FROM pg_proc added JOIN pg_proc model ON model.oid = to_regproc('beamline_parked_v2')
        WHERE added.pronamespace = store.schema
            AND added.proname IN ('beamline_job_v3', 'beamline_counts_v3', 'beamline_walk_v3', 'beamline_stranded_v3')
    LOOP
        EXECUTE format('ALTER FUNCTION %s SET plan_cache_mode = force_generic_plan SET enable_seqscan = off '
            || 'SET enable_bitmapscan = off SET enable_sort = off SET jit = off', routine.name);
        FOR grantee_name IN
            SELECT CASE grantee WHEN 0 THEN 'PUBLIC' ELSE grantee::regrole::text END
            FROM aclexplode(routine.defaults) WHERE grantee <> routine.creator
        LOOP
            EXECUTE format('REVOKE ALL ON FUNCTION %s FROM %s', routine.name, grantee_name);
        END LOOP;
        BEGIN
            EXECUTE format('ALTER FUNCTION %s OWNER TO %s', routine.name, routine.owner::regrole);
        EXCEPTION WHEN insufficient_privilege THEN
            -- That owner cannot create anything in this schema, so it only gets the right below.
        END;
        FOR grantee_name IN
            SELECT CASE grantee WHEN 0 THEN 'PUBLIC' ELSE grantee::regrole::text END
                || CASE WHEN is_grantable THEN ' WITH GRANT OPTION' ELSE '' END
            FROM aclexplode(routine.rights)
        LOOP
            EXECUTE format('GRANT EXECUTE ON FUNCTION %s TO %s', routine.name, grantee_name);
        END LOOP;
    END LOOP;
END IF;

IF store.number < 3 THEN
    -- An operator may have added to the comment.
    EXECUTE format('COMMENT ON TABLE beamline_store_v1 IS %L',
        regexp_replace(obj_description(to_regclass('beamline_store_v1'), 'pg_class'), '\d+', '3'));
END IF;
PERFORM set_config('search_path', caller_path, true);
END $step$;
