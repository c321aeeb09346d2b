//! Finds the methods of an `impl` block or a trait.

use std::collections::BTreeSet;

use proc_macro2::{Span, TokenStream, TokenTree};
use quote::{ToTokens, format_ident, quote};
use syn::{
    Error, FnArg, Generics, Ident, ImplItem, Item, ItemImpl, ItemTrait, Result, Signature, TraitItem, Type, Visibility,
};

use super::attributes::{Attributes, is_ours};
use super::method::{Method, check_distinct, split_type};
use super::pipelining::acting_functions;
use crate::self_type::replace_self;

pub(crate) struct Block {
    pub(super) name: Ident,
    /// The implementing type. A trait has none, and only gets a client.
    pub(super) implementor: Option<Type>,
    pub(super) attributes: Attributes,
    /// The methods that are exported or have one of our attributes.
    pub(super) methods: Vec<Method>,
    /// The names of all functions that can act on the outside.
    pub(super) acting: BTreeSet<String>,
}

impl Block {
    pub(super) fn parse(item: &Item) -> Result<Block> {
        let block = match item {
            Item::Impl(block) if block.trait_.is_none() => Block::from_impl(block)?,
            Item::Trait(declaration) => Block::from_trait(declaration)?,
            _ => return Err(Error::new(Span::call_site(), "put this attribute on a type's own `impl` block")),
        };
        if block.exported().next().is_none() {
            return Err(Error::new_spanned(&block.name, "no method is exported; only those that are plain `pub` are"));
        }
        check_distinct(block.methods.iter().map(|method| (&method.ident, &method.names)))?;
        Ok(block)
    }

    fn from_impl(block: &ItemImpl) -> Result<Block> {
        reject_generics(&block.generics)?;
        let implementor = &*block.self_ty;
        let (name, _) =
            split_type(implementor).ok_or_else(|| Error::new_spanned(implementor, "expected the name of a type"))?;
        let mut methods = Vec::new();
        for item in &block.items {
            let ImplItem::Fn(function) = item else { continue };
            let signature: Signature = syn::parse2(replace_self(function.sig.to_token_stream(), implementor))?;
            let is_constructor = signature.receiver().is_none() && mentions(signature.output.to_token_stream(), name);
            let is_exported = matches!(function.vis, Visibility::Public(_)) && !is_constructor;
            if is_exported || function.attrs.iter().any(is_ours) {
                let method = Method::parse(&function.attrs, &signature, is_exported)?;
                let lacks_default = method.parameters.iter().any(|parameter| parameter.is_default_unknown);
                method.reject_if(lacks_default, "`#[default(_)]` only applies to a trait; give the default a value")?;
                methods.push(method);
            }
        }
        Ok(Block {
            name: name.clone(),
            implementor: Some(implementor.clone()),
            attributes: Attributes(block.attrs.clone()),
            methods,
            acting: acting_functions(block),
        })
    }

    fn from_trait(declaration: &ItemTrait) -> Result<Block> {
        reject_generics(&declaration.generics)?;
        let mut methods = Vec::new();
        for item in &declaration.items {
            match item {
                TraitItem::Fn(function) if function.default.is_none() => {
                    methods.push(Method::parse(&function.attrs, &function.sig, true)?)
                }
                _ => return Err(Error::new_spanned(item, "a client's trait only has methods without bodies")),
            }
        }
        Ok(Block {
            name: declaration.ident.clone(),
            implementor: None,
            attributes: Attributes(declaration.attrs.clone()),
            methods,
            acting: BTreeSet::new(),
        })
    }

    pub(super) fn exported(&self) -> impl Iterator<Item = &Method> {
        self.methods.iter().filter(|method| method.is_exported)
    }

    pub(super) fn method(&self, ident: &Ident) -> Option<&Method> {
        self.methods.iter().find(|method| method.ident == *ident)
    }

    pub(super) fn client(&self) -> Ident {
        format_ident!("{}Client", self.name)
    }

    /// Returns the name of a generated type that users only reach through a trait. It must not hide a type of theirs.
    pub(super) fn helper(&self, suffix: &str) -> Ident {
        format_ident!("__{}{suffix}", self.name)
    }
}

/// Returns what stays of the user's item.
pub(super) fn without_our_attributes(item: Item) -> TokenStream {
    let mut block = match item {
        Item::Impl(block) => block,
        Item::Trait(_) => return TokenStream::new(),
        item => return item.into_token_stream(),
    };
    for item in &mut block.items {
        let ImplItem::Fn(function) = item else { continue };
        function.attrs.retain(|attribute| !is_ours(attribute));
        for input in &mut function.sig.inputs {
            if let FnArg::Typed(parameter) = input {
                parameter.attrs.retain(|attribute| !is_ours(attribute));
            }
        }
    }
    quote!(#[allow(unreachable_pub, private_interfaces, clippy::unused_async, clippy::unused_self)] #block)
}

fn reject_generics(generics: &Generics) -> Result<()> {
    match generics.params.first() {
        Some(parameter) => {
            Err(Error::new_spanned(parameter, "a service or an entity cannot be generic; hold a trait object instead"))
        }
        None => Ok(()),
    }
}

fn mentions(tokens: TokenStream, name: &Ident) -> bool {
    tokens.into_iter().any(|token| match token {
        TokenTree::Ident(ident) => ident == *name,
        TokenTree::Group(group) => mentions(group.stream(), name),
        _ => false,
    })
}
