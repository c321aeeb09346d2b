//! The names that Phoenix derives from the name of a PubSub.

/// Converts an Elixir alias to its atom text, so `MyApp.PubSub` becomes `Elixir.MyApp.PubSub`. Other names are plain
/// atoms, and stay as they are.
pub(crate) fn atom_text(name: &str) -> String {
    if name.starts_with(|first: char| first.is_ascii_uppercase()) { module_text(name) } else { name.to_owned() }
}

fn module_text(name: &str) -> String {
    if name.starts_with("Elixir.") { name.to_owned() } else { format!("Elixir.{name}") }
}

/// Returns the name of a PubSub's adapter.
///
/// Phoenix uses `Module.concat(name, "Adapter")`, which adds `Elixir.` even to a name like `:my_pubsub`.
pub(crate) fn adapter(name: &str) -> String {
    module_text(&format!("{name}.Adapter"))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Each name is the group that phoenix_pubsub 2.2.0 and 2.4.1 join.
    #[test]
    fn derives_adapter_name_like_module_concat() {
        assert_eq!(adapter("MyApp.PubSub"), "Elixir.MyApp.PubSub.Adapter");
        assert_eq!(adapter("Elixir.MyApp.PubSub"), "Elixir.MyApp.PubSub.Adapter");
        assert_eq!(adapter("my_pubsub"), "Elixir.my_pubsub.Adapter");
    }
}
