//! `#[entity]`.

use proc_macro2::{Span, TokenStream};
use quote::{format_ident, quote, quote_spanned};
use syn::parse::{Parse, Parser};
use syn::spanned::Spanned;
use syn::{Error, LitStr, Result, Token, Type, parse_quote};

use super::attributes::MODES;
use super::block::Block;
use super::method::{Method, UNATTENDED, split_type};
use super::request::{argument_fields, arguments_struct, declare_arguments, request};
use super::stored::{self, Versions};
use super::{check_name, client, scope};

/// The attribute of each hook, and the method of `EntityType` that runs it.
const HOOKS: [(&str, &str); 3] =
    [("import", "beamline_start"), ("on_start", "beamline_start"), ("on_stop", "beamline_stop")];

/// The contents of `#[entity(..)]`.
struct Options {
    kind: LitStr,
    id: Type,
    shared: Type,
    /// Set for a stored entity.
    stored: Option<Versions>,
    /// Set for an entity that is neither stored nor ephemeral.
    kept: Option<Versions>,
    has_immutable_reads: bool,
    events: Vec<Type>,
}

impl Options {
    fn parse(options: TokenStream) -> Result<Options> {
        let mut kind = None;
        let mut id = parse_quote!(::std::string::String);
        let mut shared = parse_quote!(());
        let mut is_stored = false;
        let mut is_ephemeral = false;
        let mut has_immutable_reads = false;
        let mut events = Vec::new();
        let mut version = None;
        let mut migrate = None;
        let parser = syn::meta::parser(|option| {
            match option.path.require_ident()?.to_string().as_str() {
                "kind" => kind = Some(option.value()?.parse()?),
                "id" => id = option.value()?.parse()?,
                "shared" => shared = option.value()?.parse()?,
                "stored" => is_stored = true,
                "ephemeral" => is_ephemeral = true,
                "immutable_reads" => has_immutable_reads = true,
                "events" => {
                    let list;
                    syn::parenthesized!(list in option.input);
                    events.extend(list.parse_terminated(Type::parse, Token![,])?);
                }
                "version" => version = Some(option.value()?.parse()?),
                "migrate" => migrate = Some(option.value()?.parse()?),
                _ => {
                    return Err(
                        option.error("unknown option; use `kind`, `id`, `shared`, `stored`, `ephemeral`, `immutable_reads`, `events`, `version` or `migrate`")
                    );
                }
            }
            Ok(())
        });
        parser.parse2(options)?;
        let kind =
            kind.ok_or_else(|| Error::new(Span::call_site(), "an entity needs a kind, such as `kind = \"cart\"`"))?;
        check_name(&kind)?;
        if has_immutable_reads && !is_stored {
            return Err(Error::new(Span::call_site(), "`immutable_reads` needs `stored`"));
        }
        if !events.is_empty() && !is_stored {
            return Err(Error::new(Span::call_site(), "`events` needs `stored`"));
        }
        if is_ephemeral && (is_stored || version.is_some() || migrate.is_some()) {
            let rule = "an `ephemeral` entity keeps no state, so it cannot have `stored`, `version` or `migrate`";
            return Err(Error::new(Span::call_site(), rule));
        }
        let versions = Versions::new(version, migrate)?;
        let (stored, kept) =
            if is_stored { (Some(versions), None) } else { (None, (!is_ephemeral).then_some(versions)) };
        Ok(Options { kind, id, shared, stored, kept, has_immutable_reads, events })
    }
}

