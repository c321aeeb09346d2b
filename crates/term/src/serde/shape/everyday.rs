//! The shapes of Elixir's own forms for dates, decimals and other everyday types.

use super::{Field, Shape};
use crate::atom;
use crate::serde::everyday::Everyday;

/// The name of the union of an argument's two forms: first Elixir's, and then that of the Rust type.
pub const EITHER_FORM: &str = "$either_form";

/// The name of the shape of an address.
pub const IP_ADDRESS: &str = "$ip_address";

/// Returns the shape of Elixir's form. `own` is the shape that the Rust type is written as.
pub(super) fn elixir_form(kind: Everyday, own: &Shape) -> Shape {
    let structure = |module, fields: &[(&'static str, Shape)]| {
        let fields =
            fields.iter().map(|(name, shape)| Field { name: atom(name), shape: shape.clone(), is_required: true });
        Shape::Struct(Some(atom(module)), fields.collect())
    };
    match kind {
        Everyday::Date => structure("Elixir.Date", &[]),
        Everyday::Time => structure("Elixir.Time", &[]),
        Everyday::NaiveDateTime => structure("Elixir.NaiveDateTime", &[]),
        Everyday::DateTime | Everyday::Zoned => structure("Elixir.DateTime", &[]),
        Everyday::Decimal => {
            structure("Elixir.Decimal", &[("sign", Shape::Integer), ("coef", Shape::Any), ("exp", Shape::Integer)])
        }
        Everyday::Uuid => Shape::Text,
        Everyday::IpAddr => {
            let tuples = [4, 8].map(|length| Shape::Tuple(vec![Shape::Unsigned; length]));
            Shape::Named(IP_ADDRESS.to_owned(), Shape::Union(tuples.into()).into())
        }
        Everyday::Bytes => Shape::Binary,
        Everyday::Set => {
            let element = if let Shape::List(element) = own { element.clone() } else { Shape::Any.into() };
            structure("Elixir.MapSet", &[("map", Shape::Map(element, Shape::List(Shape::Any.into()).into()))])
        }
    }
}

/// Returns a valid value of a type that is parsed from a string.
pub(super) fn example(kind: Everyday) -> &'static str {
    match kind {
        Everyday::Date => "2000-01-01",
        Everyday::Time => "00:00:00",
        Everyday::NaiveDateTime => "2000-01-01T00:00:00",
        Everyday::DateTime => "2000-01-01T00:00:00Z",
        Everyday::Zoned => "2000-01-01T00:00:00+00:00[UTC]",
        _ => "1",
    }
}
