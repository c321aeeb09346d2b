//! `#[entity]`.

use proc_macro2::{Span, TokenStream};
use quote::{format_ident, quote, quote_spanned};
use syn::parse::Parser;
use syn::spanned::Spanned;
use syn::{Error, Ident, LitStr, Result, Type, parse_quote};

use super::block::Block;
use super::method::{Method, Parameter, split_type};
use super::{check_name, client, scope};

/// The attribute of each hook, and the method of `EntityType` that runs it.
const HOOKS: [(&str, &str); 2] = [("on_start", "beamline_start"), ("on_stop", "beamline_stop")];

/// The contents of `#[entity(..)]`.
struct Options {
    kind: LitStr,
    id: Type,
    shared: Type,
}

impl Options {
    fn parse(options: TokenStream) -> Result<Options> {
        let mut kind = None;
        let mut id = parse_quote!(::std::string::String);
        let mut shared = parse_quote!(());
        let parser = syn::meta::parser(|option| {
            match option.path.require_ident()?.to_string().as_str() {
                "kind" => kind = Some(option.value()?.parse()?),
                "id" => id = option.value()?.parse()?,
                "shared" => shared = option.value()?.parse()?,
                _ => return Err(option.error("unknown option; use `kind`, `id` or `shared`")),
            }
            Ok(())
        });
        parser.parse2(options)?;
        let kind =
            kind.ok_or_else(|| Error::new(Span::call_site(), "an entity needs a kind, such as `kind = \"cart\"`"))?;
        check_name(&kind)?;
        Ok(Options { kind, id, shared })
    }
}

