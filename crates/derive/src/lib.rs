//! Derive macros for typed requests. Use them through `beamline::typed`, because the generated code refers to the
//! `beamline` crate by that name.

mod protocol;
mod request;

use proc_macro::TokenStream;
use quote::quote;
use syn::{DeriveInput, Error, Result};

/// Implements `Request`, `Serialize` and `Deserialize` for a struct without generic parameters.
///
/// | struct | request to a server | call to a function |
/// | --- | --- | --- |
/// | `Count` | `:count` | `count()` |
/// | `Take(String, u64)` | `{:take, "a", 2}` | `take("a", 2)` |
/// | `Take { sku: String, qty: u64 }` | `{:take, %{sku: "a", qty: 2}}` | `take(%{sku: "a", qty: 2})` |
///
/// | option in `#[request(..)]` | meaning |
/// | --- | --- |
/// | `reply = TYPE` | the type of the reply; required |
/// | `name = "take!"` | the tag or function name; defaults to the struct's name in snake case |
/// | `positional` | sends named fields in order, like those of a tuple struct |
/// | `module = "Elixir.Stock"` | also implements `FunctionRequest`, for up to eight arguments |
///
/// A struct that is sent as a map accepts `#[serde(..)]` attributes. For example, `#[serde(rename = "%Shop.Order")]`
/// makes the map an Elixir struct.
///
/// In JSON and other human-readable formats, a request has no tag: it looks like any struct with serde's own derives.
/// The tagged form, `{"take": {..}}`, is also accepted. A protocol keeps the tag, and so do binary formats.
#[proc_macro_derive(Request, attributes(request, serde))]
pub fn derive_request(input: TokenStream) -> TokenStream {
    derive(input, request::expand)
}

/// Declares the requests that a server accepts, as an enum whose variants each hold one derived request.
///
/// Use the enum as the parameter of a `Client` and as the `Call` type of a `GenServer`. Its requests must have
/// different names.
#[proc_macro_derive(Protocol)]
pub fn derive_protocol(input: TokenStream) -> TokenStream {
    derive(input, protocol::expand)
}

/// Runs a macro, and puts the generated items in an anonymous scope with the imports that they share.
fn derive(input: TokenStream, expand: fn(&DeriveInput) -> Result<proc_macro2::TokenStream>) -> TokenStream {
    let input = syn::parse_macro_input!(input as DeriveInput);
    let items = match input.generics.params.first() {
        Some(parameter) => Err(Error::new_spanned(parameter, "requests and protocols cannot have generic parameters")),
        None => expand(&input),
    };
    let items = items.unwrap_or_else(Error::into_compile_error);
    let scope = quote! {
        const _: () = {
            use ::beamline::node::typed::derive_support::{self as __support, serde as __serde};
            use ::core::result::Result as __Result;
            #items
        };
    };
    scope.into()
}
