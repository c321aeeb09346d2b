//! `#[job]`, `#[on_result]`, and the options of `#[alarm]`.

use proc_macro2::{Span, TokenStream};
use quote::{ToTokens, quote, quote_spanned};
use syn::{Error, Ident, LitInt, LitStr, Meta, Result, Type};

use super::block::Block;
use super::entity::{placed, receiver_and_wait};
use super::method::Method;
use super::request::{argument_fields, arguments_struct, checked_request};
use super::stored::wait_before;

/// A job's row names its kind and its entity twice, and must fit into one entry of PostgreSQL's index.
const MAX_KIND_SIZE: usize = 128;

const MAX_COUNT: u32 = 1_000_000;

/// The contents of `#[job(..)]` or `#[alarm(..)]`.
#[derive(Default)]
struct Options {
    timeout_ms: Option<u64>,
    attempts: Option<u32>,
    concurrency: Option<u32>,
    on_give_up: Option<Ident>,
}

impl Options {
    fn parse(method: &Method, name: &'static str) -> Result<Options> {
        let mut options = Options::default();
        for attribute in method.attributes.all(name).filter(|attribute| !matches!(attribute.meta, Meta::Path(_))) {
            attribute.parse_nested_meta(|option| {
                match (option.path.require_ident()?.to_string().as_str(), name) {
                    ("timeout", _) => options.timeout_ms = Some(milliseconds(&option.value()?.parse()?)?),
                    ("attempts", _) => options.attempts = Some(count(&option.value()?.parse()?)?),
                    ("concurrency", "job") => options.concurrency = Some(count(&option.value()?.parse()?)?),
                    ("on_give_up", "alarm") => options.on_give_up = Some(option.value()?.parse()?),
                    (_, "job") => {
                        return Err(option.error("unknown option; use `timeout`, `attempts` or `concurrency`"));
                    }
                    _ => return Err(option.error("unknown option; use `timeout`, `attempts` or `on_give_up`")),
                }
                Ok(())
            })?;
        }
        Ok(options)
    }

