//! Asks the catalog which roles can read states or send messages.

/// This ignores row security, because the views and the outbox bypass it. In the privilege functions, `public` means every role.
/// It lists `NOINHERIT` members, which can use `SET ROLE`, and readers of the keys, whose stored replies can contain state.
pub(super) const ROLES: &str = ", candidates AS (
    SELECT rolname AS name FROM pg_roles WHERE NOT rolsuper AND NOT starts_with(rolname, 'pg_') UNION ALL SELECT 'public'
), granted AS MATERIALIZED (
    SELECT DISTINCT name, privilege FROM candidates, (VALUES
        ('beamline_states', 'SELECT'), ('beamline_states_v1', 'SELECT'), ('beamline_events', 'SELECT'), ('beamline_events_v1', 'SELECT'),
        ('beamline_keys_v1', 'SELECT'), ('outbox_to_beamline_v1', 'INSERT'), ('beamline_tasks_v1', 'INSERT')
    ) AS way (relation, privilege) JOIN pg_class ON oid = to_regclass(relation)
    WHERE has_schema_privilege(name, relnamespace, 'USAGE') AND has_any_column_privilege(name, oid, privilege)
), allowed AS (
    TABLE granted UNION SELECT member.name, privilege FROM granted, candidates member
    WHERE pg_has_role(nullif(member.name, 'public'), nullif(granted.name, 'public'), 'MEMBER')
), listed AS (
    SELECT CASE name WHEN 'public' THEN 'PUBLIC (every role)' ELSE quote_ident(name) END AS name, privilege FROM allowed
    WHERE name = 'public' OR privilege NOT IN (SELECT privilege FROM allowed WHERE name = 'public')
) SELECT json_build_object(
    'readers', ARRAY(SELECT name FROM listed WHERE privilege = 'SELECT' ORDER BY name),
    'senders', ARRAY(SELECT name FROM listed WHERE privilege = 'INSERT' ORDER BY name)
)::text FROM server";
