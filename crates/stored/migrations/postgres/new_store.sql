-- Runs the steps of Beamline's schema in one transaction. If that creates the store, nobody but their owner can use its views
-- and its outbox, whatever the default privileges are, because those three bypass row security. An existing store keeps its rights.
DO $store$
DECLARE
    is_new boolean;
    revocation text;
BEGIN
PERFORM pg_advisory_xact_lock(hashtext('beamline_store_v1'));
is_new := NOT EXISTS (SELECT FROM pg_tables WHERE tablename = 'beamline_store_v1' AND schemaname = ANY (current_schemas(false)));

-- STEPS

IF is_new THEN
    FOR revocation IN
        SELECT DISTINCT format('REVOKE ALL ON %s FROM %s', oid::regclass, CASE grantee WHEN 0 THEN 'PUBLIC' ELSE grantee::regrole::text END)
        FROM pg_class, aclexplode(relacl)
        WHERE oid IN (to_regclass('beamline_states'), to_regclass('beamline_events'), to_regclass('outbox_to_beamline_v1'))
            AND grantee <> relowner
    LOOP
        EXECUTE revocation;
    END LOOP;
END IF;
END $store$;
