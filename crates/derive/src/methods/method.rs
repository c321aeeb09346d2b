//! Reads one method's signature.

use std::collections::BTreeSet;

use proc_macro2::TokenStream;
use quote::{quote, quote_spanned};
use syn::ext::IdentExt;
use syn::spanned::Spanned;
use syn::{
    Attribute, Error, Expr, FnArg, GenericArgument, Ident, Pat, PatType, PathArguments, ReceiverKind, Result,
    ReturnType, Signature, Type, parse_quote,
};

use super::attributes::Attributes;

/// The key under which an `#[on_refusal]` or `#[on_result]` method gets its last argument.
pub(super) const REFUSAL_KEY: &str = "beamline_refusal";

/// The attributes of methods that can run without a caller who waits for the result.
pub(super) const UNATTENDED: [&str; 5] = ["one_way", "timer", "alarm", "on_refusal", "on_result"];

pub(crate) struct Method {
    pub(super) ident: Ident,
    /// Callers send the first name. The last is the method's own.
    pub(super) names: Vec<String>,
    pub(super) attributes: Attributes,
    pub(super) is_exported: bool,
    pub(super) is_async: bool,
    pub(super) mutates: bool,
    pub(super) takes_context: bool,
    /// The parameters that callers send.
    pub(super) parameters: Vec<Parameter>,
    /// The type of a stream's items.
    pub(super) item: Option<Type>,
    /// The type of the last parameter of an `#[on_refusal]` or `#[on_result]` method.
    pub(super) refusal: Option<Type>,
    pub(super) result: MethodResult,
}

pub(super) struct Parameter {
    pub(super) ident: Ident,
    /// As for a method.
    pub(super) names: Vec<String>,
    pub(super) ty: Type,
    /// The value with which a client leaves it out.
    pub(super) default: Option<Expr>,
    /// Whether that value is only a `None` that stands for the receiver's default.
    pub(super) is_default_unknown: bool,
}

pub(super) struct MethodResult {
    wrapper: Wrapper,
    pub(super) value: Type,
    refusal: Option<Type>,
}

#[derive(Clone, Copy)]
enum Wrapper {
    None,
    Result,
    Outcome,
    /// A bare `Outcome`, which can be ours or a type of the user's. Only the compiler knows.
    Ambiguous,
}

impl Method {
    pub(super) fn parse(attributes: &[Attribute], signature: &Signature, is_exported: bool) -> Result<Method> {
        let ident = &signature.ident;
        let attributes = Attributes(attributes.to_vec());
        if let Some(condition) = attributes.all("cfg").next() {
            return Err(Error::new_spanned(
                condition,
                "all builds must have the same methods; put `#[cfg]` into the body",
            ));
        }
        if let Some(parameter) = signature.generics.params.first() {
            return Err(Error::new_spanned(
                parameter,
                "an exported method cannot be generic; take an enum, or a `Term`",
            ));
        }
        let mut inputs: Vec<&PatType> = Vec::new();
        for input in &signature.inputs {
            if let FnArg::Typed(input) = input {
                inputs.push(input);
            }
        }
        let takes_job = inputs.first().and_then(|first| split_type(&first.ty)).is_some_and(|(name, _)| name == "Job");
        let mutates = match signature.receiver().map(|receiver| &receiver.kind) {
            None if attributes.has("job") && takes_job => {
                inputs.remove(0);
                false
            }
            _ if attributes.has("job") => {
                return Err(Error::new_spanned(
                    ident,
                    "a job cannot use the state; take `job: Job<Self>` instead of `self`",
                ));
            }
            Some(ReceiverKind::Reference(_, _, mutability)) => mutability.is_some(),
            _ => {
                return Err(Error::new_spanned(ident, "an exported method takes `&self`, or `&mut self` in an entity"));
            }
        };
        let is_handler = attributes.has("on_refusal") || attributes.has("on_result");
        let item = inputs.pop_if(|last| sink_item(&last.ty).is_some()).and_then(|last| sink_item(&last.ty)).cloned();
        let refusal = inputs.pop_if(|last| is_handler && !is_context(&last.ty)).map(|last| (*last.ty).clone());
        let takes_context = inputs.first().is_some_and(|first| is_context(&first.ty));
        let mut parameters: Vec<_> =
            inputs.into_iter().skip(takes_context.into()).map(Parameter::parse).collect::<Result<_>>()?;
        separate_names(&mut parameters, refusal.is_some());
        check_distinct(parameters.iter().map(|parameter| (&parameter.ident, &parameter.names)))?;
        let has_reply = is_exported && item.is_none() && !UNATTENDED.into_iter().any(|name| attributes.has(name));
        Ok(Method {
            ident: ident.clone(),
            names: attributes.names(ident.unraw().to_string())?,
            attributes,
            is_exported,
            is_async: signature.asyncness.is_some(),
            mutates,
            takes_context,
            parameters,
            item,
            refusal,
            result: MethodResult::parse(&signature.output, has_reply)?,
        })
    }

