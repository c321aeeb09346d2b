//! `#[service]`.

use proc_macro2::{Span, TokenStream};
use quote::{quote, quote_spanned};
use syn::ext::IdentExt;
use syn::parse::Parser;
use syn::{Error, LitStr, Result, Type};

use super::block::Block;
use super::method::{Method, Parameter};
use super::{check_name, client, scope};
use crate::self_type::replace_self;

/// The most arguments that `Module::function` takes.
const MAX_ARITY: usize = 8;

/// A call with a source adds a suffix to its method's name, which must still fit into an atom.
const MAX_NAME_WITH_SOURCE: usize = 240;

pub(crate) fn expand(options: TokenStream, block: &Block) -> Result<TokenStream> {
    let name = parse_name(options)?;
    block.methods.iter().try_for_each(check)?;
    let declaration = client::declare(block, quote!(::beamline::service::Client));
    let description = client::describe(block, &name, quote!(Service), &[]);
    let client = client_impl(block, &name);
    let module = block.implementor.as_ref().map(|implementor| module(block, implementor, &name)).transpose()?;
    let items = scope(block, quote!(#description #client #module));
    Ok(quote!(#declaration #items))
}

fn parse_name(options: TokenStream) -> Result<LitStr> {
    let mut name = None;
    let parser = syn::meta::parser(|option| {
        if !option.path.is_ident("name") {
            return Err(option.error("unknown option; use `name`"));
        }
        name = Some(option.value()?.parse::<LitStr>()?);
        Ok(())
    });
    parser.parse2(options)?;
    let name = name
        .ok_or_else(|| Error::new(Span::call_site(), "a service needs a name, such as `name = \"Elixir.Pricing\"`"))?;
    check_name(&name)?;
    let text = name.value();
    if text.starts_with(char::is_uppercase) && !text.starts_with("Elixir.") {
        return Err(Error::new_spanned(name, format!("Elixir's module `{text}` is named \"Elixir.{text}\"")));
    }
    Ok(name)
}

fn check(method: &Method) -> Result<()> {
    let Method { attributes, parameters, .. } = method;
    attributes.allow(&["idempotent", "cancellable", "limit", "blocking", "cpu_bound", "alias"], "a service")?;
    let has_gap = parameters[required(method)..].iter().any(|parameter| parameter.default.is_none());
    method.reject_if(!method.is_exported, "this method is not exported; make it `pub`")?;
    method.reject_if(
        method.mutates,
        "a service's calls run concurrently, so take `&self`; use a `Mutex`, or an entity",
    )?;
    method
        .reject_if(method.takes_context, "only an entity has a `Context`; keep what a service needs in its fields")?;
    method.check_mode()?;
    method.reject_if(arity(method) > MAX_ARITY, "a service's method takes at most 8 parameters; pass a struct")?;
    let has_long_name = method.names[0].len() > MAX_NAME_WITH_SOURCE;
    method.reject_if(method.sources().count() > 1, "a method takes one `ItemSource`; make its items an enum")?;
    for source in method.sources() {
        method.reject_if(source.default.is_some(), "an `ItemSource` cannot have a default")?;
        method.reject_if(has_long_name, "a method with an `ItemSource` has a name of at most 240 bytes")?;
    }
    method.reject_if(has_gap, "a service's arguments travel in order, so those with a default must come last")?;
    method.reject_if(method.item.is_some() && method.result.has_value(), "a stream has no result besides its items")
}

fn required(method: &Method) -> usize {
    method.parameters.iter().take_while(|parameter| parameter.default.is_none()).count()
}

fn arity(method: &Method) -> usize {
    method.parameters.len() + usize::from(method.item.is_some())
}

fn client_impl(block: &Block, name: &LitStr) -> TokenStream {
    let client = block.client();
    let methods = block.exported().map(client_method);
    let constructor = block.exported().all(|method| method.ident.unraw() != "new").then(|| {
        quote! {
            /// Creates a client. The service need not be running yet.
            pub fn new(__node: &::beamline::Node) -> Self {
                ::core::convert::From::from(__node)
            }
        }
    });
    quote! {
        impl ::core::convert::From<&::beamline::Node> for #client {
            fn from(__node: &::beamline::Node) -> Self {
                Self(::beamline::service::Services::service(__node, #name))
            }
        }

        impl #client {
            #constructor
            #(#methods)*
        }
    }
}

/// Returns a parameter's variable. It does not hide a function of the same name from `#[default(..)]`.
fn variable(parameter: &Parameter) -> syn::Ident {
    let mut ident = parameter.ident.clone();
    ident.set_span(Span::mixed_site().located_at(ident.span()));
    ident
}

/// Returns a parameter's value. An error about the bare variable would point at the macro instead of the parameter.
fn argument(parameter: &Parameter) -> TokenStream {
    let variable = variable(parameter);
    if parameter.source_item().is_some() {
        return quote!(<__support::SourcePlaceholder as ::core::default::Default>::default());
    }
    if parameter.is_default_unknown {
        let name = parameter.names.last();
        return quote!(__support::Given(#name, #variable));
    }
    quote_spanned!(parameter.ident.span()=> ::core::convert::identity(#variable))
}

/// Returns the type that a client takes for a parameter.
fn client_type(parameter: &Parameter) -> TokenStream {
    let ty = &parameter.ty;
    match parameter.source_item() {
        Some(item) => quote! {
            impl __support::Stream<Item = impl ::beamline::methods::SourceItem<#item>> + ::core::marker::Send + 'static
        },
        None => quote!(#ty),
    }
}

fn client_method(method: &Method) -> TokenStream {
    let Method { ident, parameters, .. } = method;
    let name = &method.names[0];
    let refusal = method.result.refusal();
    let (future, function, value) = match &method.item {
        Some(item) => (quote!(ServiceStream), quote!(stream), item),
        None => (quote!(ServiceCall), quote!(call), &method.result.value),
    };
    let send = |count: usize| {
        let arguments = parameters[..count].iter().map(argument);
        quote_spanned!(ident.span()=> __support::#function::<#value, #refusal>(&self.0, #name, (#(#arguments,)*)))
    };
    // Arguments that have their defaults are left out, so that a replica from before they were added understands the call.
    let mut body = send(required(method));
    for (index, parameter @ Parameter { default, .. }) in parameters.iter().enumerate().skip(required(method)) {
        let ident = variable(parameter);
        let with_it = send(index + 1);
        body = quote!(if __support::is_default(&#ident, #default) { #body } else { #with_it });
    }
    for source in method.sources() {
        let item = source.source_item();
        let items = variable(source);
        body = quote!(let __call = #body; __call.with_feed(__support::Feed::new::<#item, _>(#items)));
    }
    let attributes = client::attributes(method);
    let variables = parameters.iter().map(variable);
    let types = parameters.iter().map(client_type);
    quote_spanned! {ident.span()=>
        #attributes
        pub fn #ident(&self, #(#variables: #types),*) -> ::beamline::methods::#future<#value, #refusal> {
            #body
        }
    }
}

fn module(block: &Block, implementor: &Type, name: &LitStr) -> Result<TokenStream> {
    let doc = documentation(block.attributes.doc());
    let client = block.client();
    let exports = block.exported().map(|method| export(method, implementor)).collect::<Result<Vec<_>>>()?;
    Ok(quote! {
        impl ::core::convert::From<#implementor> for ::beamline::Module {
            fn from(__service: #implementor) -> Self {
                let __service = ::std::sync::Arc::new(__service);
                let mut __module = ::beamline::Module::new(#name) #doc;
                #(#exports)*
                __support::mark_service(&__module);
                __support::mark_generated(&__module);
                __support::warn_if_stale::<#client>();
                __module
            }
        }
    })
}

fn documentation(text: String) -> Option<TokenStream> {
    (!text.is_empty()).then(|| quote!(.doc(#text)))
}

/// Exports a method under each of its names and arities.
fn export(method: &Method, implementor: &Type) -> Result<TokenStream> {
    let own_name = &method.names[method.names.len() - 1];
    let all = method.parameters.len();
    let original = add_function(method, implementor, own_name, all);
    let doc = documentation(method.attributes.doc());
    let idempotent = method.attributes.has("idempotent").then(|| quote!(.idempotent()));
    let cancellable = method.attributes.has("cancellable").then(|| quote!(.cancellable()));
    let limit = method.attributes.limit()?;
    let limit = limit.map(|(running, queued)| replace_self(quote!(.limit(#running, #queued)), implementor));
    let describe = client::describer(method);
    let parameters = client::parameters_describer(method);
    let mut code = quote! {
        __module = __support::mark_method(#original #doc #idempotent #cancellable #limit, || __support::publish(&#describe()), || {
            static __FINGERPRINT: ::std::sync::OnceLock<::core::option::Option<::core::primitive::u32>> = ::std::sync::OnceLock::new();
            *__FINGERPRINT.get_or_init(|| __support::fingerprint(&#parameters()))
        });
    };
    let arity = arity(method);
    for name in &method.names {
        for count in (required(method)..=all).filter(|count| (name, *count) != (own_name, all)) {
            let alias = add_function(method, implementor, name, count);
            code.extend(quote!(__module = __support::mark_alias(#alias, (#own_name, #arity));));
        }
    }
    Ok(code)
}

/// Adds a function that takes the method's first `count` parameters.
fn add_function(method: &Method, implementor: &Type, name: &str, count: usize) -> TokenStream {
    let (given, omitted) = method.parameters.split_at(count);
    let variables: Vec<_> = given.iter().map(variable).collect();
    let types = given.iter().map(|parameter| &parameter.ty);
    let mut inputs = quote!(#(#variables: #types,)*);
    let mut arguments = quote!(#(#variables,)*);
    arguments.extend(omitted.iter().map(|Parameter { default, .. }| quote!(#default,)));
    if let Some(item) = &method.item {
        inputs.extend(quote!(__sink: ::beamline::ItemSink<#item>));
        arguments.extend(quote!(__sink));
    }
    let ident = &method.ident;
    let wait = method.is_async.then(|| quote!(.await));
    let outcome = method.result.outcome(quote!(<#implementor>::#ident(&__service, #arguments) #wait));
    let share = quote!(let __service = ::std::sync::Arc::clone(&__service););
    // The types are those of the client, so an alias cannot hide a refusal from it.
    let value = &method.result.value;
    let refusal = method.result.refusal();
    let run = quote_spanned!(ident.span()=> __support::finish_call::<#value, #refusal>(#outcome));
    let (function, body) = match method.is_async {
        true => ("function", quote!({ #share async move { #run } })),
        false if method.attributes.has("cpu_bound") => ("cpu_bound", run),
        false => ("blocking", run),
    };
    // An error about the closure points at the method.
    let span = Span::call_site().located_at(ident.span());
    let function = syn::Ident::new(function, span);
    quote_spanned!(span=> __module.#function(#name, { #share move |#inputs| #body }))
}
