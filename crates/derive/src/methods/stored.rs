//! What `stored` adds to `#[entity]`.

use proc_macro2::{Span, TokenStream};
use quote::{ToTokens, quote};
use syn::{Error, Ident, LitInt, LitStr, Path, Result, Type};

use super::attributes::MODES;
use super::block::Block;
use super::method::Method;
use super::request::{checked_request, request};
use super::{background, client};

/// The version of a state, and the function that converts the earlier ones.
pub(super) struct Versions {
    pub(super) current: u16,
    pub(super) migrate: Option<Path>,
}

impl Versions {
    pub(super) fn new(version: Option<LitInt>, migrate: Option<Path>) -> Result<Versions> {
        let current = version.as_ref().map_or(Ok(1), LitInt::base10_parse)?;
        if let (1, None) | (2.., Some(_)) = (current, &migrate) {
            return Ok(Versions { current, migrate });
        }
        let rule = "versions start at 1, and each later one needs both options, as in `version = 2, migrate = upgrade`";
        Err(Error::new(Span::call_site(), rule))
    }
}

pub(super) fn check(method: &Method, is_stored: bool) -> Result<()> {
    let attributes = &method.attributes;
    let allow = |allowed: &[&str], place| attributes.allow(&[allowed, &MODES].concat(), place);
    if !is_stored {
        let allowed = ["idempotent", "one_way", "timer", "on_start", "on_stop", "positional", "alias"];
        return allow(&allowed, "an entity without `stored`");
    }
    if attributes.has("job") {
        return allow(&["job", "alias"], "a job");
    }
    allow(
        &["idempotent", "alarm", "on_refusal", "job", "on_result", "import", "pipelined", "positional", "alias"],
        "a stored entity, which has messages, alarms and `#[import]`",
    )?;
    for attribute in attributes.all("pipelined") {
        attribute.meta.require_path_only()?;
    }
    if attributes.has("on_refusal") {
        allow(&["on_refusal", "pipelined", "alias"], "a method that takes refusals")?;
        method.reject_if(method.is_exported, "callers cannot report a refusal; remove `pub`")?;
        method.reject_if(method.refusal.is_none(), "take the receiver's refusal as the last parameter")?;
    }
    if attributes.has("on_result") {
        allow(&["on_result", "pipelined", "alias"], "a method that takes a job's result")?;
        method.reject_if(method.is_exported, "callers cannot report a job's result; remove `pub`")?;
        method.reject_if(method.refusal.is_none(), "take `Result<T, JobError<R>>` as the last parameter")?;
    }
    Ok(())
}

/// Returns the statement with which a function waits for its entity's earlier commits, if it must.
pub(super) fn wait_before(block: &Block, function: &Ident) -> Option<TokenStream> {
    let method = block.method(function);
    let is_pipelined = method.is_some_and(|method| method.attributes.has("pipelined"));
    // Blocking I/O looks like any other code.
    let acts = method.is_some_and(|method| !method.is_async) || block.acting.contains(&function.to_string());
    let must_wait = acts && !is_pipelined;
    must_wait.then(|| quote!(::beamline::__private::committed().await;))
}

/// Returns those statements for whichever method `__request` names.
pub(super) fn wait_before_requests<'a>(block: &Block, methods: impl Iterator<Item = &'a Method>) -> TokenStream {
    let mut statements = TokenStream::new();
    for Method { ident, .. } in methods {
        if let Some(wait) = wait_before(block, ident) {
            statements.extend(quote!(if ::core::matches!(__request, __Request::#ident(_)) { #wait }));
        }
    }
    statements
}

pub(super) fn client_method(method: &Method) -> TokenStream {
    let ident = &method.ident;
    let attributes = client::attributes(method);
    let inputs = method.inputs();
    let value = &method.result.value;
    let refusal = method.result.refusal();
    let request = request(method);
    let is_idempotent = method.attributes.has("idempotent");
    quote! {
        #attributes
        pub fn #ident(&self, #inputs) -> ::beamline::stored::StoredRequest<#value, #refusal> {
            __support::request(&self.0, #request, #is_idempotent)
        }
    }
}

pub(super) fn expand(
    block: &Block,
    kind: &LitStr,
    versions: &Versions,
    has_immutable_reads: bool,
    events: &[Type],
) -> Result<TokenStream> {
    let client = block.client();
    let messages = block.helper("Messages");
    let methods = block.exported().map(message_method);
    let receivers = block.implementor.iter().map(Type::to_token_stream).chain([client.to_token_stream()]);
    let entity = block
        .implementor
        .as_ref()
        .map(|implementor| entity_impl(block, implementor, kind, versions, has_immutable_reads, events));
    let entity = entity.transpose()?;
    let statements = block.helper("Statements");
    let statement_methods = block.exported().map(statement_method);
    Ok(quote! {
        use ::beamline::stored::StoredEntity as __StoredEntity;

        pub struct #messages<'a, __Sender>(__support::MessageSender<'a>, ::core::marker::PhantomData<__Sender>);

        impl<'a, __Sender> ::core::convert::From<__support::MessageSender<'a>> for #messages<'a, __Sender> {
            fn from(__sender: __support::MessageSender<'a>) -> Self {
                Self(__sender, ::core::marker::PhantomData)
            }
        }

        impl<__Sender: __StoredEntity> #messages<'_, __Sender> { #(#methods)* }

        pub struct #statements(__support::StatementBuilder);

        impl ::core::convert::From<__support::StatementBuilder> for #statements {
            fn from(__builder: __support::StatementBuilder) -> Self {
                Self(__builder)
            }
        }

        impl #statements { #(#statement_methods)* }

        #(impl ::beamline::stored::Receiver for #receivers {
            type Target = #client;
            type Messages<'a, __Sender: __StoredEntity> = #messages<'a, __Sender>;
        }

        impl ::beamline::stored::StatementReceiver for #receivers {
            type Statements = #statements;
        })*

        #entity
    })
}