pub(crate) fn expand(options: TokenStream, block: &Block) -> Result<TokenStream> {
    let options = Options::parse(options)?;
    block.methods.iter().try_for_each(check)?;
    let id = &options.id;
    let declaration = client::declare(block, quote!(::beamline::methods::internal::Address));
    let description = client::describe(block, &options.kind, quote!(Entity(::core::any::type_name::<#id>())));
    let structs = requests(block).map(declare_arguments);
    let client = client_impl(block, &options);
    let entity = block.implementor.as_ref().map(|implementor| entity_impl(block, implementor, &options)).transpose()?;
    let items = scope(quote!(#description #(#structs)* #client #entity));
    Ok(quote!(#declaration #items))
}

fn is_hook(method: &Method) -> bool {
    HOOKS.iter().any(|(hook, _)| method.attributes.has(hook))
}

fn is_timer(method: &&Method) -> bool {
    method.attributes.has("timer")
}

/// Returns the methods that a request can name.
fn requests(block: &Block) -> impl Iterator<Item = &Method> {
    block.methods.iter().filter(|method| !is_hook(method))
}

fn check(method: &Method) -> Result<()> {
    let Method { attributes, parameters, result, .. } = method;
    method.refuse_if(!method.is_async, "make this method `async`")?;
    method
        .refuse_if(method.item.is_some(), "a stream would hold up the entity's other requests; put it in a service")?;
    if is_hook(method) {
        attributes.allow(&HOOKS.map(|(hook, _)| hook), "a hook")?;
        method.refuse_if(method.is_exported, "callers cannot run a hook; remove `pub`")?;
        return method.refuse_if(!parameters.is_empty(), "a hook only takes `self` and the context");
    }
    attributes.allow(&["one_way", "timer", "positional", "alias"], "an entity")?;
    let is_unattended = attributes.has("one_way") || is_timer(&method);
    let has_default = parameters.iter().any(|parameter| parameter.default.is_some());
    method.refuse_if(!method.is_exported && !is_timer(&method), "this method is not exported; make it `pub`")?;
    method.refuse_if(
        attributes.has("positional") && has_default,
        "a parameter with a default needs a name; remove `#[positional]`",
    )?;
    method.refuse_if(
        is_unattended && (result.has_value() || result.can_refuse()),
        "no caller would get this method's result; return nothing, or `Outcome`",
    )
}

fn arguments_struct(method: &Method) -> Ident {
    format_ident!("__Arguments_{}", method.ident)
}

/// Declares the struct of a method's arguments. A caller leaves out those that have their defaults, so an older host only
/// refuses an argument that it would otherwise ignore.
fn declare_arguments(method: &Method) -> TokenStream {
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
    let expecting = format!("the arguments of {}", method.names[0]);
    quote! {
        #[derive(__serde::Serialize, __serde::Deserialize)]
        #[serde(crate = "__serde", deny_unknown_fields, expecting = #expecting)]
        pub struct #name { #fields }

        impl #name { #helpers }
    }
}

/// Returns an expression that makes a request from the variables with the parameters' names.
fn request(method: &Method) -> TokenStream {
    let name = &method.names[0];
    let variables = method.parameters.iter().map(|parameter| &parameter.ident);
    let arguments = arguments_struct(method);
    match method.attributes.has("positional") {
        true if method.parameters.is_empty() => quote!(::beamline::atom(#name)),
        true => quote!((::beamline::atom(#name), #(#variables),*)),
        false => quote!(__support::Named(#name, #arguments { #(#variables),* })),
    }
}

fn client_impl(block: &Block, Options { kind, id, .. }: &Options) -> TokenStream {
    let client = block.client();
    let methods = block.exported().map(client_method);
    let text = split_type(id).filter(|(name, _)| *name == "String").map(|_| quote!(&str));
    let ids = [quote!(#id), quote!(&#id)].into_iter().chain(text);
    quote! {
        impl ::core::convert::From<__support::Address> for #client {
            fn from(address: __support::Address) -> Self {
                Self(address)
            }
        }

        impl ::beamline::methods::EntityClient for #client {
            const KIND: &str = #kind;
        }

        #(impl ::beamline::methods::HasId<#ids> for #client {})*

        impl #client {
            #(#methods)*
        }
    }
}

fn client_method(method: &Method) -> TokenStream {
    let ident = &method.ident;
    let attributes = client::attributes(method);
    let inputs = method.inputs();
    let value = &method.result.value;
    let refusal = method.result.refusal();
    let send = if method.attributes.has("one_way") { quote!(cast) } else { quote!(call::<#value, #refusal>) };
    let request = request(method);
    quote! {
        #attributes
        pub fn #ident(&self, #inputs) -> ::beamline::methods::EntityRequest<#value, #refusal> {
            self.0.#send(#request)
        }
    }
}

fn entity_impl(block: &Block, implementor: &Type, Options { id, shared, .. }: &Options) -> Result<TokenStream> {
    let client = block.client();
    let variants = requests(block).map(|method| &method.ident);
    let structs = requests(block).map(arguments_struct);
    let exported = block.exported().flat_map(|method| &method.names);
    let timer_names = requests(block).filter(is_timer).flat_map(|method| &method.names);
    let timers = format_ident!("{}Timers", block.name);
    let timer_methods = requests(block).filter(is_timer).map(timer_method);
    let decoders = requests(block).map(decoder);
    let handlers = requests(block).map(handler);
    let hooks = HOOKS.into_iter().map(|names| hook(block, names)).collect::<Result<Vec<_>>>()?;
    let new = quote_spanned!(implementor.span()=> <#implementor as ::core::default::Default>::default());
    Ok(quote! {
        pub enum __Request { #(#variants(#structs)),* }

        pub struct #timers<'a>(__support::Scheduler<'a>);

        impl<'a> ::core::convert::From<__support::Scheduler<'a>> for #timers<'a> {
            fn from(scheduler: __support::Scheduler<'a>) -> Self {
                Self(scheduler)
            }
        }

        impl #timers<'_> { #(#timer_methods)* }

        impl ::beamline::methods::EntityType for #implementor {
            type Id = #id;
            type Shared = #shared;
            type Client = #client;
            type Timers<'a> = #timers<'a>;
            type Request = __Request;

            const METHODS: &[&str] = &[#(#exported),*];
            const TIMERS: &[&str] = &[#(#timer_names),*];

            fn beamline_new() -> Self { #new }

            fn beamline_decode<'de, __A: __serde::de::SeqAccess<'de>>(method: &str, values: __A) -> __Result<__Request, __A::Error> {
                match method {
                    #(#decoders,)*
                    _ => __Result::Err(__serde::de::Error::unknown_variant(method, &[])),
                }
            }

            async fn beamline_handle(&mut self, request: __Request, __cx: &mut ::beamline::Context<Self>) -> __support::Handled {
                match request { #(#handlers,)* }
            }

            #(#hooks)*
        }
    })
}

fn timer_method(method: &Method) -> TokenStream {
    let ident = &method.ident;
    let inputs = method.inputs();
    let request = request(method);
    quote!(pub fn #ident(self, #inputs) -> ::beamline::node::Timer { self.0.start(#request) })
}

fn decoder(method: &Method) -> TokenStream {
    let Method { ident, names, .. } = method;
    let is_positional = method.attributes.has("positional") && !method.parameters.is_empty();
    let read = if is_positional { quote!(positional) } else { quote!(named) };
    quote!(#(#names)|* => __support::#read(values).map(__Request::#ident))
}

/// Returns the expression that runs a method.
fn invocation(method: &Method) -> TokenStream {
    let ident = &method.ident;
    let context = method.takes_context.then(|| quote!(__cx,));
    let fields = method.parameters.iter().map(|parameter| &parameter.ident);
    let span = Span::call_site().located_at(ident.span());
    quote_spanned!(span=> Self::#ident(self, #context #(__arguments.#fields),*).await)
}

fn handler(method: &Method) -> TokenStream {
    let ident = &method.ident;
    let value = &method.result.value;
    let refusal = method.result.refusal();
    let outcome = method.result.outcome(invocation(method));
    quote!(__Request::#ident(__arguments) => __support::finish_request::<#value, #refusal>(#outcome))
}

fn hook(block: &Block, (attribute, function): (&'static str, &str)) -> Result<TokenStream> {
    let mut methods = block.methods.iter().filter(|method| method.attributes.has(attribute));
    let Some(method) = methods.next() else { return Ok(TokenStream::new()) };
    if let Some(second) = methods.next() {
        return Err(Error::new_spanned(&second.ident, format!("an entity has only one `#[{attribute}]`")));
    }
    let function = format_ident!("{function}");
    let invocation = invocation(method);
    Ok(quote! {
        async fn #function(&mut self, __cx: &mut ::beamline::Context<Self>) -> ::beamline::Outcome {
            __support::IntoOutcome::into_outcome(#invocation)
        }
    })
}