    fn limits(&self) -> TokenStream {
        let timeout = optional(self.timeout_ms.map(|ms| quote!(::core::time::Duration::from_millis(#ms))));
        let attempts = optional(self.attempts);
        quote!(__support::Limits { timeout: #timeout, attempts: #attempts })
    }
}

fn milliseconds(text: &LitStr) -> Result<u64> {
    let parsed = humantime::parse_duration(&text.value()).ok().and_then(|time| time.as_millis().try_into().ok());
    parsed.filter(|ms| *ms > 0).ok_or_else(|| Error::new_spanned(text, r#"write a time such as "30s", "5m" or "2h""#))
}

fn count(number: &LitInt) -> Result<u32> {
    let parsed = number.base10_parse().ok().filter(|count| (1..=MAX_COUNT).contains(count));
    parsed.ok_or_else(|| Error::new_spanned(number, format!("write a number from 1 to {MAX_COUNT}")))
}

fn optional(value: Option<impl ToTokens>) -> TokenStream {
    value.map_or_else(|| quote!(::core::option::Option::None), |value| quote!(::core::option::Option::Some(#value)))
}

fn marked<'a>(block: &'a Block, attribute: &'static str) -> impl Iterator<Item = &'a Method> {
    block.methods.iter().filter(move |method| method.attributes.has(attribute))
}

/// Declares what `cx.job(..)` returns, and what its closure gets.
pub(super) fn job_types(block: &Block) -> TokenStream {
    let jobs = block.helper("Jobs");
    let handlers = block.helper("ResultHandlers");
    let job_methods = marked(block, "job").map(|method| starter(method, &handlers));
    let handler_methods = marked(block, "on_result").map(handler);
    quote! {
        pub struct #jobs<'a>(__support::JobStarter<'a>);

        impl<'a> ::core::convert::From<__support::JobStarter<'a>> for #jobs<'a> {
            fn from(__starter: __support::JobStarter<'a>) -> Self {
                Self(__starter)
            }
        }

        impl #jobs<'_> { #(#job_methods)* }

        pub struct #handlers;

        impl #handlers { #(#handler_methods)* }
    }
}

fn starter(method: &Method, handlers: &Ident) -> TokenStream {
    let ident = &method.ident;
    let name = &method.names[0];
    let inputs = method.inputs();
    let request = checked_request(method);
    let value = &method.result.value;
    let refusal = method.result.refusal();
    let choose = Ident::new("on_result", Span::mixed_site());
    let handler = quote!(::beamline::stored::ResultHandler<__Result<#value, ::beamline::stored::JobError<#refusal>>>);
    quote! {
        pub fn #ident(self, #inputs #choose: impl ::core::ops::FnOnce(#handlers) -> #handler) {
            self.0.start(#name, #request, #choose(#handlers))
        }
    }
}

fn handler(method: &Method) -> TokenStream {
    let Method { ident, refusal: result, .. } = method;
    let inputs = method.inputs();
    let request = checked_request(method);
    quote!(pub fn #ident(self, #inputs) -> ::beamline::stored::ResultHandler<#result> { __support::result_handler(#request) })
}

/// Returns the items of `StoredEntity` for jobs.
pub(super) fn job_items(block: &Block, implementor: &Type, kind: &LitStr) -> Result<TokenStream> {
    let mut methods = Vec::new();
    for method in marked(block, "job") {
        method.reject_if(kind.value().len() > MAX_KIND_SIZE, "the name of a kind with jobs has at most 128 bytes")?;
        let Method { ident, names, result, .. } = method;
        let options = Options::parse(method, "job")?;
        let limits = options.limits();
        let concurrency = optional(options.concurrency);
        let arguments = arguments_struct(method);
        let fields = argument_fields(method);
        let check = result.check();
        let mode = optional(method.blocking_mode());
        let wait = method.is_async.then(|| quote!(.await));
        let outcome = result.outcome(quote!(<#implementor>::#ident(__job, #(__arguments.#fields),*) #wait));
        methods.push(quote! {
            __support::JobMethod {
                names: &[#(#names),*],
                limits: #limits,
                concurrency: #concurrency,
                mode: #mode,
                run: |__job, __term| {
                    #check
                    __support::run_job(__term, |__arguments: #arguments| async move { #outcome })
                },
            }
        });
    }
    let jobs = block.helper("Jobs");
    Ok(quote! {
        type Jobs<'a> = #jobs<'a>;

        const JOBS: &'static [__support::JobMethod<Self>] = &[#(#methods),*];
        const JOB_LISTS: __support::JobLists =
            __support::JobLists { waiting: ::core::concat!(#kind, " jobs"), running: ::core::concat!(#kind, " running") };
    })
}

/// Returns the items of `StoredEntity` for the options of alarms.
pub(super) fn alarm_items(block: &Block) -> Result<TokenStream> {
    let mut methods = Vec::new();
    let mut handlers = Vec::new();
    for method in marked(block, "alarm") {
        let Method { ident, names, .. } = method;
        let options = Options::parse(method, "alarm")?;
        let limits = options.limits();
        let has_handler = options.on_give_up.is_some();
        methods
            .push(quote!(__support::AlarmMethod { names: &[#(#names),*], limits: #limits, has_handler: #has_handler }));
        if let Some(handler) = options.on_give_up {
            let fields = argument_fields(method);
            let span = Span::call_site().located_at(handler.span());
            let (state, end) = receiver_and_wait(block.method(&handler), span);
            let call = quote_spanned!(span=> Self::#handler(#state, __cx, #(__arguments.#fields,)* __error) #end);
            let outcome = placed(block.method(&handler), quote!(__support::IntoOutcome::into_outcome(#call)));
            let wait = wait_before(block, &handler);
            handlers.push(quote!(__Request::#ident(__arguments) => { #wait #outcome }));
        }
    }
    Ok(quote! {
        const ALARMS: &'static [__support::AlarmMethod] = &[#(#methods),*];

        #[allow(unreachable_patterns)]
        async fn beamline_give_up(
            &mut self,
            __alarm: __Request,
            __error: ::std::string::String,
            __cx: &mut ::beamline::Context<Self>,
        ) -> ::beamline::Outcome {
            match __alarm {
                #(#handlers,)*
                // Another release has given it up.
                _ => __Result::Err(::beamline::Failure::Fault(::core::convert::From::from(__error))),
            }
        }
    })
}