    /// Fails at the method's name if `is_broken`.
    pub(super) fn reject_if(&self, is_broken: bool, rule: &str) -> Result<()> {
        if is_broken { Err(Error::new_spanned(&self.ident, rule)) } else { Ok(()) }
    }

    /// Checks that the method is either `async`, `#[blocking]` or `#[cpu_bound]`.
    pub(super) fn check_mode(&self) -> Result<()> {
        let is_blocking = self.attributes.has("blocking");
        let is_cpu_bound = self.attributes.has("cpu_bound");
        let blocks = is_blocking || is_cpu_bound;
        self.reject_if(
            !self.is_async && !blocks,
            "make this method `async`, or mark it `#[blocking]` or `#[cpu_bound]`",
        )?;
        self.reject_if(
            self.is_async && blocks,
            "a method that blocks cannot be `async`; wait for a future with `beamline::block_on`",
        )?;
        self.reject_if(is_blocking && is_cpu_bound, "`#[cpu_bound]` includes `#[blocking]`; remove one of them")
    }

    /// Returns the `BlockingMode` of a method that is not `async`.
    pub(super) fn blocking_mode(&self) -> Option<TokenStream> {
        let mode = if self.attributes.has("cpu_bound") { quote!(CpuBound) } else { quote!(Blocking) };
        (!self.is_async).then(|| quote!(__support::BlockingMode::#mode))
    }

    /// Returns the parameters that callers stream.
    pub(super) fn sources(&self) -> impl Iterator<Item = &Parameter> {
        self.parameters.iter().filter(|parameter| parameter.source_item().is_some())
    }

    /// Returns the parameters as a client declares them.
    pub(super) fn inputs(&self) -> TokenStream {
        self.parameters.iter().map(|Parameter { ident, ty, .. }| quote!(#ident: #ty,)).collect()
    }
}

impl Parameter {
    /// Returns the type of the items, if this is an `ItemSource`.
    pub(super) fn source_item(&self) -> Option<&Type> {
        split_type(&self.ty).filter(|(name, _)| *name == "ItemSource")?.1.pop()
    }

    fn parse(input: &PatType) -> Result<Parameter> {
        let Pat::Ident(pattern) = &*input.pat else {
            return Err(Error::new_spanned(
                &input.pat,
                "callers need a name for this parameter; destructure it in the body",
            ));
        };
        let ty = &*input.ty;
        if is_context(ty) {
            return Err(Error::new_spanned(ty, "the context must be the first parameter after `self`"));
        }
        if sink_item(ty).is_some() {
            return Err(Error::new_spanned(ty, "a stream takes an `ItemSink<T>` as its last parameter"));
        }
        check_owned(ty)?;
        let attributes = Attributes(input.attrs.clone());
        attributes.allow(&["alias", "default"], "a parameter")?;
        // A parameter that is no longer used keeps its name.
        let names = attributes.names(pattern.ident.unraw().to_string().trim_start_matches('_').to_owned())?;
        let default = attributes.default()?;
        let is_default_unknown = matches!(default, Some(Expr::Infer(_)));
        let default = if is_default_unknown { Some(parse_quote!(::core::option::Option::None)) } else { default };
        Ok(Parameter { ident: pattern.ident.clone(), names, ty: ty.clone(), default, is_default_unknown })
    }
}

/// Changes the names that would be taken twice, such as that of `_count` next to `count`.
fn separate_names(parameters: &mut [Parameter], takes_refusal: bool) {
    let own_names: Vec<String> = parameters.iter().filter_map(|parameter| parameter.names.last().cloned()).collect();
    for Parameter { ident, names, .. } in parameters {
        let Some(own) = names.last_mut() else { continue };
        if own_names.iter().filter(|name| *name == own).count() > 1 {
            *own = ident.unraw().to_string();
        }
        if takes_refusal && own == REFUSAL_KEY {
            own.push('!');
        }
    }
}

impl MethodResult {
    fn parse(output: &ReturnType, has_reply: bool) -> Result<MethodResult> {
        let unit: Type = parse_quote!(());
        let ty = if let ReturnType::Type(_, ty) = output { ty } else { &unit };
        let (wrapper, arguments) = match split_type(ty) {
            Some((name, arguments)) if name == "Outcome" && arguments.is_empty() && has_reply && is_bare(ty) => {
                let value = parse_quote!(<#ty as __support::Returned<{ __support::Probe::<#ty>::IS_RESULT }>>::Value);
                return Ok(MethodResult { wrapper: Wrapper::Ambiguous, value, refusal: None });
            }
            Some((name, arguments)) if name == "Outcome" && may_be_ours(ty) => (Wrapper::Outcome, arguments),
            Some((name, arguments)) if name == "Result" && arguments.len() == 2 => (Wrapper::Result, arguments),
            Some((name, arguments)) if name == "Result" && !arguments.is_empty() => {
                let advice =
                    "return `beamline::Outcome<T>`, in which `?` works on any error, or `Result<T, YourRefusal>`";
                return Err(Error::new_spanned(ty, advice));
            }
            _ => (Wrapper::None, vec![ty]),
        };
        let value = arguments.first().copied().unwrap_or(&unit).clone();
        check_owned(&value)?;
        Ok(MethodResult { wrapper, value, refusal: arguments.get(1).copied().cloned() })
    }

    pub(super) fn has_value(&self) -> bool {
        !matches!(&self.value, Type::Tuple(tuple) if tuple.elems.is_empty())
    }

    pub(super) fn is_ambiguous(&self) -> bool {
        matches!(self.wrapper, Wrapper::Ambiguous)
    }

    pub(super) fn can_refuse(&self) -> bool {
        self.refusal.is_some()
    }

    pub(super) fn refusal(&self) -> Type {
        self.refusal.clone().unwrap_or_else(|| parse_quote!(::beamline::methods::NoRefusal))
    }

    /// Returns an expression that converts what `call` returns into an `Outcome`.
    pub(super) fn outcome(&self, call: TokenStream) -> TokenStream {
        match self.wrapper {
            Wrapper::None => quote!(::beamline::Outcome::<_>::Ok(#call)),
            Wrapper::Result => quote!(__Result::map_err(#call, ::beamline::Failure::Refused)),
            Wrapper::Outcome => call,
            Wrapper::Ambiguous => {
                quote!(__support::Returned::<{ __support::Probe::<Outcome>::IS_RESULT }>::outcome(#call))
            }
        }
    }

    /// Returns a check that the value is not a `Result`, whose error the caller's `.await?` would overlook.
    pub(super) fn check(&self) -> TokenStream {
        let value = &self.value;
        quote_spanned! {value.span()=>
            const _: () = ::core::assert!(
                !__support::Probe::<#value>::IS_RESULT,
                "this is a `Result` that callers could overlook; write out `Result<T, Refusal>` or `Outcome<T, Refusal>`"
            );
        }
    }
}

/// Returns the last segment of a type's path, and its type arguments.
pub(super) fn split_type(ty: &Type) -> Option<(&Ident, Vec<&Type>)> {
    let segment = match ty {
        Type::Group(group) => return split_type(&group.elem),
        Type::Path(path) => path.path.segments.last()?,
        _ => return None,
    };
    let mut types = Vec::new();
    if let PathArguments::AngleBracketed(arguments) = &segment.arguments {
        for argument in &arguments.args {
            if let GenericArgument::Type(ty) = argument {
                types.push(ty);
            }
        }
    }
    Some((&segment.ident, types))
}

/// A path such as `game::Outcome` names a type of the user's.
fn may_be_ours(ty: &Type) -> bool {
    match ty {
        Type::Group(group) => may_be_ours(&group.elem),
        Type::Path(path) => is_bare(ty) || path.path.segments[0].ident == "beamline",
        _ => false,
    }
}

fn is_bare(ty: &Type) -> bool {
    match ty {
        Type::Group(group) => is_bare(&group.elem),
        Type::Path(path) => path.path.segments.len() == 1,
        _ => false,
    }
}

pub(super) fn check_distinct<'a>(items: impl Iterator<Item = (&'a Ident, &'a Vec<String>)>) -> Result<()> {
    let mut seen = BTreeSet::new();
    for (ident, names) in items {
        if let Some(name) = names.iter().find(|name| !seen.insert(*name)) {
            return Err(Error::new_spanned(ident, format!("`{name}` is used twice as a name or an alias")));
        }
    }
    Ok(())
}

fn check_owned(ty: &Type) -> Result<()> {
    if matches!(ty, Type::Reference(_) | Type::ImplTrait(_)) {
        return Err(Error::new_spanned(
            ty,
            "this value travels between nodes; use an owned type, such as `String` or `Vec<T>`",
        ));
    }
    split_type(ty).into_iter().flat_map(|(_, arguments)| arguments).try_for_each(check_owned)
}

fn is_context(ty: &Type) -> bool {
    matches!(ty, Type::Reference(reference) if split_type(&reference.elem).is_some_and(|(name, _)| name == "Context"))
}

fn sink_item(ty: &Type) -> Option<&Type> {
    split_type(ty).filter(|(name, _)| *name == "ItemSink")?.1.pop()
}