fn statement_method(method: &Method) -> TokenStream {
    let ident = &method.ident;
    let name = &method.names[0];
    let inputs = method.inputs();
    let request = checked_request(method);
    quote! {
        pub fn #ident(self, #inputs) -> __Result<::beamline::stored::Statement, ::beamline::stored::StatementError> {
            self.0.build(#name, #request)
        }
    }
}

fn message_method(method: &Method) -> TokenStream {
    let ident = &method.ident;
    let name = &method.names[0];
    let inputs = method.inputs();
    let request = checked_request(method);
    let refusal = method.result.refusal();
    if !method.result.can_refuse() {
        return quote!(pub fn #ident(self, #inputs) { self.0.send::<()>(#name, #request, ::core::option::Option::None) });
    }
    let choose = Ident::new("on_refusal", Span::mixed_site());
    quote! {
        pub fn #ident(
            self,
            #inputs
            #choose: impl ::core::ops::FnOnce(__Sender::RefusalHandlers) -> ::beamline::stored::RefusalHandler<#refusal>,
        ) {
            self.0.send(#name, #request, ::core::option::Option::Some(#choose(::core::default::Default::default())))
        }
    }
}

fn entity_impl(
    block: &Block,
    implementor: &Type,
    kind: &LitStr,
    versions: &Versions,
    has_immutable_reads: bool,
    events: &[Type],
) -> Result<TokenStream> {
    let Versions { current, migrate } = versions;
    let reads =
        block.exported().filter(|method| has_immutable_reads && !method.mutates).flat_map(|method| &method.names);
    let writes = block.methods.iter().filter(|method| method.mutates).flat_map(|method| method.names.last());
    let alarms = block.helper("Alarms");
    let handlers = block.helper("RefusalHandlers");
    let mut alarm_methods = TokenStream::new();
    let mut handler_methods = TokenStream::new();
    for method in &block.methods {
        let ident = &method.ident;
        let name = &method.names[0];
        let inputs = method.inputs();
        let request = checked_request(method);
        if method.attributes.has("alarm") {
            alarm_methods.extend(quote!(pub fn #ident(self, #inputs) { self.0.set(#name, #request) }));
        } else if let Some(refusal) = method.refusal.as_ref().filter(|_| method.attributes.has("on_refusal")) {
            handler_methods.extend(quote! {
                pub fn #ident(self, #inputs) -> ::beamline::stored::RefusalHandler<#refusal> {
                    __support::refusal_handler(#request)
                }
            });
        }
    }
    let migrate = migrate.as_ref().map_or_else(|| quote!(|_, _| __Result::Ok(())), Path::to_token_stream);
    let job_types = background::job_types(block);
    let job_items = background::job_items(block, implementor, kind)?;
    let alarm_items = background::alarm_items(block)?;
    Ok(quote! {
        #job_types

        pub struct #alarms<'a>(__support::AlarmSetter<'a>);

        impl<'a> ::core::convert::From<__support::AlarmSetter<'a>> for #alarms<'a> {
            fn from(__setter: __support::AlarmSetter<'a>) -> Self {
                Self(__setter)
            }
        }

        impl #alarms<'_> { #alarm_methods }

        #[derive(::core::default::Default)]
        pub struct #handlers;

        impl #handlers { #handler_methods }

        impl __StoredEntity for #implementor {
            type Alarms<'a> = #alarms<'a>;
            type RefusalHandlers = #handlers;

            const VERSION: u16 = #current;
            const MIGRATE: fn(u16, &mut ::beamline::stored::Json) -> ::beamline::Outcome = #migrate;
            const IMMUTABLE_READS: &'static [&'static str] = &[#(#reads),*];
            const CHECKS_READS: bool = ::core::cfg!(debug_assertions);
            const WRITES: &'static [&'static str] = &[#(#writes),*];
            const EVENTS: &'static [__support::EventType] = {
                #[allow(unused_imports)]
                use __support::Unpinned as _;
                &[#(__support::EventType::of::<#events>(<__support::Pinned<#events>>::NAME)),*]
            };

            #job_items
            #alarm_items
        }
    })
}
