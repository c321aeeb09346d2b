//! Closures that cannot be exported.

use beamline::prelude::*;

struct Order;

fn module() -> Module {
    Module::new("Elixir.Shop")
}

fn not_async() -> Module {
    module().function("f", |a: i64| Ok::<_, Raise>(a))
}

fn no_result() -> Module {
    module().function("f", |a: i64| async move { a })
}

fn other_error() -> Module {
    module().function("f", |text: String| async move { text.parse::<i64>() })
}

fn argument_not_deserializable() -> Module {
    module().function("f", |_: Order| async { Ok(()) })
}

fn borrowed_argument() -> Module {
    module().function("f", |_: &str| async { Ok(()) })
}

fn value_not_serializable() -> Module {
    module().function("f", || async { Ok(Order) })
}

fn too_many_arguments() -> Module {
    module().function("f", |_: u8, _: u8, _: u8, _: u8, _: u8, _: u8, _: u8, _: u8, _: u8| async {})
}

fn async_but_blocking() -> Module {
    module().blocking("f", || async {})
}

fn async_closure_with_state(prices: std::sync::Arc<Vec<u64>>) -> Module {
    module().function("f", async move |index: usize| Ok(prices[index]))
}

fn main() {}
