//! The types that an entity's requests are encoded from and decoded into.

use proc_macro2::TokenStream;
use quote::{format_ident, quote};
use syn::Ident;

use super::method::{Method, Parameter};

pub(super) fn arguments_struct(method: &Method) -> Ident {
    format_ident!("__Arguments_{}", method.ident)
}

/// Declares the struct of a method's arguments. A caller leaves out those that have their defaults, so an older host only
/// refuses an argument that it would otherwise ignore.
pub(super) fn declare_arguments(method: &Method) -> TokenStream {
    let name = arguments_struct(method);
    let mut fields = TokenStream::new();
    let mut helpers = TokenStream::new();
    for Parameter { ident, names, ty, default } in &method.parameters {
        if let Some(default) = default {
            let make = format_ident!("default_{ident}");
            let test = format_ident!("is_default_{ident}");
            let [make_path, test_path] = [&make, &test].map(|function| format!("{name}::{function}"));
            fields.extend(quote!(#[serde(default = #make_path, skip_serializing_if = #test_path)]));
            helpers.extend(quote! {
                fn #make() -> #ty { #default }
                fn #test(value: &#ty) -> bool { __support::is_default(value, Self::#make()) }
            });
        }
        let sent = &names[0];
        let others = &names[1..];
        fields.extend(quote!(#[serde(rename = #sent #(, alias = #others)*)] #ident: #ty,));
    }
    if let Some(refusal) = &method.refusal {
        fields.extend(
            quote!(#[serde(skip_serializing)] beamline_refusal: ::beamline::stored::internal::Refused<#refusal>),
        );
    }
    let expecting = format!("the arguments of {}", method.names[0]);
    quote! {
        #[derive(__serde::Serialize, __serde::Deserialize)]
        #[serde(crate = "__serde", deny_unknown_fields, expecting = #expecting)]
        pub struct #name { #fields }

        impl #name { #helpers }
    }
}

/// Returns an expression that makes a request from the variables with the parameters' names.
pub(super) fn request(method: &Method) -> TokenStream {
    let name = &method.names[0];
    let variables = method.parameters.iter().map(|parameter| &parameter.ident);
    let arguments = arguments_struct(method);
    let refusal =
        method.refusal.as_ref().map(|_| quote!(beamline_refusal: ::beamline::stored::internal::Refused(None)));
    match method.attributes.has("positional") {
        true if method.parameters.is_empty() => quote!(::beamline::atom(#name)),
        true => quote!((::beamline::atom(#name), #(#variables),*)),
        false => quote!(__support::Named(#name, #arguments { #(#variables,)* #refusal })),
    }
}
