//! The rules for a method's parameters and its result.

use std::marker::PhantomData;

use beamline_term::internal::argument_shape;
use beamline_term::serde::shape::Shape;
use beamline_term::serde::to_term;
use serde::Serialize;
use serde::de::DeserializeOwned;

/// A type that a method can take or return.
#[diagnostic::on_unimplemented(
    message = "an exported method cannot take or return `{Self}`",
    note = "it travels between nodes, so it must be owned and `Send`, and have `#[derive(Serialize, Deserialize)]`"
)]
pub trait Value: Serialize + DeserializeOwned + Send + 'static {}

#[diagnostic::do_not_recommend]
impl<T: Serialize + DeserializeOwned + Send + 'static> Value for T {}

/// Describes a parameter's type.
pub fn parameter_shape<T: Value>() -> Shape {
    argument_shape::<T>()
}

/// Describes a result's type.
pub fn value_shape<T: Value>() -> Shape {
    Shape::of::<T>()
}

/// Returns whether a caller can leave an argument out. Comparing terms spares its type a `PartialEq`.
pub fn is_default<T: Serialize>(value: &T, default: T) -> bool {
    matches!((to_term(value), to_term(&default)), (Ok(value), Ok(default)) if value == default)
}

/// Finds a `Result` behind a type alias, which a macro cannot see. An inherent constant takes precedence over a trait's.
pub struct Probe<T>(PhantomData<T>);

impl<T, E> Probe<Result<T, E>> {
    /// The answer for a `Result`.
    pub const IS_RESULT: bool = true;
}

/// The fallback of [`Probe`].
pub trait NotResult {
    /// The answer for any other type.
    const IS_RESULT: bool = false;
}

impl<T> NotResult for Probe<T> {}