pub(crate) fn expand(options: TokenStream, block: &Block) -> Result<TokenStream> {
    let options = Options::parse(options)?;
    for method in &block.methods {
        check(method)?;
        stored::check(method, options.stored.is_some())?;
    }
    let id = &options.id;
    let declaration = client::declare(block, quote!(::beamline::__private::Address));
    let subject = if options.stored.is_some() { quote!(Stored) } else { quote!(Entity) };
    let description =
        client::describe(block, &options.kind, quote!(#subject(::core::any::type_name::<#id>())), &options.events);
    let structs = block.methods.iter().filter(|method| !is_hook(method)).map(declare_arguments);
    let client = client_impl(block, &options);
    let entity = block.implementor.as_ref().map(|implementor| entity_impl(block, implementor, &options)).transpose()?;
    let stored = options
        .stored
        .as_ref()
        .map(|versions| stored::expand(block, &options.kind, versions, options.has_immutable_reads, &options.events));
    let stored = stored.transpose()?;
    let items = scope(block, quote!(#description #(#structs)* #client #entity #stored));
    Ok(quote!(#declaration #items))
}

fn is_hook(method: &Method) -> bool {
    HOOKS.iter().any(|(hook, _)| method.attributes.has(hook))
}

/// Returns whether the entity itself can have this method run.
fn is_callback(method: &&Method) -> bool {
    ["timer", "alarm", "on_refusal", "on_result"].into_iter().any(|name| method.attributes.has(name))
}

/// Returns the methods that a request can name.
fn requests(block: &Block) -> impl Iterator<Item = &Method> {
    block.methods.iter().filter(|method| !is_hook(method) && !method.attributes.has("job"))
}

fn check(method: &Method) -> Result<()> {
    let Method { attributes, parameters, result, .. } = method;
    let is_read = method.is_exported && !method.mutates && !method.takes_context && !attributes.has("one_way");
    method.reject_if(
        attributes.has("idempotent") && !is_read,
        "`#[idempotent]` is for a `pub` method that replies, and takes `&self` and no context; \
         to repeat another call, make the entity `stored`, and let its caller pass an `idempotency_key`",
    )?;
    method.check_mode()?;
    method.reject_if(
        method.item.is_some() || method.sources().count() > 0,
        "a stream would hold up the entity's other requests; put it in a service",
    )?;
    if is_hook(method) {
        attributes.allow(&[&HOOKS.map(|(hook, _)| hook)[..], &["pipelined"], &MODES].concat(), "a hook")?;
        method.reject_if(method.is_exported, "callers cannot run a hook; remove `pub`")?;
        return method.reject_if(!parameters.is_empty(), "a hook only takes `self` and the context");
    }
    if attributes.has("job") {
        method.reject_if(method.is_exported, "only its entity can start a job; remove `pub`")?;
        return method.reject_if(method.takes_context, "a job has no context; use the methods of `Job`");
    }
    let allowed =
        ["idempotent", "one_way", "timer", "alarm", "on_refusal", "on_result", "pipelined", "positional", "alias"];
    attributes.allow(&[&allowed[..], &MODES].concat(), "an entity")?;
    let is_unattended = UNATTENDED.into_iter().any(|name| attributes.has(name));
    let has_default = parameters.iter().any(|parameter| parameter.default.is_some());
    method.reject_if(!method.is_exported && !is_callback(&method), "this method is not exported; make it `pub`")?;
    method.reject_if(
        attributes.has("positional") && has_default,
        "a parameter with a default needs a name; remove `#[positional]`",
    )?;
    method.reject_if(
        is_unattended && (result.has_value() || result.can_refuse()),
        "no caller would get this method's result; return nothing, or `Outcome`",
    )
}

fn client_impl(block: &Block, Options { kind, id, stored, .. }: &Options) -> TokenStream {
    let client = block.client();
    let methods = block.exported().map(if stored.is_some() { stored::client_method } else { client_method });
    let text = split_type(id).filter(|(name, _)| *name == "String").map(|_| quote!(&str));
    let ids = [quote!(#id), quote!(&#id)].into_iter().chain(text);
    quote! {
        impl ::core::convert::From<__support::Address> for #client {
            fn from(__address: __support::Address) -> Self {
                Self(__address)
            }
        }

        impl ::beamline::methods::EntityClient for #client {
            const KIND: &str = #kind;

            fn beamline_warn_if_stale() {
                __support::warn_if_stale::<Self>();
            }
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
    let send = if method.attributes.has("one_way") {
        quote!(cast)
    } else if method.attributes.has("idempotent") {
        quote!(read::<#value, #refusal>)
    } else {
        quote!(call::<#value, #refusal>)
    };
    let request = request(method);
    quote! {
        #attributes
        pub fn #ident(&self, #inputs) -> ::beamline::methods::EntityRequest<#value, #refusal> {
            self.0.#send(#request)
        }
    }
}

fn entity_impl(block: &Block, implementor: &Type, options: &Options) -> Result<TokenStream> {
    let Options { id, shared, stored, kept, .. } = options;
    let client = block.client();
    let variants = requests(block).map(|method| &method.ident);
    let structs = requests(block).map(arguments_struct);
    let exported = block.exported().flat_map(|method| &method.names);
    let reads = block.exported().filter(|method| method.attributes.has("idempotent")).flat_map(|method| &method.names);
    let timer_names = requests(block).filter(is_callback).flat_map(|method| &method.names);
    let timer_parameters = requests(block).filter(is_callback).flat_map(|method| {
        let names = method.parameters.iter().flat_map(|parameter| &parameter.names);
        vec![quote!(&[#(#names),*]); method.names.len()]
    });
    let timers = block.helper("Timers");
    let timer_methods = requests(block).filter(|method| method.attributes.has("timer")).map(timer_method);
    let decoders = requests(block).map(decoder);
    let names = requests(block).map(|Method { ident, names, .. }| {
        let name = names.last();
        quote!(__Request::#ident(_) => #name)
    });
    let handlers = requests(block).map(handler);
    let wait = stored.as_ref().map(|_| stored::wait_before_requests(block, requests(block)));
    let hooks = HOOKS.into_iter().map(|names| hook(block, names)).collect::<Result<Vec<_>>>()?;
    let storage = if stored.is_some() { quote!(::beamline::__private::Effects) } else { quote!(()) };
    let new = quote_spanned!(implementor.span()=> <#implementor as ::core::default::Default>::default());
    let codec = kept.iter().map(|versions| codec(implementor, versions));
    let has_hooks = block.methods.iter().any(is_hook);
    let marker = kept.as_ref().map(|_| quote!(impl __support::KeepsState for #implementor {}));
    Ok(quote! {
        #marker

        #[derive(__serde::Serialize)]
        #[serde(crate = "__serde")]
        pub enum __Request { #(#variants(#structs)),* }

        pub struct #timers<'a>(__support::Scheduler<'a>);

        impl<'a> ::core::convert::From<__support::Scheduler<'a>> for #timers<'a> {
            fn from(__scheduler: __support::Scheduler<'a>) -> Self {
                Self(__scheduler)
            }
        }

        impl #timers<'_> { #(#timer_methods)* }

        impl ::beamline::methods::EntityType for #implementor {
            type Id = #id;
            type Shared = #shared;
            type Client = #client;
            type Timers<'a> = #timers<'a>;
            type Storage = #storage;
            type Request = __Request;

            const METHODS: &[&str] = &[#(#exported),*];
            const IDEMPOTENT: &[&str] = &[#(#reads),*];
            const TIMERS: &[&str] = &[#(#timer_names),*];
            const TIMER_PARAMETERS: &[&[&str]] = &[#(#timer_parameters),*];
            const HAS_HOOKS: bool = #has_hooks;
            #(const CODEC: ::core::option::Option<__support::Codec<Self>> = ::core::option::Option::Some(#codec);)*

            fn beamline_new() -> Self { #new }

            fn beamline_decode<'de, __A: __serde::de::SeqAccess<'de>>(__method: &str, __values: __A) -> __Result<__Request, __A::Error> {
                match __method {
                    #(#decoders,)*
                    _ => __Result::Err(__serde::de::Error::unknown_variant(__method, &[])),
                }
            }

            fn beamline_method(__request: &__Request) -> &'static str {
                match *__request { #(#names,)* }
            }

            async fn beamline_handle(&mut self, __request: __Request, __cx: &mut ::beamline::Context<Self>) -> __support::Handled {
                #wait
                match __request { #(#handlers,)* }
            }

            #(#hooks)*
        }
    })
}

fn codec(implementor: &Type, Versions { current, migrate }: &Versions) -> TokenStream {
    match migrate {
        Some(migrate) => quote!(__support::codec_with_migration::<#implementor>(#current, #migrate)),
        None => quote!(__support::codec::<#implementor>()),
    }
}

fn timer_method(method: &Method) -> TokenStream {
    let name = method.names.last();
    let ident = &method.ident;
    let inputs = method.inputs();
    let request = request(method);
    quote!(pub fn #ident(self, #inputs) -> ::beamline::node::Timer { self.0.start(#name, #request) })
}

fn decoder(method: &Method) -> TokenStream {
    let Method { ident, names, .. } = method;
    let is_positional = method.attributes.has("positional") && !method.parameters.is_empty();
    let read = if is_positional { quote!(positional) } else { quote!(named) };
    quote!(#(#names)|* => __support::#read(__values).map(__Request::#ident))
}

/// Returns the expression that calls a method. It belongs into [`placed`].
fn invocation(method: &Method) -> TokenStream {
    let ident = &method.ident;
    let context = method.takes_context.then(|| quote!(__cx,));
    let fields = argument_fields(method);
    let refusal = method.refusal.as_ref().map(|_| quote!(__arguments.refusal.into_inner()));
    let span = Span::call_site().located_at(ident.span());
    let (state, wait) = receiver_and_wait(Some(method), span);
    quote_spanned!(span=> Self::#ident(#state, #context #(__arguments.#fields,)* #refusal) #wait)
}

/// Returns the first argument of a call to a method, and what follows the call. A function without attributes is `None`.
pub(super) fn receiver_and_wait(method: Option<&Method>, span: Span) -> (TokenStream, TokenStream) {
    if method.is_none_or(|method| method.is_async) {
        (quote_spanned!(span=> self), quote_spanned!(span=> .await))
    } else {
        (quote!(__state), TokenStream::new())
    }
}

/// Makes the expression that calls a method run where its attributes say.
pub(super) fn placed(method: Option<&Method>, call: TokenStream) -> TokenStream {
    let Some(mode) = method.and_then(Method::blocking_mode) else { return call };
    let closure = quote!(move |__state: &mut Self, __cx: &mut ::beamline::Context<Self>| #call);
    quote!(__support::run_blocking(self, __cx, #mode, ::std::boxed::Box::new(#closure)).await)
}

fn handler(method: &Method) -> TokenStream {
    let ident = &method.ident;
    let value = &method.result.value;
    let refusal = method.result.refusal();
    let outcome = method.result.outcome(invocation(method));
    let handled = placed(Some(method), quote!(__support::finish_request::<#value, #refusal>(#outcome)));
    quote!(__Request::#ident(__arguments) => #handled)
}

fn hook(block: &Block, (attribute, function): (&'static str, &str)) -> Result<TokenStream> {
    let mut methods = block.methods.iter().filter(|method| method.attributes.has(attribute));
    let Some(method) = methods.next() else { return Ok(TokenStream::new()) };
    if let Some(second) = methods.next() {
        return Err(Error::new_spanned(&second.ident, format!("an entity has only one `#[{attribute}]`")));
    }
    let function = format_ident!("{function}");
    let invocation = invocation(method);
    let outcome = placed(Some(method), quote!(__support::IntoOutcome::into_outcome(#invocation)));
    let wait = (attribute == "import").then(|| stored::wait_before(block, &method.ident));
    Ok(quote! {
        async fn #function(&mut self, __cx: &mut ::beamline::Context<Self>) -> ::beamline::Outcome {
            #wait
            #outcome
        }
    })
}
